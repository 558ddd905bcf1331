"""Forks a lasting worker just as the app starts another process."""

import os
import signal
import threading
import time

import flyteplugins.hitl as hitl

has_pipe, pipe = threading.Event(), os.pipe


def slow_pipe() -> tuple[int, int]:
    ends = pipe()
    has_pipe.set()
    time.sleep(0.5)
    return ends


os.pipe = slow_pipe
signal.signal(signal.SIGHUP, signal.SIG_IGN)  # The worker outlives this process and its terminal.
event = hitl.new_event("deploy", data_type=bool)
has_pipe.wait()
if os.fork() == 0:
    time.sleep(300)
event.wait()
