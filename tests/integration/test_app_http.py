"""Addresses, methods, security headers and static files."""

from __future__ import annotations

import re
from pathlib import Path
from urllib.parse import urljoin

import httpx
import pytest

from tests.support.pages import check_security_headers, parse_page, parse_problem
from tests.support.proxies import prefix_proxy
from tests.support.sites import UNKNOWN_ID, Site, local_app, one_reply_per_status


@pytest.mark.parametrize(
    "path", [f"form/{UNKNOWN_ID}", "form/x", "form/..%2F..%2Fkeys", "nowhere", "static/nothing.js"]
)
def test_unknown_addresses_return_404(site: Site, path: str) -> None:
    page = site.client.get(f"/{path}?token=x")
    assert page.status_code == 404
    assert parse_page(page).action is None


def test_address_with_a_trailing_slash_is_not_redirected(site: Site) -> None:
    """Behind a proxy that handles HTTPS, a redirect would send the token to an unencrypted address."""
    assert site.client.get(site.ask().form_url.replace("?", "/?")).status_code == 404


def test_markup_in_requests_is_escaped(site: Site) -> None:
    link, markup = site.ask(), "<b>hello</b>"
    for reply in (
        site.client.get(f"/{markup}"),
        site.client.get(link.form_url.partition("?")[0], params={"token": markup}),
        site.send_form(link, markup, comment=markup),
        site.send_form(link, "true", request_id=markup),
    ):
        assert reply.status_code >= 400
        assert markup not in reply.text


@pytest.mark.parametrize(
    ("method", "path", "allowed"),
    [
        ("GET", "/submit", "POST"),
        ("GET", "/submit/json", "POST"),
        ("POST", "/health", "GET"),
        ("PUT", "/submit", "POST"),
        ("DELETE", f"/form/{UNKNOWN_ID}", "GET"),
        ("POST", "/static/app.css", "GET"),
        ("OPTIONS", "/submit/json", "POST"),
    ],
)
def test_wrong_method_returns_405(site: Site, method: str, path: str, allowed: str) -> None:
    reply = site.client.request(method, path)
    assert reply.status_code == 405
    assert reply.headers["allow"] == allowed


def test_clients_that_accept_json_get_problem_details(site: Site) -> None:
    link = site.ask()
    reply = site.client.get(f"/form/{link.request_id}", headers={"Accept": "application/json"})
    parse_problem(reply, 403)
    parse_problem(site.client.get("/nowhere", headers={"Accept": "application/problem+json"}), 404)


def test_app_works_behind_a_path_prefix(site: Site) -> None:
    with prefix_proxy(site.url, "/teams/hitl") as base, httpx.Client() as client:
        link = site.ask(str)
        address = f"{base}/form/{link.request_id}?token={link.token}"
        assert_all_load(client, base, address)
        form = parse_page(client.get(address))
        target = urljoin(address, form.action)
        rejected = client.post(target, data=form.fields | {"value": "x" * 1001})
        assert rejected.status_code == 422
        sent = client.post(urljoin(target, parse_page(rejected).action), data=form.fields | {"value": "text"})
        assert sent.status_code == 303
        assert_all_load(client, base, urljoin(target, sent.headers["location"]))
        assert "Answer accepted" in client.get(urljoin(target, sent.headers["location"])).text
        for path in ("", "nowhere", "no/where", f"form/{UNKNOWN_ID}"):
            assert_all_load(client, base, f"{base}/{path}")


def test_replaced_question_links_to_the_new_one_behind_a_path_prefix(site: Site) -> None:
    old = site.ask(prompt="old")
    new = site.ask(prompt="new", run_name=old.run_name)
    with prefix_proxy(site.url, "/teams/hitl") as base, httpx.Client() as client:
        address = f"{base}/form/{old.request_id}?token={old.token}"
        onward = next(target for target in parse_page(client.get(address)).addresses() if "form/" in target)
        assert urljoin(address, onward).startswith(f"{base}/form/{new.request_id}?")
        assert "new" in parse_page(client.get(urljoin(address, onward))).text


def assert_all_load(client: httpx.Client, base: str, address: str) -> None:
    for target in parse_page(client.get(address)).addresses():
        if target.startswith("data:image/"):
            continue  # The icon.
        absolute = urljoin(address, target)
        assert absolute.startswith(f"{base}/"), absolute
        assert client.get(absolute, follow_redirects=True).status_code == 200, absolute


def test_every_reply_has_the_security_headers(site: Site) -> None:
    replies = one_reply_per_status(site)
    assert set(replies) == {200, 303, 400, 403, 404, 405, 409, 410, 413, 422, 500}
    for reply in replies.values():
        check_security_headers(reply)


@pytest.fixture
def version(site: Site) -> str:
    """The version of the static files that pages use."""
    (found,) = set(re.findall(r"static/(\w+)/", site.client.get("/").text))
    return str(found)


@pytest.mark.parametrize(
    ("name", "media_type"), [("app.css", "text/css"), ("app.js", "text/javascript"), ("icon.svg", "image/svg")]
)
def test_browsers_keep_files_of_the_current_version(site: Site, version: str, name: str, media_type: str) -> None:
    reply = site.client.get(f"/static/{version}/{name}")

    assert reply.status_code == 200
    assert reply.headers["content-type"].startswith(media_type)
    assert reply.headers["cache-control"] == "public, max-age=31536000, immutable"


@pytest.mark.parametrize("address", ["static/0123456789ab/table.js", "static/table.js"])
def test_browsers_do_not_keep_files_of_other_versions(site: Site, address: str) -> None:
    reply = site.client.get(f"/{address}")

    assert reply.status_code == 200
    assert reply.headers["cache-control"] == "no-cache"


@pytest.mark.parametrize("address", ["static/a/b/table.js", "static/{version}/", "static/_static.py"])
def test_unknown_static_files_are_not_found(site: Site, version: str, address: str) -> None:
    assert site.client.get(f"/{address.format(version=version)}").status_code == 404


def test_scripts_only_import_files_of_their_own_version(site: Site, version: str) -> None:
    script = site.client.get(f"/static/{version}/table.js").text

    imported = re.findall(r'from "([^"]+)"', script)
    assert imported
    for address in imported:
        assert re.fullmatch(r"\./table-[a-z]+\.js", address)
        assert site.client.get(f"/static/{version}/{address[2:]}").status_code == 200


def test_a_script_does_not_use_static_files_that_browsers_have_cached_before(site: Site, tmp_path: Path) -> None:
    """Another user may have put them there, after an earlier script on the same port had ended."""
    with local_app(str(tmp_path)) as app:
        pages = [httpx.get(address, timeout=60).text for address in (app.endpoint, site.url)]
    assert len({re.findall(r"static/(\w+)/app.js", page)[0] for page in pages}) == 2
