"""`serve`: runs the web app. `python -m flyteplugins.hitl.app` does the same, and apps on a cluster use it."""

from __future__ import annotations

import json
import logging
import sys
from contextlib import closing

import rich_click as click

from .._core.concurrency import run_sync
from .._core.memory import restart_with_malloc
from .._core.settings import Settings
from .._events.service import Service
from .._flyte.context import open_store
from .._workflow.terminal import print_message
from ..errors import HitlError
from .session import Output, common_options, examples, find_store


@click.command(epilog=examples("flyte hitl serve --store s3://my-bucket/hitl --host 0.0.0.0"))
@click.option("--host", default="127.0.0.1", show_default=True, help="Address to listen on.")
@click.option(
    "--port",
    type=click.IntRange(0, 65535),
    default=8080,
    show_default=True,
    help="Port to listen on. 0 picks a free port.",
)
@click.option("--no-default-store", is_flag=True, help="Don't use `~/.flyte/hitl` if no store is set.")
@common_options
def serve(host: str, port: int, no_default_store: bool, store: str | None, as_json: bool) -> None:
    """Run the web app that shows the forms."""
    if "serve" in sys.argv and sys.stdout is sys.__stdout__:  # Don't restart a program that calls this, such as a test.
        restart_with_malloc()
    from ..app import ports, server

    output = Output(as_json=as_json, store=store)
    logging.basicConfig(level=logging.INFO, format="%(asctime)s %(levelname)s %(name)s: %(message)s", force=True)
    try:
        settings = Settings.from_environment()
        url, source = find_store(store, settings)
        service = None if no_default_store and source == "default" else Service(open_store(url, settings))
        is_local = host in (ports.LOOPBACK, "localhost")
        taken = ports.take_port(port) if is_local else ports.take_address(host, port)
        actual_port = taken.number
        if port not in (0, actual_port):
            if not ports.is_own_port(port):
                taken.close()
                raise HitlError(
                    f"Port {port} may belong to another user, who could read your links. If you just stopped a program "
                    "on it, close its browser tabs and clients, and wait a minute. Otherwise, use another --port."
                )
            server.logger.warning("Port %d is in use, so the app listens on port %d.", port, actual_port)

        def print_address() -> None:
            address = f"http://{f'[{host}]' if ':' in host else host}:{actual_port}"
            content = {"endpoint": address, "store": None if service is None else service.store.url}
            run_sync(print_message(json.dumps(content) if as_json else address))

        with closing(taken):
            server.serve(service, settings, taken.listener, on_listening=print_address, is_local=is_local)
    except HitlError as error:
        output.fail(error)
    except OSError as error:
        output.fail(HitlError(f"Cannot listen on {host}:{port}: {error}. Use another --host or --port."))
