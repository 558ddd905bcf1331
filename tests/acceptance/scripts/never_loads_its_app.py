"""Asks a question while the import of the web server hangs."""

import sys
import threading

import flyteplugins.hitl as hitl


class HangingModule:
    def __getattr__(self, name: str) -> None:
        if threading.current_thread().name.endswith("-app"):
            threading.Event().wait()
        raise AttributeError(name)


sys.modules["uvicorn"] = HangingModule()  # type: ignore[assignment]
hitl.new_event("deploy", data_type=bool).wait()
