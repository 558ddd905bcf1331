"""A client without a link can't crash the script whose app it connects to."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

pytestmark = [pytest.mark.slow, pytest.mark.skipif(os.name != "posix", reason="Windows has no SIGPIPE.")]

SETUP = """
import atexit, signal, socket, threading, urllib.parse

# Registered first, so it runs last.
atexit.register(lambda: print(any("hitl-app" in each.name for each in threading.enumerate())))

import httpx
import flyteplugins.hitl as hitl

event = hitl.new_event("deploy", bool)
httpx.get(f"{event.endpoint}/health", timeout=60)
address = "127.0.0.1", urllib.parse.urlsplit(event.endpoint).port
"""


def run(script: str, home: Path) -> subprocess.CompletedProcess[str]:
    environment = {**os.environ, "HOME": str(home), "FLYTE_HITL_STORE": str(home / "store")}
    command = [sys.executable, "-c", SETUP + script]
    return subprocess.run(command, env=environment, capture_output=True, text=True, timeout=120, check=False)


def test_an_unfinished_request_does_not_keep_the_app_running_while_python_exits(tmp_path: Path) -> None:
    """Python would end the app's thread wherever it is, which crashes the process if that is in an extension."""
    script = """
client = socket.create_connection(address)
client.sendall(b"POST /submit/json HTTP/1.1\\r\\nHost: 127.0.0.1\\r\\nContent-Length: 100\\r\\n\\r\\n{")
httpx.get(f"{event.endpoint}/health", timeout=60)
"""
    assert run(script, tmp_path).stdout.splitlines()[-1] == "False"


def test_hanging_up_does_not_kill_a_script_that_has_reset_sigpipe(tmp_path: Path) -> None:
    script = """
signal.signal(signal.SIGPIPE, signal.SIG_DFL)
for _ in range(20):
    with socket.create_connection(address) as client:
        client.sendall(b"GET /health HTTP/1.1\\r\\nHost: 127.0.0.1\\r\\n\\r\\n")
    httpx.get(f"{event.endpoint}/health", timeout=60)
"""
    assert run(script, tmp_path).returncode == 0
