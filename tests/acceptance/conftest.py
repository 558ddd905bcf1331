"""Fixtures for tests in a browser. Each page fails its test if it logs an error or uses another host."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest
from playwright.sync_api import Browser, Page

from tests.support.browser import Watched, running_browser, watched_page
from tests.support.sites import LocalApp, local_app


@pytest.fixture(scope="module")
def browser() -> Iterator[Browser]:
    """A browser. It ends with the module, because no other test can run an event loop in this thread meanwhile."""
    with running_browser() as running:
        yield running


@pytest.fixture
def app(tmp_path: Path) -> Iterator[LocalApp]:
    """An app with a store in a local folder."""
    with local_app(str(tmp_path / "store")) as opened:
        yield opened


@pytest.fixture
def watched(browser: Browser, app: LocalApp) -> Iterator[Watched]:
    """A page, with its requests and errors."""
    with watched_page(browser, app.endpoint, locale="en-GB") as opened:
        yield opened


@pytest.fixture
def page(watched: Watched) -> Page:
    return watched.page


@pytest.fixture
def no_js_page(browser: Browser, app: LocalApp) -> Iterator[Page]:
    """A page in a browser without JavaScript."""
    with watched_page(browser, app.endpoint, java_script_enabled=False) as opened:
        yield opened.page
