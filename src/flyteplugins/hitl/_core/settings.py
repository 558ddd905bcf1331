"""The settings: environment variables, and what `hitl.configure` sets."""

from __future__ import annotations

import logging
import os
import re
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field, fields
from difflib import get_close_matches
from pathlib import Path
from typing import Any, Literal
from urllib.parse import urlsplit

from pydantic import SecretStr

from .._text import short_repr
from ..errors import InvalidParameter

logger = logging.getLogger("flyteplugins.hitl")

PREFIX = "FLYTE_HITL_"

TASK_VARIABLES = ("RUN_NAME", "ACTION_NAME")
"""Flyte sets these in the pods of tasks."""

ENDPOINT_PATTERN = "INTERNAL_APP_ENDPOINT_PATTERN"
"""How pods reach apps. Flyte sets it in the pods of apps, and on hosted backends also in those of tasks."""

Pod = Literal["task", "app"]


def kind_of_pod() -> Pod | None:
    """Whether this process runs in a pod of a task or an app on a Flyte cluster."""
    if all(os.environ.get(name) for name in TASK_VARIABLES):
        return "task"
    return "app" if os.environ.get(ENDPOINT_PATTERN) else None


Parser = Callable[[str, str], Any]
"""Takes the start of an error message, which names the setting, and the text to parse."""


def _store(where: str, text: str) -> str:
    # Removes the slash at the end of a URL. Each store has its own app, whose name depends on the URL.
    return text.rstrip("/") if "://" in text and urlsplit(text).netloc and "?" not in text else text


def _matching(pattern: str, description: str, example: str) -> Parser:
    def parse(where: str, text: str) -> str:
        if re.fullmatch(pattern, text, re.ASCII) is None:
            raise InvalidParameter(f"{where}{short_repr(text)} is not {description}. Use a value such as {example}")
        return text

    return parse


def _seconds(where: str, text: str) -> float:
    try:
        seconds = float(text) if text.isascii() and "_" not in text else 0.0
    except ValueError:
        seconds = 0.0
    if not 0 < seconds <= 3600:
        raise InvalidParameter(
            f"{where}{short_repr(text)} is not a number of seconds up to 3600. Use a value such as 300."
        )
    return seconds


def _boolean(where: str, text: str) -> bool:
    values = {"true": True, "1": True, "false": False, "0": False}
    if text.lower() not in values:
        raise InvalidParameter(f"{where}{short_repr(text)} is invalid. Use `true` or `false`.")
    return values[text.lower()]


def parse_address(where: str, text: str) -> str:
    """Reads the address of an app. `where` is the start of error messages, such as `--endpoint=`."""
    if "@" in re.split("[/?#]", text.partition("://")[2] or text, maxsplit=1)[0]:
        raise InvalidParameter(
            f"{where.rstrip('=')} contains a name or a password before its host. Remove it: the address is part of "
            "links that everyone can read."
        )
    if not _is_address(text):
        raise InvalidParameter(
            f"{where}{short_repr(text)} is not the address of an app. Use a URL such as https://hitl.example.org."
        )
    return text.rstrip("/")


def _is_address(text: str) -> bool:
    if any(character.isspace() or character in "?#" for character in text):
        return False
    try:
        parts = urlsplit(text)
        return parts.scheme in ("http", "https") and bool(parts.hostname) and (parts.port is None or parts.port > 0)
    except ValueError:  # An invalid port or IPv6 address.
        return False


_image = _matching(r"\S+", "the URI of an image", "registry.example.org/flyte-hitl:3.0.0")
_cpu = _matching(r"(?=.*[1-9])(\d{1,6}(\.\d{1,3})?|\d{1,9}m)", "a Kubernetes quantity", "`1` or `500m`")
_memory = _matching(r"(?=.*[1-9])\d{1,15}(\.\d{1,3})?([kMGT]|[KMGT]i)?", "a Kubernetes quantity", "`512Mi` or `1Gi`")
_service_account = _matching(
    "[a-z0-9]([a-z0-9.-]{0,251}[a-z0-9])?",
    "the name of a Kubernetes service account, with lowercase letters, digits, hyphens and dots",
    "hitl",
)


def _setting(default: object, parse: Parser) -> Any:
    return field(default=default, metadata={"parse": parse})


def _integer_setting(default: int, least: int = 1, most: int = 10**18) -> Any:
    def parse(where: str, text: str) -> int:
        is_number = text.isascii() and text.isdigit() and len(text) <= 18
        if not is_number or not least <= int(text) <= most:
            bounds = "above zero" if least else f"from 0 to {most}"
            raise InvalidParameter(
                f"{where}{short_repr(text)} is not a whole number {bounds}. Use a value such as {default}."
            )
        return int(text)

    return _setting(default, parse)


@dataclass(frozen=True, kw_only=True)
class Settings:
    """All settings. `hitl.configure` explains them."""

    store: str | None = _setting(None, _store)
    endpoint: str | None = _setting(None, parse_address)
    identity_header: str | None = _setting(None, lambda where, text: text)
    notify: SecretStr | None = _setting(None, lambda where, text: SecretStr(text))  # noqa: RUF009  # A field.
    max_characters: int = _integer_setting(100_000)
    # Percent-encoding takes up to 12 bytes per character. So a text that is a bit too long still gets through, and
    # people see the form with an error, not a bare error about the body.
    max_body_bytes: int = _integer_setting(4 * 1024 * 1024)
    max_upload_bytes: int = _integer_setting(1024 * 1024 * 1024)
    progress: bool = _setting(True, _boolean)
    open_browser: bool = _setting(True, _boolean)
    keep_port: bool = _setting(True, _boolean)
    fsync: bool = _setting(True, _boolean)
    public_address: str | None = _setting(None, parse_address)
    check_endpoint: bool = _setting(True, _boolean)
    conditions: bool = _setting(True, _boolean)
    image: str | None = _setting(None, _image)
    cpu: str = _setting("1", _cpu)
    memory: str = _setting("512Mi", _memory)
    min_replicas: int = _integer_setting(0, least=0, most=1000)
    max_replicas: int = _integer_setting(1)
    service_account: str | None = _setting(None, _service_account)
    retry_seconds: float = _setting(300.0, _seconds)

    @classmethod
    def from_environment(cls, environment: Mapping[str, str] = os.environ) -> Settings:
        """Reads the settings. Environment variables override `hitl.configure`."""
        return _read(environment, _configured)

    def __post_init__(self) -> None:
        if self.min_replicas > self.max_replicas:
            raise InvalidParameter(
                f"{variable_of('min_replicas')} is {self.min_replicas} and {variable_of('max_replicas')} is "
                f"{self.max_replicas}, but the minimum can't be above the maximum. Change one of them, in the "
                "environment or in `hitl.configure`."
            )


_configured: Mapping[str, str] = {}
"""What `hitl.configure` has set, as text."""


def _read(environment: Mapping[str, str], configured: Mapping[str, str]) -> Settings:
    values: dict[str, Any] = {}
    for setting in fields(Settings):
        name, parse = setting.name, setting.metadata["parse"]
        # Mounted secrets often end with a line break.
        if text := environment.get(variable_of(name), "").strip():
            values[name] = parse(f"{variable_of(name)}=", text)
        elif text := configured.get(name, "").strip():
            values[name] = parse(f"hitl.configure: {name}=", text)
    return Settings(**values)


def variable_of(name: str) -> str:
    return PREFIX + name.upper()


VARIABLES = tuple(variable_of(setting.name) for setting in fields(Settings))


def apply_configure(values: Mapping[str, object]) -> None:
    """Implements `hitl.configure`. `None` leaves a setting as it is.

    Raises:
        InvalidParameter: A value is invalid. Then nothing changes.
    """
    global _configured
    if not isinstance(values.get("notify"), str | None):
        raise InvalidParameter(
            "hitl.configure: `notify` isn't text. Pass Apprise URLs, separated by spaces. For a secret, add "
            f'`flyte.Secret(..., as_env_var="{variable_of("notify")}")` to the `secrets=` of your tasks instead.'
        )
    configured = {**_configured, **{name: str(value) for name, value in values.items() if value is not None}}
    _read({}, configured)
    _configured = configured


def reset_configure() -> None:
    global _configured
    _configured = {}


def source_of(name: str, environment: Mapping[str, str] = os.environ) -> str:
    """Where the value of a setting comes from: its environment variable, `configure` or `default`."""
    if environment.get(variable_of(name), "").strip():
        return variable_of(name)
    return "configure" if _configured.get(name, "").strip() else "default"


def default_local_store() -> str:
    """The default store on a laptop: `~/.flyte/hitl`."""
    return str(Path.home() / ".flyte" / "hitl")


_KUBERNETES_VARIABLE = re.compile(r"_SERVICE_(HOST|PORT)(_\w+)?$|_PORT(_\d+_(TCP|UDP|SCTP)(_\w+)?)?$")
"""Kubernetes sets these in all pods if there is a service called `flyte-hitl…`."""


def check_names(variables: Iterable[str] = os.environ) -> None:
    """Checks for misspelled environment variables.

    Raises:
        InvalidParameter: A name is similar to a setting. Other unknown names, which may belong to a later version, are
            only logged.
    """
    names = [each.removeprefix(PREFIX) for each in VARIABLES]
    for variable in variables:
        if not variable.upper().startswith(PREFIX) or variable in VARIABLES or _KUBERNETES_VARIABLE.search(variable):
            continue
        # With this cutoff, `STOR` is similar to `STORE`, and `PORT` isn't.
        similar = get_close_matches(variable.upper().removeprefix(PREFIX), names, n=1, cutoff=0.75)
        if similar:
            raise InvalidParameter(f"{variable} is not a setting. Did you mean {PREFIX}{similar[0]}? Rename it.")
        logger.warning("%s is not a setting of this version, so it is ignored.", variable)
