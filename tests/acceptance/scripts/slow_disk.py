"""Asks once, and ends right after the answer, while its app is still writing to a slow disk."""

import sys
import time
from typing import Any

import flyteplugins.hitl as hitl


def delay(event: str, arguments: tuple[Any, ...]) -> None:
    if event == "os.rename" and "doorbells" in str(arguments):
        time.sleep(1)


sys.addaudithook(delay)
hitl.new_event("ship_it", bool).wait()
