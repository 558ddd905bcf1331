"""A mail server and a webhook that keep the messages they get."""

from __future__ import annotations

import contextlib
import email
import email.policy
import json
from collections.abc import Iterator
from dataclasses import dataclass, field
from http.server import ThreadingHTTPServer
from typing import Any

from aiosmtpd.controller import Controller
from aiosmtpd.smtp import AuthResult, Envelope

from tests.support.processes import LOOPBACK, free_port
from tests.support.stub_servers import _Quiet, _serving

PASSWORD = "hunter2"


@dataclass
class Webhook:
    """Keeps messages while its status is 200."""

    address: str = ""
    status: int = 200
    calls: int = 0
    messages: list[dict[str, Any]] = field(default_factory=list)


@contextlib.contextmanager
def running_webhook() -> Iterator[Webhook]:
    webhook = Webhook()

    class Handler(_Quiet):
        def do_POST(self) -> None:
            message, status = json.loads(self.rfile.read(int(self.headers["Content-Length"]))), webhook.status
            webhook.calls += 1
            if status == 200:
                webhook.messages.append(message)
            self.send_response(status)
            self.end_headers()
            self.wfile.write(self.path.encode())  # Error pages often quote the address.

    with _serving(ThreadingHTTPServer((LOOPBACK, 0), Handler)) as url:
        webhook.address = f"{url.replace('http', 'json')}/{PASSWORD}"
        yield webhook


class MailServer:
    """Is down outside of `running`, and tells senders to try again later for the recipients in `busy`."""

    def __init__(self) -> None:
        self._port = free_port()
        self.address = f"mailto://flyte:{PASSWORD}@{LOOPBACK}:{self._port}?from=flyte@example.org"
        self.busy: set[str] = set()
        self.messages: list[Any] = []

    async def handle_DATA(self, server: object, session: object, envelope: Envelope) -> str:
        if self.busy & {*envelope.rcpt_tos}:
            return "451 Try again later"
        self.messages.append(email.message_from_bytes(envelope.original_content or b"", policy=email.policy.default))
        return "250 OK"

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        def sign_in(*given: Any) -> AuthResult:
            return AuthResult(success=given[-1].password == PASSWORD.encode())

        server = Controller(self, LOOPBACK, self._port, ready_timeout=60, authenticator=sign_in, auth_require_tls=False)
        server.start()
        try:
            yield
        finally:
            server.stop()
