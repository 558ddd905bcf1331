"""`hitl.image`, and `hitl.env` with its settings."""

from __future__ import annotations

import asyncio
import os
import sys
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import flyte
import flyte.app
import pytest
from flyte._deploy import build_images
from flyte._image import Commands, CopyConfig, PipPackages
from flyte._internal.imagebuild.docker_builder import CopyConfigHandler

import flyteplugins.hitl as hitl
from flyteplugins.hitl._core.settings import Settings, reset_configure
from flyteplugins.hitl._flyte.env import APP_NAME, app_variables
from flyteplugins.hitl.errors import InvalidParameter
from tests.support.fork_server import run_python
from tests.support.processes import let_a_stranger_write


@pytest.fixture
def program() -> Iterator[None]:
    """Resets `hitl.configure` after the test."""
    yield
    reset_configure()
    hitl.configure()  # Updates `hitl.env`.


def share_with_another_group(path: Path) -> None:
    os.chown(path, -1, 65534)
    path.chmod(0o775)


def commands_of(image: flyte.Image) -> list[str]:
    return [command for layer in image._layers if isinstance(layer, Commands) for command in layer.commands]


class TestImage:
    """`hitl.image`."""

    def test_by_default_it_installs_the_published_version(self) -> None:
        packages = [layer.packages for layer in hitl.image()._layers if isinstance(layer, PipPackages)]

        assert packages == [(f"flyteplugins-hitl=={hitl.__version__}",)]

    def test_it_installs_the_wheel_from_where_the_builder_copies_it(self, tmp_path: Path) -> None:
        """Without a slash at the end, `COPY` in a Dockerfile would rename the file."""
        wheel = tmp_path / "flyteplugins_hitl-3.0.0-py3-none-any.whl"
        wheel.write_bytes(b"")
        (tmp_path / "context").mkdir()
        layer = next(layer for layer in hitl.image(wheel)._layers if isinstance(layer, CopyConfig))

        dockerfile = asyncio.run(CopyConfigHandler.handle(layer, tmp_path / "context", ""))

        *_, source, target = dockerfile.split()
        assert target.endswith("/")
        assert commands_of(hitl.image(wheel)) == [f"uv pip install {target}{source.rpartition('/')[2]}"]

    def test_the_python_version_does_not_change_the_app(self) -> None:
        assert hitl.image(python_version=(3, 13)).python_version == (3, 13)
        assert isinstance(hitl.env.image, flyte.Image)
        assert hitl.env.image.python_version == (3, 12)

    @pytest.mark.parametrize("version", [(3, 9), "3.13"])
    def test_an_unsupported_python_version_is_an_error(self, version: Any) -> None:
        with pytest.raises(InvalidParameter, match=r"`python_version=.*` is not supported"):
            hitl.image(python_version=version)

    @pytest.mark.parametrize("name", ["missing.whl", "notes.txt"])
    def test_a_missing_or_invalid_wheel_is_an_error(self, tmp_path: Path, name: str) -> None:
        (tmp_path / "notes.txt").write_text("none")

        with pytest.raises(InvalidParameter, match=r"is not a wheel file\. Build one with `pip wheel"):
            hitl.image(tmp_path / name)

    def test_it_ignores_a_wheel_in_a_folder_that_it_cannot_open(self, monkeypatch: pytest.MonkeyPatch) -> None:
        wheel = Path("/", "x" * 300, "flyteplugins_hitl-3.0.0-py3-none-any.whl")  # Not even root can open this one.
        monkeypatch.setattr(sys.modules[hitl.image.__module__], "_install_source", lambda: wheel)

        assert not any(isinstance(layer, CopyConfig) for layer in hitl.image()._layers)

    def test_it_finds_the_wheel_that_the_package_was_installed_from(self, tmp_path: Path) -> None:
        """pip and uv record it."""
        wheel = tmp_path / "with space" / "flyteplugins_hitl-3.0.0-py3-none-any.whl"
        wheel.parent.mkdir()
        wheel.write_bytes(b"")
        noted = tmp_path / "site" / "flyteplugins_hitl-3.0.0.dist-info"
        noted.mkdir(parents=True)
        (noted / "METADATA").write_text("Metadata-Version: 2.1\nName: flyteplugins-hitl\nVersion: 3.0.0\n")
        (noted / "direct_url.json").write_text(f'{{"url": "{wheel.as_uri()}", "archive_info": {{}}}}')

        script = "import flyteplugins.hitl as hitl; print(hitl.env.image._layers[-2].src)"
        path = os.pathsep.join([str(noted.parent), *sys.path])
        environment = {**os.environ, "PYTHONPATH": path}
        told = run_python("-c", script, environment=environment, check=True)

        assert told.stdout.splitlines()[-1] == str(wheel)

    @pytest.mark.skipif(os.getuid() != 0, reason="creates a file for another user")
    @pytest.mark.parametrize(
        "share",
        [
            lambda wheel: os.chown(wheel, 65534, -1),
            lambda wheel: os.chown(wheel.parent, 65534, -1),
            lambda wheel: wheel.chmod(0o666),
            lambda wheel: wheel.parent.chmod(0o777),
            let_a_stranger_write,
            share_with_another_group,
        ],
    )
    def test_it_ignores_a_wheel_of_another_user(
        self, share: Callable[[Path], None], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
    ) -> None:
        tmp_path.chmod(0o1777)  # Like /tmp.
        wheel = tmp_path / "dist" / "flyteplugins_hitl-3.0.0-py3-none-any.whl"
        wheel.parent.mkdir()
        wheel.write_bytes(b"")
        monkeypatch.setattr(sys.modules[hitl.image.__module__], "_install_source", lambda: wheel)
        assert commands_of(hitl.image())
        share(wheel)
        assert not commands_of(hitl.image())

    def test_only_a_build_warns_that_the_image_does_not_contain_a_checkout(self, tmp_path: Path) -> None:
        noted = tmp_path / "site" / "flyteplugins_hitl-3.0.0.dist-info"
        noted.mkdir(parents=True)
        (noted / "METADATA").write_text("Metadata-Version: 2.1\nName: flyteplugins-hitl\nVersion: 3.0.0\n")
        (noted / "direct_url.json").write_text(f'{{"url": "{tmp_path.as_uri()}", "dir_info": {{"editable": true}}}}')
        environment = {**os.environ, "PYTHONPATH": os.pathsep.join([str(noted.parent), *sys.path])}

        def told(script: str) -> str:
            return run_python("-c", script, environment=environment, check=True).stderr

        assert told("import flyteplugins.hitl as hitl; hitl.image()") == ""
        said = told("import flyteplugins.hitl as hitl; hitl.image().validate(); hitl.env.image.validate()")
        assert said.count("installed from the folder") == 1
        assert f"installed from the folder {tmp_path}" in said
        assert "pip wheel --no-deps" in said


class TestEnvironment:
    """`hitl.env`."""

    @pytest.mark.usefixtures("program")
    def test_it_uses_the_settings(self) -> None:
        size: dict[str, Any] = {"memory": "1Gi", "min_replicas": 1, "max_replicas": 2}
        hitl.configure(store="s3://bucket/hitl", image="mine:1", service_account="hitl", **size)

        assert isinstance(hitl.env.image, flyte.Image)
        assert hitl.env.image.uri == "mine:1"
        assert (hitl.env.env_vars or {})["FLYTE_HITL_STORE"] == "s3://bucket/hitl"
        assert hitl.env.resources == flyte.Resources(cpu="1", memory="1Gi")
        assert hitl.env.scaling.replicas == (1, 2)
        assert hitl.env.service_account == "hitl"

    def test_only_pods_pass_on_the_address_of_the_store(self) -> None:
        script = "import flyteplugins.hitl as hitl; hitl.configure(cpu=1); print(sorted(hitl.env.env_vars))"

        def told(**variables: str) -> str:
            environment = {**os.environ, "AWS_ENDPOINT_URL": "http://localhost:9000", "AWS_REGION": "here", **variables}
            return run_python("-c", script, environment=environment, check=True).stdout.strip()

        assert told() == "['HITL_APP_VERSION', 'PYTHONMALLOC']"
        assert (
            told(RUN_NAME="r1", ACTION_NAME="a0")
            == "['AWS_ENDPOINT_URL', 'AWS_REGION', 'HITL_APP_VERSION', 'PYTHONMALLOC']"
        )

    @pytest.mark.usefixtures("program")
    def test_tasks_that_depend_on_it_know_its_image(self) -> None:
        hitl.configure(image="registry.example.org/hitl:1")
        base = flyte.Image.from_base("registry.example.org/approvals:1")
        flyte.init()

        built = build_images(flyte.TaskEnvironment(name="told", image=base, depends_on=[hitl.env]))

        assert built.image_lookup[APP_NAME] == "registry.example.org/hitl:1"


class TestVariables:
    """The environment variables of the app."""

    def test_the_app_gets_its_settings_but_no_secrets(self) -> None:
        environment = {
            "FLYTE_HITL_IDENTITY_HEADER": "X-User",
            "FLYTE_HITL_MAX_CHARACTERS": "7",
            "AWS_ENDPOINT_URL": "http://minio:9000",
            "AWS_REGION": "eu-west-1",
            "AWS_SECRET_ACCESS_KEY": "secret",
            "AWS_ACCESS_KEY_ID": "id",
            "AWS_SESSION_TOKEN": "token",
            "FLYTE_AWS_SECRET_ACCESS_KEY": "secret",
            "AZURE_STORAGE_ACCOUNT_KEY": "secret",
            "HOME": "/root",
        }

        told = app_variables("s3://bucket/hitl", Settings.from_environment(environment), environment)

        assert told == {
            "FLYTE_HITL_STORE": "s3://bucket/hitl",
            "FLYTE_HITL_IDENTITY_HEADER": "X-User",
            "AWS_ENDPOINT_URL": "http://minio:9000",
            "AWS_REGION": "eu-west-1",
            "HITL_APP_VERSION": hitl.__version__,
        }
