"""Decides who may see and answer a question: signed links, and the credentials that callers send."""

from __future__ import annotations

import base64
import hashlib
import hmac
import json
import platform
import secrets
import shlex
import sys
from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import TYPE_CHECKING
from urllib.parse import quote, urlencode

from itsdangerous import Signer

from .._core.types import SEALED
from .._forms.files import FileField
from .._forms.form import Form
from .._storage.records import ORIGIN_CHARACTERS, Request, SigningKey, path_by_origin
from .._storage.store import Store, new_nonce
from ..errors import AccessDenied, DamagedRecord

if TYPE_CHECKING:
    from cryptography.hazmat.primitives.ciphers.aead import AESSIV


@dataclass(frozen=True, kw_only=True)
class FormLink:
    """The link to a form.

    Attributes:
        token: Grants access to view and answer the request.
        inbox_key: Grants access to all of the run's questions.
    """

    request: Request
    endpoint: str
    token: str = field(repr=False)
    inbox_key: str = field(default="", repr=False)

    @property
    def form_url(self) -> str:
        return f"{self.endpoint}/form/{self.request.request_id}?token={quote(self.token, safe='')}"

    @property
    def inbox_url(self) -> str:
        """The link to all questions of the run."""
        return f"{self.endpoint}/?{urlencode({'inbox': self.inbox_key})}"

    @property
    def api_url(self) -> str:
        return f"{self.endpoint}/submit/json"

    @property
    def curl(self) -> str:
        """Shell commands that answer with an example value."""
        body = {
            "request_id": self.request.request_id,
            "response_path": self.request.response_path,
            "value": Form(self.request.question.answer_schema).example(),
            "data_type": self.request.question.data_type,
        }
        return self._upload_command() + (
            f"curl -X POST {shlex.quote(self.api_url)} \\\n"
            '  -H "Content-Type: application/json" \\\n'
            f"  -d {shlex.quote(json.dumps(body, indent=2))}"
        )

    def _upload_command(self) -> str:
        """Uploads a file first if the question asks for one. The answer contains the `upload` ID that it prints."""
        form = Form(self.request.question.answer_schema)
        if not form.takes_files:
            return ""
        fields = form.field(form.fill(form.example())).walk()
        name = next((each.name for each in fields if isinstance(each, FileField)), None)
        if name is None:
            return ""
        query = urlencode({"response_path": self.request.response_path, "field": name, "name": "scan.pdf"})
        address = f"{self.endpoint}/upload/{self.request.request_id}?{query}"
        return f"curl -X POST -T scan.pdf {shlex.quote(address)}\n"


_ORIGIN_BYTES = 7

_IDENTITY_BYTES = 10
"""80 bits: for a thousand requests of one origin, the chance that two get the same ID is below 1 in 10^18."""

_CAPABILITY_BYTES = 20
"""160 bits, as unguessable as the signature of a link."""


ALL_RUNS = "all"
"""The scope of the inbox with the questions of all runs."""


class Links:
    """Creates and checks everything that is derived from a store's signing key: IDs, tokens and sealed secrets."""

    def __init__(self, secret: str) -> None:
        self._secret = secret.encode()
        self._signer = Signer(
            self._secret, salt="flyteplugins.hitl.link", key_derivation="hmac", digest_method=hashlib.sha256
        )

    def is_signed_with(self, secret: str) -> bool:
        return hmac.compare_digest(self._secret, secret.encode())

    def store_id(self) -> str:
        """A public ID that identifies this store."""
        return self._derive("store-id", b"", _ORIGIN_BYTES)

    def origin_id(self, origin: bytes) -> str:
        """The first part of the IDs of an origin's requests."""
        return self._derive("origin-id", origin, _ORIGIN_BYTES)[:ORIGIN_CHARACTERS]

    def request_id(self, origin_id: str, identity: bytes) -> str:
        """The ID of the request with this identity. It reveals nothing, and can only be computed with the key."""
        return origin_id + self._derive("request-id", identity, _IDENTITY_BYTES)

    def call_id(self, identity: str) -> str:
        """The ID of a tool call. Without the key, it reveals nothing about the arguments."""
        return self._derive("call-id", identity.encode(), _CAPABILITY_BYTES)

    def recipients_id(self, addresses: Iterable[str]) -> str:
        """Identifies the people who are notified, without revealing their addresses. Empty if there are none."""
        content = "\n".join(sorted(addresses)).encode()
        return self._derive("recipients", content, 16) if content else ""

    def response_path(self, request_id: str) -> str:
        """Where the outcome of a request is stored. The last part can't be guessed."""
        capability = self._derive("response-path", request_id.encode(), _CAPABILITY_BYTES)
        return f"{path_by_origin('responses', request_id)}.{capability}.json"

    def token(self, request_id: str) -> str:
        """The signed part of a link to the request."""
        return self._signer.get_signature(request_id).decode()

    def check_token(self, request_id: str, token: str | None) -> None:
        if not token:
            raise AccessDenied(
                "The link's token is missing. Open the whole link as it was printed or shown in the task's report."
            )
        # Compare the strings, because several strings decode to the same signature.
        if not hmac.compare_digest(self._signer.get_signature(request_id), _to_bytes(token)):
            raise AccessDenied("The link's token does not match this question. Copy the whole link again.")

    def inbox_key(self, scope: str) -> str:
        """The key in links to an inbox.

        Args:
            scope: The ID of a run or a message, or `ALL_RUNS`.
        """
        return f"{scope}.{self._signer.get_signature(f'inbox {scope}').decode()}"

    def inbox_scope(self, key: str) -> str:
        """Checks the key of an inbox, and returns its scope."""
        scope = key.partition(".")[0]
        if not hmac.compare_digest(_to_bytes(self.inbox_key(scope)), _to_bytes(key)):
            raise AccessDenied("This link doesn't open an inbox here. Copy the whole link again.")
        return scope

    def check_response_path(self, recorded: str, given: str) -> None:
        """Checks the `response_path` of a JSON call in constant time."""
        if not hmac.compare_digest(recorded.encode(), _to_bytes(given)):
            raise AccessDenied("The `response_path` does not match this question. Copy it again from the report.")

    def encrypt(self, request_id: str, secret: str) -> str:
        """Encrypts a secret for a record. The result is always the same, so sending an answer again is safe."""
        sealed = self._cipher(request_id).encrypt(secret.encode(), [request_id.encode()])
        return SEALED + base64.urlsafe_b64encode(sealed).decode()

    def decrypt(self, request_id: str, sealed: str) -> str:
        from cryptography.exceptions import InvalidTag

        try:
            content = base64.urlsafe_b64decode(sealed.removeprefix(SEALED))
            return self._cipher(request_id).decrypt(content, [request_id.encode()]).decode()
        except (InvalidTag, ValueError):
            raise DamagedRecord(
                f"A secret in the answer to {request_id} wasn't encrypted with this store's key. The key was "
                "replaced, or another program wrote the record. Ask again to continue."
            ) from None

    def _cipher(self, request_id: str) -> AESSIV:
        from cryptography.hazmat.primitives.ciphers.aead import AESSIV

        return AESSIV(hmac.digest(self._secret, b"seal\0" + request_id.encode(), "sha512"))

    def _derive(self, purpose: str, content: bytes, size: int) -> str:
        return base32(hmac.digest(self._secret, purpose.encode() + b"\0" + content, "sha256")[:size])


# Pages use keys that are derived from the token where the token itself might leak.

STATE = "state"
"""The purpose of a key that only asks whether something has changed."""


def derive_key(token: str, purpose: str) -> str:
    return hmac.digest(token.encode(), purpose.encode(), "sha256").hex()[:32]


def is_derived_key(key: str, token: str, purpose: str) -> bool:
    return hmac.compare_digest(derive_key(token, purpose).encode(), _to_bytes(key))


def proof_key(token: str, port: int | None, *, is_local: bool = True) -> str:
    """An app proves that it knows a token by signing a random challenge with this key.

    It depends on the port, and for a local app on the machine. So another program can't pass on another app's proof.
    """
    machine = platform.node() if is_local and sys.platform != "darwin" else ""  # A Mac's name changes with its network.
    return derive_key(token, f"app on {machine}:{port}")


def base32(content: bytes) -> str:
    """Base32 in lowercase, without padding."""
    return base64.b32encode(content).decode().rstrip("=").lower()


def _to_bytes(text: str) -> bytes:
    # A lone surrogate from a JSON escape can't be encoded strictly. It must be rejected, not crash.
    return text.encode(errors="surrogatepass")


@dataclass(frozen=True, kw_only=True)
class Credentials:
    """What a caller sends to get access to a request.

    The token is the stronger of the two: it opens the question's pages. The response path lets a program answer,
    upload files and read the status, and must never lead to a token.

    Attributes:
        token: The signed part of a link.
        response_path: The path shown in the task's report.
    """

    token: str | None = field(default=None, repr=False)
    response_path: str | None = field(default=None, repr=False)

    @property
    def opens_pages(self) -> bool:
        """Whether the caller may see the question's pages. Call `check` first."""
        return self.token is not None

    def check(self, request_id: str, links: Links) -> None:
        """Checks the credentials for a request. If there are two, both must be valid."""
        if self.response_path is not None:
            links.check_response_path(links.response_path(request_id), self.response_path)
        if self.response_path is None or self.token is not None:
            links.check_token(request_id, self.token)


SIGNING_KEY_PATH = "keys/signing.json"


async def signing_key(store: Store) -> SigningKey:
    """Reads the key of a store, or creates it. If several callers create it at once, all get the same one."""
    key = await store.read(SIGNING_KEY_PATH, SigningKey)
    if key is None:
        new_key = SigningKey(nonce=new_nonce(), secret=secrets.token_urlsafe(32))
        key, _ = await store.create(SIGNING_KEY_PATH, new_key)
    return key
