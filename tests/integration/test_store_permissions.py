"""A store in a local folder is private, because it contains answers and the signing key."""

from __future__ import annotations

import os
import shutil
from pathlib import Path

import pytest

from tests.support.sites import local_app, running_site


@pytest.mark.parametrize(("folder_mode", "readers"), [(0o755, 0o400), (0o775, 0o440), (0o777, 0o444)])
def test_other_users_can_read_only_a_store_in_a_shared_folder(tmp_path: Path, folder_mode: int, readers: int) -> None:
    store = tmp_path / "store"
    store.mkdir()
    store.chmod(folder_mode)
    with running_site(str(store), tmp_path) as site:
        assert site.send_json(site.ask(), "true").status_code == 200
    modes = {path.relative_to(store): path.stat().st_mode & 0o444 for path in store.rglob("*")}
    assert len(modes) > 10
    assert set(modes.values()) == {readers}, modes


@pytest.mark.skipif(os.getuid() != 0, reason="creates a folder for another group")
@pytest.mark.parametrize(("folder_mode", "readers"), [(0o775, 0o400), (0o2775, 0o440)])
def test_only_the_group_of_the_folder_can_read_its_files(tmp_path: Path, folder_mode: int, readers: int) -> None:
    os.chown(tmp_path, -1, 65534)
    tmp_path.chmod(folder_mode)
    with local_app(str(tmp_path)) as app:
        app.ask()
    assert (tmp_path / "keys" / "signing.json").stat().st_mode & 0o444 == readers


@pytest.mark.skipif(os.getuid() != 0, reason="creates a folder for another user")
def test_warning_if_another_user_created_the_folder_first(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    tmp_path.chmod(0o1777)
    (tmp_path / "taken").mkdir()
    shutil.chown(tmp_path / "taken", "nobody")
    with local_app(str(tmp_path / "taken" / "store")) as app:
        app.ask()
    assert "taken belongs to another user" in caplog.text


@pytest.mark.skipif(os.getuid() != 0, reason="creates a folder for another user")
def test_what_root_writes_belongs_to_the_owner_of_the_folder(tmp_path: Path) -> None:
    store, elsewhere = tmp_path / "store", tmp_path / "elsewhere"
    store.mkdir()
    elsewhere.mkdir()
    shutil.chown(store, "nobody")
    (store / "doorbells").symlink_to(elsewhere)  # This must not give the user a file in a folder of root.
    with local_app(str(store)) as app:
        app.answer(app.ask(), True)
    assert {path.owner() for path in (store / "responses").rglob("*")} == {"nobody"}
    assert {path.owner() for path in elsewhere.iterdir()} == {"root"}
