"""Closes the questions of runs on a cluster that have ended."""

from __future__ import annotations

import logging
import os
import time
from collections.abc import Iterable, Sequence
from contextlib import suppress
from functools import partial
from typing import TypeAlias

from .._core.concurrency import Once, background, gather_limited
from .._events.process_lock import has_process_ended
from .._events.service import Service
from .._storage.records import Origin, Request
from ..errors import HitlError

logger = logging.getLogger("flyteplugins.hitl")

_CALL_SECONDS = 5.0

_PAUSE = 15.0
"""Minimum time between two checks of a run by the app, in seconds."""

_CREDENTIALS = ("_UNION_EAGER_API_KEY", "EAGER_API_KEY", "FLYTE_AUTH_TYPE")
"""If a backend sets one of these variables, its pods can sign in."""

Run: TypeAlias = tuple[str, str, str, str]
"""Organization, project, domain and name."""


class EndedRuns:
    """Asks Flyte about runs, and closes the questions of those that have ended.

    Only Flyte knows whether a task that has disappeared will run again. If Flyte is unavailable, all questions stay
    open.
    """

    def __init__(self, service: Service) -> None:
        self._service = service
        self._can_ask: Once[bool] = Once()
        self._checked_at: dict[Run, float] = {}

    def check_soon(self, *requests: Request) -> None:
        """Checks the runs of open requests in the background, so that nobody has to wait for Flyte."""
        now = time.monotonic()
        recent = {run: at for run, at in self._checked_at.items() if now - at < _PAUSE}
        due = [each for each in requests if _run_of(each.origin) not in recent]
        self._checked_at = recent | {_run_of(each.origin): now for each in due}
        if due:
            with suppress(RuntimeError):  # The process is ending.
                background.submit(partial(self._check, due))

    async def _check(self, requests: Sequence[Request]) -> None:
        for request in requests:
            if has_process_ended(request.process):  # It was a script, which has no run on Flyte.
                await self._close(request)
        await self.close(requests)

    async def close(self, requests: Iterable[Request]) -> set[str]:
        """Closes the requests whose run has ended, and returns their IDs."""
        by_run: dict[Run, list[Request]] = {}
        for request in requests:
            if request.origin.project:  # Without one, it was asked on a laptop.
                by_run.setdefault(_run_of(request.origin), []).append(request)
        if not by_run or not await self._can_ask.get(_connect):
            return set()

        async def close(run: Run) -> list[str]:
            return [await self._close(each) for each in by_run[run]] if await _has_ended(run) else []

        return {each for closed in await gather_limited(map(close, by_run)) for each in closed}

    async def _close(self, request: Request) -> str:
        with suppress(HitlError):  # This process may have read-only access to the store.
            await self._service.end(request)
        return request.request_id


def _run_of(origin: Origin) -> Run:
    return origin.organization, origin.project, origin.domain, origin.run


async def _connect() -> bool:
    """Initializes Flyte's client, unless a person would have to sign in."""
    # Imported here because Flyte's client loads slowly, and only requests from a cluster need it.
    import flyte
    from flyte._initialize import ensure_client
    from flyte.config import Config
    from flyte.errors import InitializationError

    with suppress(InitializationError):
        ensure_client()  # type: ignore[no-untyped-call]
        return True
    try:
        if os.environ.get("_U_EP_OVERRIDE"):
            if not os.environ.get("_U_INSECURE") and not any(map(os.environ.get, _CREDENTIALS)):
                return False
            await flyte.init_in_cluster.aio()
            return True
        platform = Config.auto().platform
        if platform.endpoint is None or (not platform.insecure and platform.auth_mode in ("Pkce", "DeviceFlow")):
            return False
        await flyte.init_from_config.aio()
    except Exception as error:
        logger.info("Can't ask Flyte whether runs have ended: %s", error)
        return False
    return True


async def _has_ended(run: Run) -> bool:
    from flyte.remote import RunDetails
    from flyteidl2.common import identifier_pb2

    from .serving import call_flyte

    organization, project, domain, name = run
    identity = identifier_pb2.RunIdentifier(org=organization, project=project, domain=domain, name=name)
    try:
        details: RunDetails = await call_flyte(lambda: RunDetails.get_details.aio(identity), _CALL_SECONDS)
    except Exception as error:
        logger.info("Can't ask Flyte whether the run %s has ended: %s", name, error)
        return False
    return details.done()
