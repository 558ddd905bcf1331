"""P2: a task that is killed and restarted finds the same question and link, and any answer given in the meantime."""

from __future__ import annotations

import asyncio
import random
import time
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any
from urllib.parse import urljoin

import flyte
import httpx
import pytest

import flyteplugins.hitl as hitl
from tests.promises.events import POLL_SECONDS, SCRIPTS, flyte_hitl, link_to, unique
from tests.promises.kills import KILLED, Killer
from tests.support.apps import RunningApp, running_app
from tests.support.pages import Page, answer_form, open_form
from tests.support.processes import LOOPBACK, free_port
from tests.support.scripts import Link, running_script

pytestmark = pytest.mark.slow

ASKS = SCRIPTS / "asks.py"

PAUSE_SECONDS = 0.02
MOST_ANSWERS = 2
MOST_KILLS = 200
"""If a program is killed more often, it never makes progress."""


@dataclass
class Person:
    """Opens a form and sends answers until one is accepted, through any number of crashes.

    Attributes:
        answers: What they answer: the next one each time that an answer is refused.
        link: The link that they were sent.
        address: The page that they look at.
        unsent: A filled form that may not have arrived. They send it again as it is.
        was_accepted: Whether a page said so.
    """

    answers: list[str]
    link: Link | None = None
    address: str = ""
    unsent: Mapping[str, str] | None = None
    was_accepted: bool = False

    def receives(self, link: Link) -> None:
        assert self.link in (None, link), "The person was sent two links."
        self.link, self.address = link, self.address or link.url

    def acts(self) -> None:
        """Takes the next step, if the app is available."""
        if self.link is None or self.was_accepted:
            return
        try:
            if self.unsent is None:
                self._read(httpx.get(self.address, timeout=60))
            else:
                self._send(self.link, self.unsent)
        except httpx.TransportError:
            pass

    def _read(self, reply: httpx.Response) -> None:
        page = Page(reply.text)
        assert reply.status_code == 200, page.text
        if "Answer accepted" in page.text:
            self.was_accepted = True
        elif page.action is not None:
            if page.fields["value"]:
                assert page.fields["value"] == self.answers.pop(0), "The refused answer is not in the form."
            self.unsent = page.fields | {"value": self.answers[0]}

    def _send(self, link: Link, fields: Mapping[str, str]) -> None:
        reply = httpx.post(f"{link.endpoint}/submit", data=dict(fields), timeout=60)
        assert reply.status_code == 303, reply.text
        self.address, self.unsent = urljoin(str(reply.url), reply.headers["location"]), None


@dataclass
class Observer:
    """Checks the store after each kill."""

    store: str
    question: dict[str, Any] = field(default_factory=dict)

    def check(self, person: Person) -> None:
        open_questions = flyte_hitl("list", "--json", store=self.store).data["requests"]
        assert len(open_questions) <= 1, "Somebody is asked twice."
        if person.link is None:
            return
        found = flyte_hitl("show", person.link.request_id, "--json", store=self.store)
        assert found.code == 0, "The question is lost."
        question = found.data
        outcome, status, checks = (question.pop(name) for name in ("outcome", "status", "checks"))
        self.question = self.question or question
        assert question == self.question, "The question or its deadline changed."
        assert len(checks) <= MOST_ANSWERS, "An answer was kept twice."
        if person.was_accepted:
            assert status == "completed", "The page said that the answer was accepted, and it was not."
        if outcome is not None:
            assert outcome["value"] == int(person.answers[0])


def test_a_workflow_killed_at_each_write_asks_once_and_gets_the_answer(killing: Killer, store_url: str) -> None:
    """The app runs in the workflow's process, and a person keeps trying to answer."""
    command = [str(ASKS), unique("run"), "--check"]
    person, observer = Person(["41", "12"]), Observer(store_url)
    for _ in range(MOST_KILLS):
        with killing.started(*command) as script:
            while script.is_running:
                for link in script.links:
                    person.receives(link)
                person.acts()
                time.sleep(PAUSE_SECONDS)
            status = script.wait()
        observer.check(person)
        if status != KILLED:
            break

    assert status == 0, script.all_output()
    assert script.lines[-1] == "answer 12"
    assert len(killing.places.all()) > 5


def test_an_app_killed_at_each_write_accepts_one_answer(
    killing: Killer, store_url: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The workflow keeps running, and the app is restarted each time."""
    port = free_port()
    monkeypatch.setenv("FLYTE_HITL_STORE", store_url)
    monkeypatch.setenv("FLYTE_HITL_ENDPOINT", f"http://{LOOPBACK}:{port}")
    monkeypatch.setenv("FLYTE_HITL_CHECK_ENDPOINT", "false")
    monkeypatch.setenv("FLYTE_HITL_PROGRESS", "false")
    monkeypatch.setenv("PYTHONMALLOC", "default")  # Otherwise, the app would restart itself each time.
    event = hitl.new_event("hours", data_type=int, poll_interval_seconds=POLL_SECONDS)
    person, observer = Person(["12"], link_to(event), event.form_url), Observer(store_url)
    for _ in range(MOST_KILLS):
        with killing.started("-m", "flyteplugins.hitl.app", "--port", str(port)) as app:
            while app.is_running and not person.was_accepted:
                person.acts()
                time.sleep(PAUSE_SECONDS)
        observer.check(person)
        if person.was_accepted:
            break

    assert event.wait() == 12
    assert killing.places.all()


def test_a_restarted_task_has_the_same_link_and_an_open_form_still_works(tmp_path: Path) -> None:
    run = unique("run")
    with running_script(ASKS, run, home=tmp_path) as script:
        form = open_form(script.link())

    with running_script(ASKS, run, home=tmp_path) as again:
        assert again.link() == form.link
        assert "Answer accepted" in form.send("8").text
        again.wait_for_success()
        assert again.lines[-1] == "answer 8"


def test_a_restarted_task_gets_an_answer_from_while_it_was_down(tmp_path: Path) -> None:
    run = unique("run")
    with running_script(ASKS, run, home=tmp_path) as script:
        link = script.link()
    with running_app(str(tmp_path / ".flyte" / "hitl"), tmp_path) as app:
        answer_form(link.at(app.url), "9")

    with running_script(ASKS, run, home=tmp_path) as again:
        again.wait_for_success()
        assert again.lines[-1] == "answer 9"
        assert set(again.links) <= {link}


def test_a_retried_task_finds_its_questions_in_any_order(folder_site: RunningApp) -> None:
    attempts = list[dict[str, str]]()
    env = flyte.TaskEnvironment(name="retried")

    @env.task(retries=1)
    async def main() -> None:
        prompts = [f"Number {number}" for number in range(20)]
        random.Random(len(attempts)).shuffle(prompts)
        events = await asyncio.gather(*(hitl.new_event.aio("label", data_type=str, prompt=each) for each in prompts))
        attempts.append({event.prompt: event.form_url for event in events})
        if len(attempts) == 1:
            raise RuntimeError("The first attempt fails.")

    flyte.run(main)
    assert attempts == [attempts[0]] * 2


def test_a_restarted_review_has_all_earlier_decisions(tmp_path: Path) -> None:
    command = (SCRIPTS / "reviewing.py", unique("run"))
    with running_script(*command, home=tmp_path) as script:
        link = script.link()
        decide(link, range(2), "good")

    with running_script(*command, home=tmp_path) as again:
        assert again.link() == link
        assert progress(link)["decided"] == {"0": "good", "1": "good"}
        decide(link, range(2, 4), "bad")
        form = {"request_id": link.request_id, "token": link.token, "seen": str(progress(link)["seen"])}
        reply = httpx.post(f"{link.endpoint}/review/submit", data=form, timeout=60, follow_redirects=True)
        assert "Answer accepted" in reply.text
        again.wait_for_success()
        assert again.lines[-1] == "labels good good bad bad"


def decide(link: Link, numbers: range, label: str) -> None:
    body = {"request_id": link.request_id, "token": link.token, "decisions": [{"items": [*numbers], "value": label}]}
    httpx.post(f"{link.endpoint}/review/progress", json=body, timeout=60).raise_for_status()


def progress(link: Link) -> dict[str, Any]:
    url = f"{link.endpoint}/review/{link.request_id}/progress"
    found = httpx.get(url, params={"token": link.token}, timeout=60).raise_for_status().json()
    assert isinstance(found, dict)
    return found


def test_a_restarted_script_that_shows_the_same_things_asks_once(tmp_path: Path) -> None:
    with running_script(SCRIPTS / "shown.py", home=tmp_path) as script:
        link = script.link(2)

    with running_script(SCRIPTS / "shown.py", home=tmp_path) as again:
        assert again.link(2) == link
        answer_form(link, "true")
        again.wait_for_success()
        assert again.lines[-1] == "answer True"
