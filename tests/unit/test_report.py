"""Questions and answers in the report of a task."""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
import grp
import html
import os
import pwd
import resource
import sys
from collections.abc import Iterator
from pathlib import Path

import flyte.report
import pytest

from flyteplugins.hitl._events.links import FormLink
from flyteplugins.hitl._events.service import Service
from flyteplugins.hitl._flyte import context
from flyteplugins.hitl._flyte.context import REPORT_TAB, show_in_report
from flyteplugins.hitl._storage.records import Question, Response
from flyteplugins.hitl.show import Image
from tests.support.files import png
from tests.support.parsed_html import ParsedHtml
from tests.support.processes import let_a_stranger_write
from tests.support.task_contexts import entered, task_context
from tests.unit.attachments import save_attachments, with_attachments
from tests.unit.questions import answer_request, create_request, question

ATTACKS = [
    '"><img src=x onerror=alert(1)>',
    "</pre></details><script>alert(1)</script>",
    "{{ 7 * 7 }}{% raw %}",
    "$NAV_HTML ${BODY_HTML} $$",
]


@pytest.fixture
def in_task(tmp_path: Path) -> Iterator[Path]:
    """Runs the test in a local task, and returns the path of its report."""
    (tmp_path / "outputs").mkdir()
    with entered(task_context(tmp_path)):
        yield tmp_path / "outputs" / "report.html"


async def link_to(service: Service, asked_question: Question | None = None, turn: int = 1) -> FormLink:
    request = await create_request(service, asked_question, turn=turn)
    token = (await service.links()).token(request.request_id)
    return FormLink(request=request, endpoint="http://127.0.0.1:1", token=token)


def tab() -> str:
    return flyte.report.current_report().get_tab(REPORT_TAB).get_html()


@pytest.mark.asyncio
async def test_an_open_event_has_its_link_and_the_json_call(service: Service, in_task: Path) -> None:
    link = await link_to(service, question(bool, name="review", prompt="Approve **this**?"))

    await show_in_report(link, None)

    shown = ParsedHtml(tab())
    assert [element.attributes["href"] for element in shown.all("a")] == [link.form_url, link.inbox_url]
    assert link.request.request_id in shown.text
    assert link.request.response_path in shown.text
    assert link.curl in shown.text
    assert "waiting" in shown.text
    assert "strong" in shown.tags


@pytest.mark.asyncio
async def test_attachments_are_only_named(service: Service, in_task: Path) -> None:
    things = await save_attachments(service, Image(png(), title="The <b>curve</b>", name="curve"), {"a": 1})
    content = question(bool, prompt="Look: ![the curve](attachment:curve)")

    await show_in_report(await link_to(service, with_attachments(content, things)), None)

    assert "Shown on the form: The <b>curve</b>, shown-2.json" in ParsedHtml(tab()).text
    assert "Look: the curve" in ParsedHtml(tab()).text
    assert not {"img", "b"} & ParsedHtml(tab()).tags


@pytest.mark.asyncio
async def test_many_events_at_once_are_all_saved(service: Service, in_task: Path) -> None:
    links = [await link_to(service, turn=turn) for turn in range(1, 21)]

    await asyncio.gather(*(show_in_report(link, None) for link in links))

    saved = ""
    for _ in range(1200):
        with contextlib.suppress(FileNotFoundError):  # The report is saved in the background.
            saved = await asyncio.to_thread(in_task.read_text)
        if all(html.escape(link.form_url) in saved for link in links):
            return
        await asyncio.sleep(0.05)
    pytest.fail(f"The report lacks links: {saved}")


@pytest.mark.asyncio
async def test_other_users_cannot_read_a_local_report(service: Service, in_task: Path) -> None:
    link = await link_to(service)
    in_task.parent.chmod(0o755)
    await asyncio.to_thread(in_task.write_text, "An earlier report of the task.")
    with in_task.open() as opened_by_another:
        await show_in_report(link, None)
        await flyte.report.flush.aio()

        while link.token not in await asyncio.to_thread(in_task.read_text):  # noqa: ASYNC110
            await asyncio.sleep(0.05)  # The save in the background empties the file for a moment.
        assert in_task.parent.stat().st_mode & 0o077 == 0
        assert link.token not in opened_by_another.read()


@pytest.mark.asyncio
async def test_a_report_loses_its_links_if_others_take_over_its_folder(service: Service, in_task: Path) -> None:
    link = await link_to(service)
    await show_in_report(link, None)

    in_task.parent.parent.chmod(0o777)

    assert link.token not in tab()
    assert not flyte.report.current_report().has_content()  # Otherwise, Flyte would write into that folder.


@pytest.mark.asyncio
@pytest.mark.parametrize("mode", [0o777, 0o775])
async def test_no_report_is_written_if_others_can_replace_its_folder(
    service: Service, in_task: Path, mode: int, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    monkeypatch.setattr(context, "_script_attempt", context.Attempt())  # Each process only warns once.
    monkeypatch.setattr("grp.getgrgid", lambda number: grp.struct_group(("users", "", number, [])))
    link = await link_to(service, question())
    in_task.parent.parent.chmod(mode)

    await show_in_report(link, None)

    assert "Other users may be able to replace" in caplog.text
    assert REPORT_TAB not in flyte.report.current_report().tabs


@pytest.mark.asyncio
@pytest.mark.parametrize("has_stranger", [False, True])
async def test_a_group_with_the_name_of_its_user_may_be_the_primary_group_of_another(
    service: Service, in_task: Path, has_stranger: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    user, group = pwd.getpwuid(os.geteuid()), in_task.parent.parent.stat().st_gid
    stranger = pwd.struct_passwd(("eve", "", 4102, group if has_stranger else 4102, "", "", ""))
    monkeypatch.setattr("grp.getgrgid", lambda number: grp.struct_group((user.pw_name, "", number, [])))
    monkeypatch.setattr("pwd.getpwall", lambda: [user, stranger])
    in_task.parent.parent.chmod(0o775)

    await show_in_report(await link_to(service, question()), None)

    assert (REPORT_TAB in flyte.report.current_report().tabs) != has_stranger


@pytest.mark.asyncio
@pytest.mark.skipif(sys.platform != "linux", reason="Other systems have other kinds of ACL.")
async def test_no_report_is_written_if_an_acl_lets_others_replace_its_folder(service: Service, in_task: Path) -> None:
    link = await link_to(service, question())
    let_a_stranger_write(in_task.parent.parent)

    await show_in_report(link, None)

    assert REPORT_TAB not in flyte.report.current_report().tabs


@pytest.mark.asyncio
async def test_an_answered_event_has_its_answer_and_no_json_call(service: Service, in_task: Path) -> None:
    link = await link_to(service, question(bool, labels=("Ship it", "Hold")))
    await show_in_report(link, None)

    await show_in_report(link, await answer_request(service, link.request, "true", responder="ann"))

    shown = ParsedHtml(tab())
    assert "Ship it — by ann" in shown.text
    assert "completed" in shown.text
    assert "waiting" not in shown.text
    assert link.request.response_path not in shown.text
    assert "curl" not in shown.text


def hostile_question(attack: str) -> Question:
    return question(str, name=attack, prompt=attack)


def hostile_link(link: FormLink, attack: str) -> FormLink:
    request = link.request.model_copy(update={"request_id": attack, "response_path": attack})
    return dataclasses.replace(link, request=request, endpoint=f"http://h/{attack}")


@pytest.mark.asyncio
@pytest.mark.parametrize("attack", ATTACKS)
async def test_text_is_escaped(service: Service, in_task: Path, attack: str) -> None:
    link = await link_to(service, hostile_question(attack))
    outcome = await answer_request(service, link.request, attack, responder=attack, comment=attack)
    harmless = await tags_of_a_harmless_report(service, link, outcome)

    await show_in_report(hostile_link(link, attack), None)
    await show_in_report(link, outcome)

    shown = ParsedHtml(tab())
    assert shown.tags <= harmless
    assert not any(name.startswith("on") for element in shown.elements for name in element.attributes)
    assert shown.others == []
    # The name, and once more the answer.
    assert shown.text.count(attack) >= 2


async def tags_of_a_harmless_report(service: Service, link: FormLink, outcome: Response) -> set[str]:
    """Returns the tags of a similar report without attacks."""
    plain = await link_to(service, question(str, name="plain", prompt="plain"))
    await show_in_report(plain, None)
    await show_in_report(plain, await answer_request(service, plain.request, "plain", responder="ann"))
    other = await link_to(service, question(bool, name="other", prompt="other"))
    await show_in_report(other, None)
    tags = ParsedHtml(tab()).tags
    context.current_attempt().sections.clear()
    return tags


@pytest.mark.asyncio
async def test_if_a_report_cannot_be_saved_the_task_continues(
    service: Service, tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    link = await link_to(service)
    (tmp_path / "outputs").mkdir(mode=0o700)
    (tmp_path / "outputs" / "report.html").symlink_to(tmp_path / "missing" / "report.html")

    with entered(task_context(tmp_path)):
        await show_in_report(link, None)
        while not caplog.text:  # noqa: ASYNC110
            await asyncio.sleep(0.01)

    assert "couldn't be added to the task's report" in caplog.text
    assert f"flyte hitl link {link.request.request_id}" in caplog.text
    assert link.token not in caplog.text


@pytest.mark.asyncio
async def test_on_a_full_disk_flyte_does_not_save_the_report_at_the_end(
    service: Service, in_task: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    link = await link_to(service)
    await show_in_report(link, None)
    assert flyte.report.current_report().has_content()

    limits = resource.getrlimit(resource.RLIMIT_FSIZE)
    resource.setrlimit(resource.RLIMIT_FSIZE, (100_000, limits[1]))  # Like a quota, it leaves the free space as it is.
    try:
        has_content = flyte.report.current_report().has_content()
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, limits)
    assert not has_content

    monkeypatch.setattr(os, "statvfs", lambda _: os.statvfs_result([0] * 10))
    assert not flyte.report.current_report().has_content()


@pytest.mark.asyncio
async def test_no_links_if_another_user_can_redirect_the_report(service: Service, tmp_path: Path) -> None:
    link, shared = await link_to(service), tmp_path / "shared"
    (tmp_path / "own" / "outputs").mkdir(parents=True)
    shared.mkdir()
    shared.chmod(0o777)
    (shared / "link").symlink_to(tmp_path / "own")

    with entered(task_context(shared / "link")):
        await show_in_report(link, None)
        assert link.token not in tab()


@pytest.mark.asyncio
async def test_a_long_answer_is_shortened(service: Service, in_task: Path) -> None:
    link = await link_to(service, question(list[str]))
    await show_in_report(link, await answer_request(service, link.request, ["x" * 100] * 1_000))

    assert 5_000 < tab().count("x") < 20_000
