"""The links to open questions in the report of a running task."""

from __future__ import annotations

import asyncio
import logging
import os
import stat
from collections.abc import Callable
from contextlib import suppress
from contextvars import copy_context
from functools import cache, partial
from pathlib import Path
from typing import TYPE_CHECKING

import flyte
import flyte.report

from .._concurrency import background, has_flyte_loop, in_thread
from .._content.markdown import render_markdown
from .._events.links import FormLink
from .._forms.form import Form
from .._storage.records import Response
from .context import Attempt, current_attempt, is_in_task, is_remote

if TYPE_CHECKING:
    from jinja2 import Template

logger = logging.getLogger("flyteplugins.hitl")

REPORT_TAB = "Human input"

_SAVE_PAUSE = 1.0
"""Minimum time between two saves of the report, in seconds. Flyte always saves all of it."""

_LONGEST_PAUSE = 16.0
_MAX_FAILURES = 20
"""After about four minutes, the report isn't saved until there is something new."""

_NOT_PRIVATE = (
    "<p>Other users of this machine may be able to read this report, so it shows neither questions nor answers. "
    "The link is in the terminal.</p>"
)


async def show_in_report(link: FormLink, response: Response | None) -> None:
    """Adds an event to the running task's report, or updates it."""
    # In a process that a task has forked, Flyte can't write the report, and the parent writes its own.
    if not is_in_task() or not _can_save() or not has_flyte_loop():
        return
    attempt, request_id = current_attempt(), link.request.request_id
    attempt.sections.setdefault(request_id, "")
    # A long prompt takes a while to render.
    attempt.sections[request_id] = await in_thread(_section, link, response)
    is_private = _protect()

    def content() -> str:
        return _template("report.html").render(sections=list(attempt.sections.values())) if is_private else _NOT_PRIVATE

    tab = flyte.report.get_tab(REPORT_TAB)
    # Flyte doesn't save a report if the content list of every tab is empty.
    tab.replace("")
    tab.get_html = content  # type: ignore[method-assign]
    with suppress(RuntimeError):  # The interpreter is shutting down.
        background.submit(partial(_save, attempt, content, request_id), copy_context())


def notebook_card(link: FormLink, response: Response | None) -> str:
    return _template("report.html").render(sections=[_section(link, response, is_in_notebook=True)])


def _section(link: FormLink, response: Response | None, *, is_in_notebook: bool = False) -> str:
    question = link.request.question
    answer = None
    if response is not None and response.has_value(link.request):
        answer = Form(question.answer_schema).text(response.value)
    return _template("report-section.html").render(
        link=link,
        request=link.request,
        response=response,
        is_in_notebook=is_in_notebook,
        answer=answer,
        prompt=render_markdown(question.prompt),
        shown=[each.label for each in question.show],
    )


@cache
def _template(name: str) -> Template:
    # Imported here because only tasks need it.
    from jinja2 import Environment, PackageLoader, StrictUndefined

    environment = Environment(
        loader=PackageLoader("flyteplugins.hitl"),
        autoescape=True,
        undefined=StrictUndefined,
        trim_blocks=True,
        lstrip_blocks=True,
    )
    return environment.get_template(name)


@cache
def _can_save() -> bool:
    """Whether Flyte can save a report here.

    In IPython, Flyte returns an object to display instead of text. Saving that makes the task fail at its end.
    """
    return isinstance(flyte.report.Report("").get_final_report(), str)


def _protect() -> bool:
    """Makes the report of a local task private, and returns whether it is. Flyte writes it readable for every user."""
    context = flyte.ctx()
    if context.mode != "local" or "://" in context.output_path or os.name != "posix":
        return True
    folder = Path(context.output_path).resolve()
    try:
        if folder.stat().st_mode & 0o077:
            folder.chmod(0o700)
            # Another user may have opened the old file, and would see what is written to it from now on.
            (folder / "report.html").unlink(missing_ok=True)
        return not any(map(_is_replaceable, (folder, *folder.parents)))
    except OSError:
        return False


def _is_replaceable(folder: Path) -> bool:
    """Whether another user can replace it with their own folder."""
    status = folder.stat()
    is_open_to_all = bool(status.st_mode & stat.S_IWOTH) and not status.st_mode & stat.S_ISVTX
    return is_open_to_all or status.st_uid not in (0, os.geteuid())


async def _save(attempt: Attempt, content: Callable[[], str], request_id: str) -> None:
    """Saves the running task's report until it is up to date. A failure must not fail the task."""
    attempt.is_report_outdated = True
    if attempt.is_saving_report:
        return
    attempt.is_saving_report = True
    failures = 0
    while attempt.is_report_outdated and failures < _MAX_FAILURES:
        attempt.is_report_outdated = False
        try:
            # Creates the HTML in another thread first. It is cached, so little is left to do on Flyte's loop.
            await in_thread(content)
            await flyte.report.flush.aio()
            failures = 0
        except Exception as error:
            failures += 1
            attempt.is_report_outdated = is_remote()
            if failures == 1:
                logger.warning(
                    "The link to the form couldn't be added to the task's report: %s. To print it, run: flyte hitl "
                    "link %s",
                    *(error, request_id),
                )
        await asyncio.sleep(min(_SAVE_PAUSE * 2**failures, _LONGEST_PAUSE))
    attempt.is_saving_report = False
