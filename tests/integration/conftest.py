"""Fixtures for tests of the app over HTTP. The app is a real process, started once per module."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from tests.support.proxies import fault_proxy
from tests.support.sites import MAX_BODY_BYTES, FaultySite, Site, running_site
from tests.support.stores import RunningStore, use_env


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    """An app on a local folder, shared by the tests of a module."""
    folder = tmp_path_factory.mktemp("site")
    limits = {"FLYTE_HITL_MAX_BODY_BYTES": str(MAX_BODY_BYTES)}
    with running_site(str(folder / "store"), folder, environment=limits) as running:
        yield running


@pytest.fixture(scope="module")
def broken_site(s3_server: RunningStore, tmp_path_factory: pytest.TempPathFactory) -> Iterator[FaultySite]:
    """An app whose store can fail, shared by the tests of a module."""
    folder = tmp_path_factory.mktemp("broken")
    url = s3_server.fresh()
    with (
        fault_proxy(s3_server.port) as proxy,
        use_env(s3_server.environment),
        running_site(url, folder, environment=proxy.environment(s3_server)) as site,
    ):
        yield FaultySite(site, proxy)


@pytest.fixture
def broken(broken_site: FaultySite) -> Iterator[FaultySite]:
    """An app whose store can fail. The store works again after each test."""
    yield broken_site
    broken_site.proxy.clear()
    broken_site.proxy.up()
