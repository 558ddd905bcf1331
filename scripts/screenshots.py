"""Takes the screenshots of the README and the tutorial. Run it with `make screenshots`."""

from __future__ import annotations

import runpy
import sys
import tempfile
from pathlib import Path
from typing import Literal

from flyte.models import ActionID

REPOSITORY = Path(__file__).resolve().parents[1]
sys.path.insert(0, str(REPOSITORY))

from playwright.sync_api import Browser  # noqa: E402

from flyteplugins.hitl import testing  # noqa: E402
from tests.support.browser import running_browser  # noqa: E402
from tests.support.scripts import Link  # noqa: E402
from tests.support.sites import LocalApp, local_app  # noqa: E402

IMAGES = REPOSITORY / "docs" / "images"

PROMPT = """The nightly check of `orders.parquet` found **3 anomalies** with 87% confidence.

| check | rows | share |
|:--|--:|--:|
| duplicate order numbers | 1,204 | 0.84% |
| prices below zero | 37 | 0.03% |
| dates in the future | 2 | 0.00% |

Approve the data for downstream processing?"""

FIRST = REPOSITORY / "examples" / "first_question.py"

WIDTH, MIN_HEIGHT = 760, 400

LARGEST_BYTES = 200_000
SCHEMES: tuple[Literal["light", "dark"], ...] = ("light", "dark")


def main() -> int:
    IMAGES.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory() as folder, local_app(folder) as app, running_browser() as browser:
        links = {"form": ask(app), FIRST.stem: ask_first(app)}
        links["inbox"] = ask_several(app)
        return max(take(browser, link, name, scheme) for name, link in links.items() for scheme in SCHEMES)


def ask(app: LocalApp) -> Link:
    action = ActionID(project="flytesnacks", domain="development", run_name="r8f3k2", name="a0")
    return app.link(app.ask(name="review_decision", prompt=PROMPT, action=action))


def ask_first(app: LocalApp) -> Link:
    """Asks the question from the tutorial's first example."""
    with testing.answers(lambda question: True) as seen:
        runpy.run_path(str(FIRST))
    action = ActionID(run_name="script-d54e13db", name="script")
    return app.link(app.ask(name=seen[0].name, prompt=seen[0].prompt, action=action))


def ask_several(app: LocalApp) -> Link:
    """Asks several questions in a run, and returns the link to its inbox."""
    action = ActionID(project="flytesnacks", domain="development", run_name="r7x2m9", name="a0")
    for minutes, name, prompt in (
        (25, "deploy_model", "Deploy the new fraud model? It finds **93%** of all cases, 2% more than the old one."),
        (240, "training_budget", "How many GPU hours can the nightly training use?"),
        (1500, "invoice_total", "What is the total of this invoice? The model read `1,204.50` and isn't sure."),
    ):
        question = app.ask(name=name, prompt=prompt, action=action, timeout_seconds=60 * minutes)
    return Link(f"{app.endpoint}/?inbox={app.inbox_key(question)}")


def take(browser: Browser, link: Link, name: str, scheme: Literal["light", "dark"]) -> int:
    """Takes a screenshot. Returns 1 if the file is too large."""
    viewport = {"width": WIDTH, "height": MIN_HEIGHT}
    context = browser.new_context(
        color_scheme=scheme,
        viewport=viewport,  # type: ignore[arg-type]
        device_scale_factor=2,
        locale="en-GB",
        timezone_id="UTC",
    )
    page = context.new_page()
    page.goto(link.url)
    path = IMAGES / f"{name}-{scheme}.png"
    page.screenshot(path=path, full_page=True)
    context.close()
    size = path.stat().st_size
    print(f"{path.relative_to(REPOSITORY)}: {size:,} bytes")
    return int(size > LARGEST_BYTES)


if __name__ == "__main__":
    sys.exit(main())
