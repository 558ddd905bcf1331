"""The task that asks: its origin, its attempt and its default store."""

from __future__ import annotations

from pathlib import Path

import pytest
from flyte.models import RawDataPath

from flyteplugins.hitl._flyte import context as flyte_context
from flyteplugins.hitl._flyte.context import Attempt
from flyteplugins.hitl._storage.records import Origin
from flyteplugins.hitl.errors import InvalidParameter
from tests.support.task_contexts import ACTION, entered, task_context


class TestOrigin:
    """The run and action that ask."""

    def test_in_a_task(self, tmp_path: Path) -> None:
        with entered(task_context(tmp_path)):
            origin = flyte_context.current_origin(None)

        assert origin == Origin(organization="acme", project="proj", domain="dev", run="run1", action="a7")

    def test_it_is_the_same_in_every_attempt(self, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        """The paths and the attempt number change."""
        origins = []
        for attempt in ("0", "1"):
            monkeypatch.setenv("FLYTE_ATTEMPT_NUMBER", attempt)
            with entered(task_context(tmp_path / attempt)):
                origins.append(flyte_context.current_origin(None))

        assert origins[0] == origins[1]

    def test_outside_of_a_task_each_process_has_its_own(self, monkeypatch: pytest.MonkeyPatch) -> None:
        here = flyte_context.current_origin(None)

        assert here == flyte_context.current_origin(None)
        assert here.run.startswith("script-")
        assert len(here.run) > len("script-")
        assert (here.action, here.project, here.domain, here.organization) == ("script", "", "", "")

    def test_outside_of_a_task_a_key_is_shared_by_all_processes(self) -> None:
        assert flyte_context.current_origin("order-17") == Origin(run="script", action="order-17")


class TestWhere:
    """Where the process runs."""

    @pytest.mark.parametrize(("mode", "is_remote"), [("local", False), ("remote", True), ("hybrid", False)])
    def test_only_remote_tasks_run_on_a_cluster(self, tmp_path: Path, mode: str, is_remote: bool) -> None:
        with entered(task_context(tmp_path, mode=mode)):
            assert flyte_context.is_in_task()
            assert flyte_context.is_remote() is is_remote


class TestAttempt:
    """Counts similar requests."""

    def test_it_counts_each_name_separately(self) -> None:
        attempt = Attempt()

        counts = [attempt.count(*what) for what in (["a", "x"], ["a", "x"], ["b", "x"], ["a", "y"], ["a", "x"])]

        assert counts == [1, 2, 1, 1, 3]

    def test_the_next_attempt_counts_from_one_again(self, tmp_path: Path) -> None:
        """So a retry finds its requests."""
        with entered(task_context(tmp_path)):
            flyte_context.current_attempt().count("a7", "review")
            before = flyte_context.current_attempt().earlier

        with entered(task_context(tmp_path)):
            assert flyte_context.current_attempt().count("a7", "review") == 1
            assert flyte_context.current_attempt().earlier is not before

    def test_a_trace_belongs_to_its_tasks_attempt(self, tmp_path: Path) -> None:
        context = task_context(tmp_path)
        with entered(context):
            attempt = flyte_context.current_attempt()

        with entered(context.replace(action=ACTION.new_sub_action("trace1"))):
            assert flyte_context.current_attempt() is attempt
            assert flyte_context.current_origin(None).action == "trace1"


class TestRemoteStore:
    """`hitl/` in the bucket of the raw data."""

    @pytest.mark.parametrize(
        ("path", "store"),
        [
            ("s3://bucket/x7/proj/dev/run1/a7/1", "s3://bucket/hitl"),
            ("s3://bucket/x8/proj/dev/run1/a7/2", "s3://bucket/hitl"),
            ("abfs://container@account.dfs.core.windows.net/a/b", "abfs://container@account.dfs.core.windows.net/hitl"),
        ],
    )
    def test_it_is_the_same_for_every_attempt(self, tmp_path: Path, path: str, store: str) -> None:
        with entered(task_context(tmp_path, raw_data_path=RawDataPath(path=path))):
            assert flyte_context.remote_store() == store

    @pytest.mark.parametrize("path", ["/folder/raw", ""])
    def test_without_a_bucket_the_error_names_the_setting(self, tmp_path: Path, path: str) -> None:
        context = task_context(tmp_path, raw_data_path=RawDataPath(path=path))
        with entered(context), pytest.raises(InvalidParameter, match="FLYTE_HITL_STORE"):
            flyte_context.remote_store()
