"""Scripts that validate answers, and crash or restart."""

from __future__ import annotations

import sys
import time
from pathlib import Path

import httpx
import pytest

from tests.support.pages import get_status, open_form
from tests.support.processes import peak_memory
from tests.support.scripts import SCRIPTS, Link, running_script

pytestmark = pytest.mark.slow


def check_of(link: Link) -> str:
    check = get_status(link)["check"]
    return "" if check is None else str(check["state"])


def becomes(link: Link, expected: str) -> bool:
    for _ in range(1000):
        if check_of(link) == expected:
            return True
        time.sleep(0.02)
    return False


def test_a_retried_task_validates_the_same_answer(tmp_path: Path) -> None:
    with running_script(SCRIPTS / "validated_task.py", home=tmp_path) as script:
        link = script.link(1)
        assert open_form(link).send("41", follow=False).status_code == 303
        assert script.link(2) == link
        assert becomes(link, "rejected")
        page = open_form(link).send("12", follow=False)
        assert page.headers["location"].endswith("&submission=1")
        script.wait_for_success()

    assert script.lines[-1] == "answer 12 asked about [41, 41, 12]"


def test_a_restarted_script_validates_a_saved_answer(tmp_path: Path) -> None:
    script_file, home = SCRIPTS / "validated.py", tmp_path / "home"
    variables = {"ASKED_LOG": str(tmp_path / "asked.txt")}
    with running_script(script_file, home=home, environment=variables | {"HOLD": "1"}) as script:
        link = script.link()
        kept = open_form(link).send("12")
        assert "Your answer is" in kept.text
        assert "Answer accepted" not in kept.text
        script.wait_for(lambda: (tmp_path / "asked.txt").exists(), "check")
        script.kill()
    with pytest.raises(httpx.TransportError):
        get_status(link)

    with running_script(script_file, home=home, environment=variables) as script:
        assert script.link() == link
        script.wait_for_success()
    assert script.lines[-1] == "answer 12"


@pytest.mark.skipif(sys.platform != "linux", reason="Reads /proc.")
def test_rejected_answers_do_not_pile_up_in_memory(tmp_path: Path) -> None:
    """Otherwise, anyone with the link could make the task run out of memory."""
    with running_script(SCRIPTS / "rejects_lists.py", home=tmp_path) as script:
        link = script.link()
        call = {"request_id": link.request_id, "token": link.token, "value": ["😀" + "a" * 80_000] * 50}
        for _ in range(8):
            assert httpx.post(f"{link.endpoint}/submit/json", json=call, timeout=60).status_code == 202
            assert becomes(link, "rejected")

        assert peak_memory(script.pid) < 310 * 1024 * 1024


def test_validators_of_pydantic_models(tmp_path: Path) -> None:
    with running_script(SCRIPTS / "own_rules.py", home=tmp_path) as script:
        link = script.link()
        for hours, outcome in (("41", "rejected"), ("12", "")):
            fields = open_form(link).fields | {"value.hours": hours}
            sent = httpx.post(f"{link.endpoint}/submit", data=fields, timeout=20)
            assert sent.status_code == 303
            if outcome:
                assert becomes(link, outcome)
                page = httpx.get(link.url + "&submission=0", timeout=20).text
                assert "41 is odd" in page
                assert 'value="41"' in page
        script.wait_for_success()

    assert script.lines[-1] == "answer hours=12"
