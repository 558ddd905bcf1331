"""`hitl.env`, the environment of the app on a cluster, its image, and `hitl.configure`."""

from __future__ import annotations

import hashlib
import inspect
import json
import logging
import os
import stat
import sys
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass
from functools import cache
from importlib.metadata import PackageNotFoundError, distribution
from pathlib import Path
from urllib.parse import unquote, urlsplit

import flyte
import flyte.app
from flyte._image import PipPackages

from .._core.settings import Settings, apply_configure, kind_of_pod, variable_of
from .._core.version import __version__
from .._text import short_repr
from ..errors import InvalidParameter

logger = logging.getLogger("flyteplugins.hitl")

IMAGE_NAME = "flyte-hitl"

_DISTRIBUTION = "flyteplugins-hitl"
# The slash at the end makes Flyte copy the file into this folder, not to this path.
_FOLDER = "/tmp/flyteplugins-hitl/"  # noqa: S108
_PYTHON = (3, 12)
"""Fixed, so that everyone builds the same image."""


@dataclass(frozen=True, kw_only=True)
class _PublishedPackage(PipPackages):
    """Installs this package from PyPI. Flyte validates a layer only when it builds the image, never for a local run."""

    def validate(self) -> None:
        super().validate()  # type: ignore[no-untyped-call]
        _warn_of_unused_source()


@cache  # The image of the app has this layer, too.
def _warn_of_unused_source() -> None:
    source = _install_source()
    if source is not None and os.path.isdir(source):
        logger.warning(
            "flyteplugins-hitl was installed from the folder %s, but the image installs the published version %s. They "
            "may differ, or that version may not exist. To use your own, build a wheel with `pip wheel --no-deps "
            "--wheel-dir dist %s`, and pass its path to `hitl.image`.",
            *(source, __version__, source),
        )
    elif source is not None and source.suffix == ".whl" and os.path.isfile(source):
        logger.warning(
            "Another user could replace %s, so the image installs the published version %s. To use that wheel anyway, "
            "pass its path to `hitl.image`.",
            *(source, __version__),
        )


def image(wheel: str | os.PathLike[str] | None = None, *, python_version: tuple[int, int] | None = None) -> flyte.Image:
    """Creates an image with this package for your tasks: `hitl.image().with_pip_packages("pandas")`.

    If you installed this package from a wheel on this machine, the image uses the same wheel. So you can try a version
    that isn't published yet.

    Args:
        wheel: The wheel to install, such as `dist/flyteplugins_hitl-3.0.0-py3-none-any.whl`. By default, the one that
            this package was installed from if it still exists and is yours, otherwise the published version.
        python_version: The Python version for your tasks, such as `(3, 13)`. Default: 3.12. The app has its own image
            and always uses 3.12.

    Raises:
        InvalidParameter: The wheel doesn't exist, or this package doesn't support that Python version.

    Example:
        ```python
        env = flyte.TaskEnvironment(name="approvals", image=hitl.image(), depends_on=[hitl.env])
        ```
    """
    if python_version is not None and python_version not in [(3, minor) for minor in range(10, 100)]:
        raise InvalidParameter(
            f"`python_version={short_repr(python_version)}` is not supported. Use Python 3.10 or later, such as "
            f"`(3, 13)`."
        )
    base = flyte.Image.from_debian_base(python_version=python_version or _PYTHON, name=IMAGE_NAME)
    file = _install_source() if wheel is None else _validate_wheel(wheel)
    if file is None or (wheel is None and not _is_own_wheel(file)):
        return base.clone(addl_layer=_PublishedPackage(packages=(f"{_DISTRIBUTION}=={__version__}",)))
    return base.with_source_file(file, _FOLDER).with_commands([f"uv pip install {_FOLDER}{file.name}"])


def _is_own_wheel(file: Path) -> bool:
    """In a folder like /tmp, another user could have put their own wheel where ours used to be."""
    owners = (0, Path(__file__).stat().st_uid, *([os.getuid()] if os.name == "posix" else []))
    if file.suffix != ".whl" or not os.path.isfile(file):  # `is_file` raises if we can't open the folder.
        return False
    if os.name != "posix":
        return True
    with suppress(OSError, RuntimeError):  # Another user may delete it, or replace it with a symlink loop.
        paths = (file, *file.parents, file.resolve(), *file.resolve().parents)
        # Outside of folders like /tmp, the owner chose to share the file, such as with a team.
        is_public = any(each.stat().st_mode & stat.S_IWOTH for each in paths)
        is_replaceable = is_public and any(map(is_writable_by_others, paths))
        return all(each.lstat().st_uid in owners for each in paths) and not is_replaceable
    return False


def is_writable_by_others(path: Path) -> bool:
    """Whether users other than its owner can change a file, or replace the files in a folder."""
    about = path.stat()
    is_group_shared = about.st_mode & stat.S_IWGRP and (not _is_own_group(about.st_gid) or _has_acl(path))
    return bool(about.st_mode & stat.S_IWOTH or is_group_shared) and not about.st_mode & stat.S_ISVTX


def _is_own_group(number: int) -> bool:
    """Whether a group only contains this user. Many systems give each user one with the same name."""
    import grp  # Windows has neither.
    import pwd

    with suppress(KeyError):
        group, user = grp.getgrgid(number), pwd.getpwuid(os.geteuid()).pw_name
        # A group doesn't list the users whose primary group it is.
        is_named = {group.gr_name, *group.gr_mem} == {user}
        return is_named and all(each.pw_name == user for each in pwd.getpwall() if each.pw_gid == number)
    return False


def _has_acl(path: Path) -> bool:
    """With an ACL, the group's permissions may apply to other users. A moved file or folder keeps its ACL."""
    with suppress(OSError):
        return sys.platform == "linux" and "system.posix_acl_access" in os.listxattr(path)
    return False


def _validate_wheel(wheel: str | os.PathLike[str]) -> Path:
    file = Path(wheel).expanduser().absolute()
    # The module that creates the image is also imported in its pods, which don't have the file at this path.
    is_in_pod = kind_of_pod() == "task" or os.path.isfile(_FOLDER + file.name)
    if file.suffix != ".whl" or not (os.path.isfile(file) or is_in_pod):
        raise InvalidParameter(
            f"`wheel={short_repr(os.fspath(wheel))}` is not a wheel file. Build one with `pip wheel --no-deps .` in a "
            "checkout of this package, and pass its path."
        )
    return file


def _install_source() -> Path | None:
    """The local file or folder that this package was installed from. Installers record it (PEP 610)."""
    try:
        record = distribution(_DISTRIBUTION).read_text("direct_url.json")
        url = urlsplit(json.loads(record or "{}").get("url", ""))
    except (PackageNotFoundError, OSError, ValueError, AttributeError):
        return None
    return Path(unquote(url.path)) if url.scheme == "file" else None


APP_NAME = "flyte-hitl"
"""The open-source backend allows at most 30 characters."""

VERSION_VARIABLE = "HITL_APP_VERSION"
"""Records the version of this package that created an app. Not a setting."""

_PORT = 8080

_READ_BY_APP = ("identity_header", "max_body_bytes", "max_upload_bytes")
_ADDRESSES = (
    *("FLYTE_AWS_ENDPOINT", "FLYTE_AWS_S3_ADDRESSING_STYLE"),
    *("AWS_ENDPOINT", "AWS_ENDPOINT_URL", "AWS_REGION", "AWS_DEFAULT_REGION", "AWS_ALLOW_HTTP"),
    *("AZURE_STORAGE_ACCOUNT_NAME", "AZURE_STORAGE_ENDPOINT"),
)
"""The location of the store's server. Without these, the app would look for the bucket in another cloud."""

# Flyte looks up the line that creates an environment. For that, `inspect` searches all modules, which would load those
# that Flyte imports lazily, such as pandas. With this entry it doesn't search.
inspect.modulesbyfile[__file__] = __name__


def app_name(store: str) -> str:
    """The name of a store's app. Each store has its own, so that no task takes it from another."""
    return f"{APP_NAME}-{hashlib.sha256(store.encode()).hexdigest()[:8]}"


def app_environment(
    name: str, app_image: str | flyte.Image, variables: Mapping[str, str], settings: Settings
) -> flyte.app.AppEnvironment:
    """Creates the environment of an app. The same arguments always give the same specification."""
    return flyte.app.AppEnvironment(
        name=name,
        image=app_image,
        # With a command, this process doesn't have to import the web framework.
        command=[
            *("python", "-m", "flyteplugins.hitl.app"),
            *("--host", "0.0.0.0", "--port", str(_PORT), "--no-default-store"),  # noqa: S104
        ],
        port=_PORT,
        resources=flyte.Resources(cpu=settings.cpu, memory=settings.memory),
        scaling=flyte.app.Scaling(replicas=(settings.min_replicas, settings.max_replicas)),
        # Without `PYTHONMALLOC`, the app would restart itself to set it.
        env_vars=dict(sorted({**variables, "PYTHONMALLOC": "malloc"}.items())),
        service_account=settings.service_account,
    )


def app_variables(store: str | None, settings: Settings, environment: Mapping[str, str] = os.environ) -> dict[str, str]:
    """Returns the environment variables of an app, without secrets.

    Args:
        store: The URL of the store, or `None` if it isn't known.
        settings: The settings of this process.
        environment: The variables of a pod, which say how to reach the store from the cluster.
    """
    changed = {
        name: getattr(settings, name) for name in _READ_BY_APP if getattr(settings, name) != getattr(Settings, name)
    }
    if store is not None:
        changed["store"] = store
    variables = {variable_of(name): str(value) for name, value in changed.items()}
    variables[VERSION_VARIABLE] = __version__
    return variables | {name: environment[name] for name in _ADDRESSES if environment.get(name)}


def _environment() -> flyte.app.AppEnvironment:
    try:
        settings = Settings.from_environment()
    except InvalidParameter:
        # An import shouldn't fail. The first question will report it.
        settings = Settings()
    # An `Image`, not its URI, so that Flyte passes it on to the tasks that depend on this environment.
    app_image = flyte.Image.from_base(settings.image) if settings.image else image()
    # On a developer's machine, these variables say how to reach stores from there, not from the cluster.
    pod = os.environ if kind_of_pod() == "task" else {}
    return app_environment(APP_NAME, app_image, app_variables(settings.store, settings, pod), settings)


env = _environment()


def configure(
    *,
    store: str | None = None,
    endpoint: str | None = None,
    identity_header: str | None = None,
    notify: str | None = None,
    max_characters: int | None = None,
    max_body_bytes: int | None = None,
    max_upload_bytes: int | None = None,
    progress: bool | None = None,
    open_browser: bool | None = None,
    keep_port: bool | None = None,
    fsync: bool | None = None,
    public_address: str | None = None,
    check_endpoint: bool | None = None,
    conditions: bool | None = None,
    image: str | None = None,
    cpu: str | float | None = None,
    memory: str | None = None,
    min_replicas: int | None = None,
    max_replicas: int | None = None,
    service_account: str | None = None,
    retry_seconds: float | None = None,
) -> None:
    """Changes settings from your program.

    Environment variables such as `FLYTE_HITL_STORE` override the settings here, so operators can run your program
    elsewhere without changing it. Call this at the top of the module that defines your tasks, so that it also applies
    on the cluster. Parameters that you leave out keep their values from earlier calls.

    Args:
        store: The URL of the store, such as `s3://bucket/hitl`, or a folder.
        endpoint: The address of a running app, as the workflow reaches it. By default, one is started.
        identity_header: The request header in which a trusted proxy passes the name of the signed-in user.
        notify: Where to send a message about each question without its own `notify=`: Apprise URLs, separated by
            spaces. If they contain passwords, set `FLYTE_HITL_NOTIFY` from a secret instead.
        max_characters: The maximum length of a `str` answer.
        max_body_bytes: The maximum size of a request to the app without files, in bytes. For each MiB above 4, add
            20 MiB to `memory`.
        max_upload_bytes: The maximum size of an uploaded file, in bytes.
        progress: Whether a script reads answers from its terminal, and prints how each question ended.
        open_browser: Whether a script opens its questions in a browser, if its terminal is on a machine with a screen.
        keep_port: On Linux, whether a small background process keeps a script's port after the script has ended, so
            that its open tabs can't reach another user's program.
        fsync: Whether writes to a store in a local folder wait until the data is on the disk. Without it, a power
            failure may lose accepted answers.
        public_address: The app's address for links, if it differs from the one that the workflow uses.
        check_endpoint: Whether to check that an app answers at `endpoint` before the first question.
        conditions: Whether questions on a cluster also appear as conditions in Flyte, where people can answer them.
        image: The URI of the app's image on a cluster. By default, Flyte builds one.
        cpu: The app's CPU request, such as `1` or `"500m"`.
        memory: The app's memory request, such as `"512Mi"`.
        min_replicas: The minimum number of replicas. With 0, the app sleeps while nobody uses it.
        max_replicas: The maximum number of replicas.
        service_account: The Kubernetes service account of the app, which gives it access to the bucket. By default, the
            backend's own for apps.
        retry_seconds: How long a workflow keeps trying while the store, Flyte or the app is unavailable, in seconds.

    Raises:
        InvalidParameter: A value is invalid. Then nothing changes.

    Example:
        ```python
        hitl.configure(store="s3://my-bucket/hitl", memory="1Gi", min_replicas=1)
        ```
    """
    apply_configure(locals())
    new = _environment()
    env.image, env.env_vars, env.resources, env.scaling = new.image, new.env_vars, new.resources, new.scaling
    env.service_account = new.service_account
