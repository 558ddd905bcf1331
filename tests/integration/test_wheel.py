"""The wheel that users install."""

from __future__ import annotations

import subprocess
import sys
from importlib.metadata import PathDistribution
from pathlib import Path
from zipfile import Path as ZipPath
from zipfile import ZipFile

import pytest

pytestmark = pytest.mark.slow

ROOT = Path(__file__).resolve().parents[2]


@pytest.fixture(scope="module")
def wheel(tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("wheel")
    command = [sys.executable, "-m", "pip", "wheel", "--quiet", "--no-deps", "--wheel-dir", str(folder), str(ROOT)]
    built = subprocess.run(command, capture_output=True, text=True, timeout=240)
    assert built.returncode == 0, built.stderr
    (wheel,) = folder.glob("*.whl")
    return wheel


def test_contains_exactly_the_source(wheel: Path) -> None:
    source = ROOT / "src"
    expected = {
        file.relative_to(source).as_posix()
        for file in source.rglob("*")
        if file.is_file() and "__pycache__" not in file.parts
    }

    files = {name for name in ZipFile(wheel).namelist() if ".dist-info/" not in name}

    assert files == expected
    assert {"flyteplugins/hitl/py.typed", "flyteplugins/hitl/app/templates/form.html"} <= files
    # Other Flyte plugins share this namespace package.
    assert "flyteplugins/__init__.py" not in files


def test_declares_the_plugins_for_flyte_and_pytest(wheel: Path) -> None:
    (information,) = (each for each in ZipPath(wheel).iterdir() if each.name.endswith(".dist-info"))

    declared = PathDistribution(information).entry_points

    loaded = {(each.group, each.name): each.load() for each in declared}
    assert loaded.pop(("flyte.plugins.cli.commands", "hitl")).name == "hitl"
    assert hasattr(loaded.pop(("pytest11", "hitl")), "pytest_addoption")
    assert not loaded
