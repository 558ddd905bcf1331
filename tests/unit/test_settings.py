"""Settings: environment variables, `hitl.configure`, and errors that name the setting."""

from __future__ import annotations

import inspect
import logging
import re
from collections.abc import Iterator
from dataclasses import fields
from pathlib import Path
from typing import Any

import pytest
from pydantic import SecretStr

import flyteplugins.hitl as hitl
from flyteplugins.hitl._core.settings import PREFIX, VARIABLES, Settings, check_names, reset_configure, source_of
from flyteplugins.hitl._flyte.context import open_store
from flyteplugins.hitl._workflow.runtime import current_runtime
from flyteplugins.hitl.errors import InvalidParameter

ROOT = Path(__file__).parent.parent.parent


def read(**variables: str) -> Settings:
    return Settings.from_environment({PREFIX + name: value for name, value in variables.items()})


@pytest.fixture(autouse=True)
def _reset() -> Iterator[None]:
    yield
    reset_configure()


def test_every_setting_has_a_variable() -> None:
    given: dict[str, Any] = {
        "store": "s3://bucket/hitl",
        "endpoint": "https://hitl.example.org",
        "identity_header": "X-Forwarded-User",
        "notify": "json://example.org",
        "max_characters": 10,
        "max_body_bytes": 2000,
        "max_upload_bytes": 3000,
        "progress": False,
        "open_browser": False,
        "keep_port": False,
        "fsync": False,
        "public_address": "https://hitl.example.org",
        "check_endpoint": False,
        "conditions": False,
        "image": "example.org/hitl:1",
        "cpu": "500m",
        "memory": "1Gi",
        "min_replicas": 1,
        "max_replicas": 3,
        "service_account": "hitl-app.v1",
        "retry_seconds": 12.5,
    }

    assert list(given) == [each.name for each in fields(Settings)]
    assert read() == Settings()
    expected: dict[str, Any] = {**given, "notify": SecretStr(given["notify"])}
    assert read(**{name.upper(): str(value) for name, value in given.items()}) == Settings(**expected)


def test_the_documentation_lists_all_settings() -> None:
    page = (ROOT / "docs" / "reference" / "settings.md").read_text()

    assert re.findall(r"^\| `(FLYTE_HITL_\w+)`", page, re.MULTILINE) == [*VARIABLES]


@pytest.mark.parametrize(
    ("name", "text"),
    [
        *(("MAX_CHARACTERS", text) for text in ("0", "-1", "1.5", "ten")),
        *(("ENDPOINT", text) for text in ("example.org", "ftp://example.org", "http://", "https://example.org?x=1")),
        ("PUBLIC_ADDRESS", "example.org"),
        ("CHECK_ENDPOINT", "maybe"),
        ("IMAGE", "two words"),
        ("CPU", "0"),
        ("MEMORY", "512MB"),
        ("MIN_REPLICAS", "-1"),
        ("MAX_REPLICAS", "0"),
        ("SERVICE_ACCOUNT", "two words"),
        ("RETRY_SECONDS", "0"),
    ],
)
def test_an_invalid_value_is_an_error_that_names_the_variable(name: str, text: str) -> None:
    with pytest.raises(InvalidParameter, match=f"^{PREFIX}{name}=.*Use "):
        read(**{name: text})


def test_the_minimum_number_of_replicas_cannot_be_above_the_maximum() -> None:
    with pytest.raises(InvalidParameter, match=r"FLYTE_HITL_MIN_REPLICAS is 2 and FLYTE_HITL_MAX_REPLICAS is 1"):
        read(MIN_REPLICAS="2")


def test_whitespace_around_a_value_is_ignored() -> None:
    """Mounted secrets often end with a line break."""
    assert read(STORE=" s3://bucket/hitl\n", MAX_CHARACTERS=" 5\n") == Settings(
        store="s3://bucket/hitl", max_characters=5
    )


@pytest.mark.parametrize(
    ("text", "store"),
    [("s3://bucket/hitl/", "s3://bucket/hitl"), ("file:///", "file:///"), ("~/hitl/", "~/hitl/")],
)
def test_a_slash_at_the_end_of_a_store_url_is_ignored(text: str, store: str) -> None:
    """The name of the store's app depends on the URL."""
    assert read(STORE=text).store == store


@pytest.mark.parametrize(
    ("text", "endpoint"),
    [
        ("https://hitl.example.org/", "https://hitl.example.org"),
        ("https://example.org/below/here//", "https://example.org/below/here"),
        ("http://[::1]:8080", "http://[::1]:8080"),
    ],
)
def test_a_slash_at_the_end_of_an_endpoint_is_ignored(text: str, endpoint: str) -> None:
    assert read(ENDPOINT=text).endpoint == endpoint


@pytest.mark.parametrize("text", ["https://me:the-secret@h", "me:the-secret@h"])
def test_an_address_with_a_password_is_rejected_without_showing_it(text: str) -> None:
    with pytest.raises(InvalidParameter, match=f"^{PREFIX}ENDPOINT contains a name or a password") as caught:
        read(ENDPOINT=text)

    assert "the-secret" not in str(caught.value)


@pytest.mark.parametrize(("text", "is_on"), [("", True), ("false", False)])
def test_fsync_applies_wherever_a_store_is_opened(
    text: str, is_on: bool, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("FLYTE_HITL_STORE", str(tmp_path))
    monkeypatch.setenv("FLYTE_HITL_FSYNC", text)

    stores = [current_runtime().service.store, open_store(str(tmp_path), Settings.from_environment())]

    assert [store.backend.folder is not None and store.backend.folder.fsync for store in stores] == [is_on] * 2


class TestConfigure:
    """`hitl.configure`."""

    def test_it_has_a_parameter_for_every_setting(self) -> None:
        parameters = inspect.signature(hitl.configure).parameters

        assert list(parameters) == [each.name for each in fields(Settings)]
        assert {each.kind for each in parameters.values()} == {inspect.Parameter.KEYWORD_ONLY}

    def test_an_environment_variable_overrides_it(self) -> None:
        hitl.configure(store="s3://program/hitl", max_characters=7, cpu=0.5, check_endpoint=False)

        assert read(STORE="s3://operator/hitl") == Settings(
            store="s3://operator/hitl", max_characters=7, cpu="0.5", check_endpoint=False
        )
        assert source_of("store", {"FLYTE_HITL_STORE": "s3://operator/hitl"}) == "FLYTE_HITL_STORE"
        assert source_of("max_characters", {}) == "configure"
        assert source_of("memory", {}) == "default"

    def test_a_later_call_keeps_the_settings_that_it_leaves_out(self) -> None:
        hitl.configure(store="s3://program/hitl", memory="1Gi")
        hitl.configure(memory="2Gi")

        assert read() == Settings(store="s3://program/hitl", memory="2Gi")

    def test_an_invalid_value_changes_nothing(self) -> None:
        with pytest.raises(InvalidParameter, match=r"^hitl\.configure: max_characters='0' is not a whole number"):
            hitl.configure(store="s3://program/hitl", max_characters=0)

        assert read() == Settings()


class TestNames:
    """Names of environment variables."""

    @pytest.mark.parametrize(
        ("name", "meant"),
        [
            ("FLYTE_HITL_STOR", "FLYTE_HITL_STORE"),
            ("FLYTE_HITL_store", "FLYTE_HITL_STORE"),
            ("FLYTE_HITL_END_POINT", "FLYTE_HITL_ENDPOINT"),
        ],
    )
    def test_a_misspelled_name_is_an_error_with_the_right_one(self, name: str, meant: str) -> None:
        with pytest.raises(InvalidParameter, match=f"^{name} is not a setting. Did you mean {meant}"):
            check_names(["PATH", name])

    def test_other_unknown_names_are_logged(self, caplog: pytest.LogCaptureFixture) -> None:
        by_kubernetes = ["FLYTE_HITL_SERVICE_HOST", "FLYTE_HITL_PORT_80_TCP", "FLYTE_HITL_1A2B_PORT_8080_TCP_PROTO"]
        with caplog.at_level(logging.WARNING):
            check_names([*VARIABLES, *by_kubernetes, "FLYTE_HITL_COLOUR", "HITL_STORE", "FLYTE_STORE"])

        assert [record.message for record in caplog.records] == [
            "FLYTE_HITL_COLOUR is not a setting of this version, so it is ignored."
        ]


def test_printed_settings_hide_the_address_for_notifications() -> None:
    assert "hunter2" not in repr(Settings.from_environment({"FLYTE_HITL_NOTIFY": "slack://hunter2"}))
