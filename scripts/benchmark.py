"""Measures what people feel, next to the earlier plugin, for `docs/reference/speed.md`. Run it with `make bench`.

The file also runs as a worker, with the Python of either plugin. So at the top it only imports the standard library.
"""
# ruff: noqa: SLF001 (the earlier plugin has no public way to run without a cluster)

from __future__ import annotations

import asyncio
import json
import os
import platform
import re
import subprocess
import sys
import tempfile
import threading
import time
from collections import defaultdict
from collections.abc import Iterator
from contextlib import contextmanager
from importlib import import_module
from importlib.metadata import version
from pathlib import Path
from statistics import median, quantiles
from types import SimpleNamespace
from typing import Any

REPOSITORY = Path(__file__).resolve().parents[1]
sys.path.append(str(REPOSITORY))

PAGE = REPOSITORY / "docs" / "reference" / "speed.md"
PYTHONS = {"now": Path(sys.executable), "earlier": REPOSITORY / ".cache" / "earlier" / "bin" / "python"}
POLL_SECONDS = 5  # The default of both plugins.

ROWS = {  # What is measured, the goal, and how to write both.
    "import": ("`import flyteplugins.hitl`, on top of `flyte` and `flyte.app`", 0.1, "{:.0%}"),
    "link": ("from starting a script to the first link, on top of Flyte's own start", 0.5, "{:.2f} s"),
    "wake": ("from the click to the workflow continuing, in one process", 0.02, "{:.3f} s"),
    "apart": ("the same with the app in another process, 95th percentile", 0.5, "{:.2f} s"),
    "paint": ("a form in the browser: first paint", 0.2, "{:.2f} s"),
    "size": ("a form in the browser: total size", 60, "{:.0f} kB"),
    "inbox": ("the inbox with 1,000 open questions: first paint", 0.3, "{:.2f} s"),
    "cpu": ("waiting for 1,000 questions: share of a core", 0.05, "{:.1%}"),
}
CANNOT = {"link": "needs a cluster", "inbox": "has no inbox"}  # What the earlier plugin can't do.

IMPORT = """
import time, flyte, flyte.app
flyte_seconds = time.process_time()
import flyteplugins.hitl
print("result", time.process_time() / flyte_seconds - 1)
"""
FIRST_LINK = """
import time, flyte, flyte.app
print("result", time.time(), flush=True)
import flyteplugins.hitl as hitl
hitl.approve("Ship version 1.4?")
"""
PAINT_AND_SIZE = """() => [
    performance.getEntriesByName("first-contentful-paint")[0].startTime / 1000,
    [...performance.getEntriesByType("navigation"), ...performance.getEntriesByType("resource")]
        .reduce((sum, entry) => sum + entry.transferSize, 0) / 1000,
]"""


# The worker, which runs with either plugin.


async def ask(count: int) -> list[Any]:
    import flyteplugins.hitl as hitl

    first = await hitl.new_event.aio("approve", bool, prompt="Ship version 1.4?")  # Starts the app.
    more = (hitl.new_event.aio(f"approve-{number}", bool, prompt="Ship it?") for number in range(1, count))
    return [first, *await asyncio.gather(*more)]


async def wake(count: int) -> None:
    """Answers questions at different moments. Reports how long it took until each wait returned."""
    import httpx

    async def woken(event: Any) -> float:
        assert await event.wait.aio() is True
        return time.perf_counter()

    async def seconds(event: Any, delay: float) -> float:
        waiting = asyncio.create_task(woken(event))
        await asyncio.sleep(delay)
        (await client.get(event.form_url)).raise_for_status()
        await asyncio.sleep(1)
        path = event.response_path if hasattr(event, "response_path") else event._response_path
        answer = {"request_id": event.request_id, "response_path": path, "value": "true", "data_type": "bool"}
        clicked = time.perf_counter()
        (await client.post(event.api_url, json=answer)).raise_for_status()
        return await waiting - clicked

    async with httpx.AsyncClient(timeout=60) as client:
        events = await ask(count)
        delays = (1 + POLL_SECONDS * number / count for number in range(count))
        report(await asyncio.gather(*map(seconds, events, delays)))


async def hold(count: int) -> None:
    """Waits for questions that nobody answers. Reports the first link, then the share of a core that waiting takes."""
    events = await ask(count)
    waiting = asyncio.gather(*(event.wait.aio() for event in events))
    report(events[0].form_url)
    await asyncio.sleep(POLL_SECONDS + 1)
    cpu, clock = time.process_time(), time.perf_counter()
    await asyncio.sleep(2 * POLL_SECONDS)
    report((time.process_time() - cpu) / (time.perf_counter() - clock))
    await waiting


def report(result: object) -> None:
    print("result", json.dumps(result), flush=True)


def serve_earlier(port: int) -> None:
    """Starts the app of the earlier plugin, which otherwise needs a cluster, and creates the folders it expects."""
    import uvicorn

    app: Any = import_module("flyteplugins.hitl._app").app
    module: Any = import_module("flyteplugins.hitl._event")
    request_path = module._get_request_path

    def path_in_folder(request_id: str) -> str:
        path = Path(request_path(request_id))
        path.parent.mkdir(parents=True, exist_ok=True)
        return str(path)

    async def handle(_: type) -> SimpleNamespace:
        return SimpleNamespace(endpoint=os.environ.get("FLYTE_HITL_ENDPOINT", f"http://127.0.0.1:{port}"))

    module._get_request_path = path_in_folder
    module.Event._serve_app = classmethod(handle)
    server = uvicorn.Server(uvicorn.Config(app, port=port, log_level="warning", lifespan="off"))
    threading.Thread(target=server.run, daemon=True).start()
    while not server.started:
        time.sleep(0.01)


def work(name: str, count: int, earlier_port: int) -> None:
    if earlier_port:
        serve_earlier(earlier_port)
    if name == "serve":
        threading.Event().wait()
    asyncio.run({"wake": wake, "hold": hold}[name](count))


# The benchmark, which runs with this plugin.


class Side:
    """One of the two plugins, with a store of its own."""

    def __init__(self, name: str, home: Path) -> None:
        self.is_earlier = name == "earlier"
        self.python, self.home = str(PYTHONS[name]), home
        self.samples: dict[str, list[float]] = defaultdict(list)
        home.mkdir(parents=True)
        inherited = {name: value for name, value in os.environ.items() if not name.startswith("FLYTE")}
        self.environment = {**inherited, "HOME": str(home), "RAW_DATA_PATH": str(home)}

    @contextmanager
    def running(self, *arguments: str, **environment: str) -> Iterator[Iterator[str]]:
        """Runs Python until the block ends. Yields the lines that it prints."""
        from tests.support.processes import killed_with_parent

        process = subprocess.Popen(
            [*killed_with_parent(), self.python, *arguments],
            env={**self.environment, **environment},
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            text=True,
        )
        assert process.stdout is not None
        try:
            yield iter(process.stdout)
        finally:
            process.kill()
            process.communicate()

    def worker(self, name: str, count: int) -> tuple[str, ...]:
        from tests.support.processes import free_port

        return (__file__, name, str(count), str(free_port() if self.is_earlier else 0))

    def measure(self, browser: Any) -> None:
        """Takes all measurements that need few questions."""
        from tests.support.processes import accepts_connections, free_port

        for _ in range(3):
            with self.running("-c", IMPORT) as output:
                self.samples["import"].append(result(output))
        if not self.is_earlier:
            with self.running("-c", FIRST_LINK) as output:
                start = result(output)
                next(line for line in output if line.startswith("http"))
                self.samples["link"].append(time.time() - start)
        with self.running(*self.worker("wake", 10)) as output:
            self.samples["wake"] += result(output)
        port = str(free_port())
        app = (__file__, "serve", "0", port) if self.is_earlier else ("-m", "flyteplugins.hitl.app", "--port", port)
        with self.running(*app):
            while not accepts_connections(int(port)):
                time.sleep(0.05)
            address = f"http://127.0.0.1:{port}"
            with self.running(*self.worker("wake", 10), FLYTE_HITL_ENDPOINT=address) as output:
                self.samples["apart"] += result(output)
        with self.running(*self.worker("hold", 1)) as output:
            link = result(output)
            for _ in range(3):
                paint, size = paint_and_size(browser, link)
                self.samples["paint"].append(paint)
                self.samples["size"].append(size)

    def measure_many(self, browser: Any) -> None:
        """Takes the measurements with 1,000 open questions."""
        with self.running(*self.worker("hold", 1000)) as output:
            result(output)
            self.samples["cpu"].append(result(output))
            if not self.is_earlier:
                with self.running("-m", "flyteplugins.hitl.cli", "inbox") as printed:
                    link = next(printed).strip()
                self.samples["inbox"] += [paint_and_size(browser, link)[0] for _ in range(5)]


def paint_and_size(browser: Any, link: str) -> Any:
    with browser.new_context() as context, context.new_page() as page:
        page.goto(link)
        page.wait_for_timeout(400)
        return page.evaluate(PAINT_AND_SIZE)


def result(output: Iterator[str]) -> Any:
    return json.loads(next(line for line in output if line.startswith("result ")).removeprefix("result "))


def table_row(key: str, sides: dict[str, Side]) -> str:
    what, goal, form = ROWS[key]
    cells = {"earlier": f"- ({CANNOT.get(key, 'could not be installed')})"}
    for name, side in sides.items():
        if values := side.samples[key]:
            value = quantiles(values, n=20, method="inclusive")[-1] if key == "apart" else median(values)
            is_missed = name == "now" and value > goal
            cells[name] = f"**{form.format(value)}, missed**" if is_missed else form.format(value)
    return f"| {what} | {form.format(goal)} | {cells['now']} | {cells['earlier']} |\n"


def main(rounds: int = 3) -> None:
    from tests.support.browser import running_browser

    machine = (
        f"{os.cpu_count()} cores, {platform.system()}, Python {platform.python_version()}, Flyte {version('flyte')}"
    )
    machine += f", load {os.getloadavg()[0]:.1f} at the start; rounds: {rounds}"
    with tempfile.TemporaryDirectory() as folder, running_browser() as browser:
        sides = {name: Side(name, Path(folder, name)) for name, python in PYTHONS.items() if python.exists()}
        for number in range(rounds):
            print(f"Round {number + 1} of {rounds}", flush=True)
            for side in sides.values():
                side.measure(browser)
        for side in sides.values():
            side.measure_many(browser)
    table = "| what | goal | now | earlier plugin |\n|---|---|---|---|\n" + "".join(
        table_row(key, sides) for key in ROWS
    )
    print(table)
    measured = f"<!-- measured -->\n\n{table}\nMeasured on: {machine}.\n\n<!-- end -->"
    PAGE.write_text(re.sub("<!-- measured -->.*<!-- end -->", lambda _: measured, PAGE.read_text(), flags=re.DOTALL))


if __name__ == "__main__":
    if len(sys.argv) == 4:
        work(sys.argv[1], int(sys.argv[2]), int(sys.argv[3]))
    else:
        main(*map(int, sys.argv[1:]))
