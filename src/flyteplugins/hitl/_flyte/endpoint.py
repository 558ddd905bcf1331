"""Checks whether our app responds at an address, and which store it uses."""

from __future__ import annotations

import asyncio
import json
import logging
import math
import secrets
import ssl
from dataclasses import dataclass, replace
from enum import Enum
from typing import Any
from urllib.parse import urlencode, urlsplit

import httpx

from .._core.concurrency import in_thread, with_timeout
from .._core.settings import Settings, variable_of
from .._events.links import ALL_RUNS, STATE, Links, derive_key, proof_key
from .._storage.objects import REFUSED_SECONDS, without_secrets
from .._text import clean_line
from ..errors import AppUnavailable

logger = logging.getLogger("flyteplugins.hitl")

_STORE = variable_of("store")
_ENDPOINT = variable_of("endpoint")

_PROBE_SECONDS = 5.0
_READY_SECONDS = 10.0
"""Timeout for an app that checks its store first."""

_FETCH_ERRORS = (OSError, ValueError, httpx.HTTPError, httpx.InvalidURL)
_HEALTH = "/health"
_MAX_HOST = 253
_MAX_REPLY_BYTES = 64 * 1024
_SIGN_IN = (301, 302, 303, 307, 308, 401, 403, 407)
_TEMPORARY_ERRORS = (408, 425, 429, 500, 502, 503, 504)


class ServerKind(Enum):
    OURS = "an app"
    SIGN_IN = "a sign-in page"
    OTHER = "something else"
    NOBODY = "nobody"


@dataclass(frozen=True, kw_only=True)
class ProbeResult:
    """The result of probing an address.

    Attributes:
        detail: A description, if it isn't an app of this package.
        is_error: Whether the response is an HTTP error, such as from a gateway whose app is down.
        store: The ID of the app's store, as `Links.store_id` returns it; `None` if it isn't known.
        store_problem: Why the app can't use its store; `None` if it can, or if it isn't known.
        version: The version of the app.
        redirects_to: The address of the app, if this address redirects there; otherwise empty.
    """

    kind: ServerKind
    detail: str = ""
    is_error: bool = False
    store: str | None = None
    store_problem: str | None = None
    version: str = ""
    redirects_to: str = ""


async def probe(address: str, seconds: float = _PROBE_SECONDS) -> ProbeResult:
    """Finds out what is running at an address. An app gets ten more seconds to check its store."""
    redirects_to = ""
    try:
        reply = await _fetch(f"{address}{_HEALTH}", seconds)
        if reply.next_request is not None:
            redirects_to = _redirect_target(str(reply.next_request.url), address)
        if redirects_to:
            reply = await _fetch(f"{redirects_to}{_HEALTH}", seconds)
    except _FETCH_ERRORS as error:
        return ProbeResult(kind=ServerKind.NOBODY, detail=_reason(error))
    health = _json(reply)
    if reply.status_code != 200 or health.get("status") != "healthy" or not {"version", "instance"} <= set(health):
        return _other(reply)
    return replace(
        await _with_store(redirects_to or address), version=str(health["version"]), redirects_to=redirects_to
    )


async def _with_store(address: str) -> ProbeResult:
    try:
        reply = await _fetch(f"{address}/ready", _READY_SECONDS)
    except _FETCH_ERRORS as error:
        return ProbeResult(kind=ServerKind.OURS, store_problem=f"It didn't say why ({_reason(error)}).")
    content = _json(reply)
    if reply.status_code == 200 and isinstance(content.get("store"), str):
        return ProbeResult(kind=ServerKind.OURS, store=content["store"])
    if reply.status_code >= 500 and isinstance(content.get("detail"), str):
        return ProbeResult(kind=ServerKind.OURS, store_problem=content["detail"])
    return ProbeResult(kind=ServerKind.OURS)


async def is_script_app(port: int, links: Links) -> bool:
    """Whether the app of a script with this store listens on a port of this machine.

    After the script has ended, another user's program could listen there and claim the public ID of the store. So the
    app has to prove that it knows a key.
    """
    key, challenge = links.inbox_key(ALL_RUNS), secrets.token_hex(16)
    query = urlencode({"scope": ALL_RUNS, "key": derive_key(key, STATE), "challenge": challenge})
    try:
        reply = await _fetch(f"http://127.0.0.1:{port}/inbox/state?{query}", _PROBE_SECONDS)
    except _FETCH_ERRORS:
        return False
    return _json(reply).get("proof") == derive_key(proof_key(key, port), challenge)


async def _fetch(url: str, seconds: float) -> httpx.Response:
    # A proxy for the internet can't reach these hosts, and its error would look like the app's.
    host = urlsplit(url).hostname or ""
    is_local = host in ("localhost", "127.0.0.1", "::1") or host.endswith((".localhost", ".cluster.local"))
    headers = {"Accept": "application/json", "Accept-Encoding": "identity"}
    if host.endswith(".localhost"):
        # Browsers know that these names mean this machine. Python on Linux often does not.
        url, headers["Host"] = url.replace(host, "127.0.0.1", 1), urlsplit(url).netloc
    # The certificates that this machine trusts, such as a company's own. Loading them takes 40 ms.
    context = (
        await in_thread(ssl.create_default_context)
        if urlsplit(url).scheme == "https"
        else ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    )
    async with httpx.AsyncClient(verify=context, trust_env=not is_local, timeout=seconds) as client:
        try:
            return await with_timeout(seconds, _get_start(client, url, headers))
        except (asyncio.TimeoutError, httpx.TimeoutException):
            raise TimeoutError(f"timed out: no complete answer within {seconds:g} seconds") from None


async def _get_start(client: httpx.AsyncClient, url: str, headers: dict[str, str]) -> httpx.Response:
    """Reads only the start of a reply, and doesn't decompress it. Another user's program may have taken the port."""
    content = b""
    async with client.stream("GET", url, headers=headers) as reply:
        async for chunk in reply.aiter_raw():
            content += chunk
            if len(content) > _MAX_REPLY_BYTES:
                break
    start = httpx.Response(reply.status_code, content=content)
    start.next_request = reply.next_request
    return start


def _redirect_target(location: str, address: str) -> str:
    """The target of a redirect that keeps the path, such as from http to https. Otherwise empty."""
    onward = location.removesuffix(_HEALTH)
    is_same_path = urlsplit(location).path == urlsplit(address + _HEALTH).path and not urlsplit(location).query
    return onward if is_same_path and onward != address else ""


def _other(reply: httpx.Response) -> ProbeResult:
    status = reply.status_code
    detail = f"status {status}"
    if reply.next_request is not None:
        # Only the host: the rest may hold secrets.
        detail += f", which redirects to {clean_line(reply.next_request.url.host)[:_MAX_HOST]}"
    if status in _SIGN_IN:
        return ProbeResult(kind=ServerKind.SIGN_IN, detail=detail)
    if status in _TEMPORARY_ERRORS:
        return ProbeResult(kind=ServerKind.NOBODY, detail=detail, is_error=True)
    detail = f"{detail}, not from an app of this package"
    return ProbeResult(kind=ServerKind.OTHER, detail=detail, is_error=status >= 400)


def _json(reply: httpx.Response) -> dict[str, Any]:
    try:
        content = json.loads(reply.content)
    except (ValueError, RecursionError):
        return {}
    return content if isinstance(content, dict) else {}


def _reason(error: Exception) -> str:
    # For a failed connection, the client only says that all attempts failed. The first cause says why.
    cause = None if isinstance(error, TimeoutError) else error.__cause__ or error.__context__
    return _reason(cause) if isinstance(cause, Exception) else str(error) or type(error).__name__


async def check_endpoint(endpoint: str, store: str, store_id: str, *, was_found: bool) -> None:
    """Makes sure that an app with this store answers at the address that an operator has set.

    Args:
        was_found: Whether an app answered there before. Then it may be down for now.
    """
    result = await probe(endpoint)
    is_down = result.kind is ServerKind.NOBODY or result.is_error or result.store_problem is not None
    if was_found and is_down:
        logger.warning(
            "The app at %s=%s can't show a form right now (%s). The workflow asks anyway. If this continues, "
            "start the app, or correct the address.",
            *(_ENDPOINT, endpoint, (result.store_problem or result.detail).rstrip(".")),
        )
    elif result.kind is ServerKind.OURS:
        if result.redirects_to:
            logger.warning(
                "%s=%s redirects to %s. Use that address instead, because programs that send answers don't follow "
                "redirects.",
                *(_ENDPOINT, endpoint, result.redirects_to),
            )
        check_app_store(result, f"The app at {_ENDPOINT}={endpoint}", store, store_id)
    elif result.kind is ServerKind.SIGN_IN:
        logger.warning(
            "There seems to be a sign-in page at %s=%s (%s), so the workflow can't check which store the app uses. "
            "If people have to sign in there, set %s=false. If not, correct the address.",
            *(_ENDPOINT, endpoint, result.detail, variable_of("check_endpoint")),
        )
    else:
        seconds = REFUSED_SECONDS if was_found else 0.0  # It may be a proxy's maintenance page.
        raise AppUnavailable(
            f"No app answers at {_ENDPOINT}={endpoint} ({result.detail}). Set it to an address where the "
            "workflow can reach the app, such as https://hitl.example.org. Or remove the setting, and the workflow "
            f"starts an app. If only people can reach the address, set {variable_of('check_endpoint')}=false.",
            retry_for_seconds=math.inf if result.kind is ServerKind.NOBODY else seconds,
        )


def check_app_store(result: ProbeResult, app: str, store: str, store_id: str) -> None:
    """Makes sure that an app can use its store, and that it's the same as ours."""
    store = without_secrets(store)
    if result.store_problem is not None:
        raise AppUnavailable(
            f"{app} runs, but can't use its store: {result.store_problem} The workflow's store is {store} "
            f"({_STORE}). Look for the reason in the app's log, and give its pods read and write access.",
            retry_for_seconds=Settings.from_environment().retry_seconds,
        )
    if result.store is not None and result.store != store_id:
        raise AppUnavailable(
            f"{app} uses a different store than this workflow ({store}), so it can't show its questions. Set "
            f"{_STORE} to the same value for both."
        )
