"""The app inside a script, so that people can answer without another process.

Loading the web framework takes half a second. So this module binds the port, and a thread loads the rest while the link
is printed and opened. Connections wait in the kernel's queue in the meantime.
"""

from __future__ import annotations

import os
import secrets
import socket
import sys
import threading
import webbrowser

from .._events.service import Service
from .._settings import Settings

LOOPBACK = "127.0.0.1"

_START_SECONDS = 60.0  # How long a browser has to start.
_STOP_SECONDS = 10.0  # How long requests may delay the end of a script.


class EmbeddedApp:
    """The app on a loopback port, in a thread of this process.

    It takes `preferred_port` if that is free, so that tabs from an earlier run keep working.
    """

    def __init__(self, service: Service, settings: Settings, preferred_port: int | None = None) -> None:
        self._service = service
        self._settings = settings
        self._listener = listen(preferred_port)
        self.port: int = self._listener.getsockname()[1]
        if hasattr(os, "register_at_fork"):
            # Otherwise, a worker that outlives this process would keep the port, and the next run couldn't use it.
            os.register_at_fork(after_in_child=self._listener.close)
        self._is_stopped = threading.Event()
        self._start_codes: dict[str, str] = {}
        self._thread = threading.Thread(target=self._run, name="flyteplugins-hitl-app", daemon=True)

    @property
    def endpoint(self) -> str:
        return f"http://{LOOPBACK}:{self.port}"

    def start(self) -> None:
        """Starts the thread, unless it's already running."""
        if self._thread.ident is None:
            self._thread.start()

    def open_browser(self, inbox_key: str) -> None:
        """Opens an inbox in the browser if a person started this process on a machine with a screen.

        Other users can see the address in the list of processes, so it only works once, and only for this user.
        """
        if _has_screen():
            code = secrets.token_urlsafe(16)
            self._start_codes[code] = inbox_key
            for wait, action, argument in (
                (0, webbrowser.open, f"{self.endpoint}/start/{code}"),
                (_START_SECONDS, lambda code: self._start_codes.pop(code, None), code),
            ):
                timer = threading.Timer(wait, action, [argument])
                timer.daemon = True
                timer.start()

    def stop(self) -> None:
        """Stops the app, after everyone whose answer was accepted has seen the page that says so."""
        self._is_stopped.set()
        if self._thread.ident is not None:
            self._thread.join(_STOP_SECONDS)

    def _run(self) -> None:
        from .server import EmbeddedServer

        EmbeddedServer(self._service, self._settings, self._is_stopped, self._start_codes).run([self._listener])


def _has_screen() -> bool:
    if any(map(os.environ.get, ("CI", "SSH_CONNECTION", "SSH_TTY"))):
        return False
    try:
        if not sys.stdout.isatty():
            return False
    except (AttributeError, ValueError):  # It is missing, closed, or not a file.
        return False
    return sys.platform in ("darwin", "win32") or any(map(os.environ.get, ("DISPLAY", "WAYLAND_DISPLAY")))


def listen(preferred_port: int | None, host: str = LOOPBACK) -> socket.socket:
    """Binds the port right away, so that no other process can take it in the meantime."""
    if preferred_port:
        try:
            return _bind(host, preferred_port)
        except OSError:
            if host != LOOPBACK:
                raise
    return _bind(host, 0)


def _bind(host: str, port: int) -> socket.socket:
    family = socket.AF_INET6 if ":" in host else socket.AF_INET
    # asyncio only turns off Nagle's algorithm if the protocol is set. With it, replies take 40 ms longer.
    listener = socket.socket(family, socket.SOCK_STREAM, socket.IPPROTO_TCP)
    try:
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        listener.bind((host, port))
        listener.listen(socket.SOMAXCONN)
    except OSError:
        listener.close()
        raise
    return listener
