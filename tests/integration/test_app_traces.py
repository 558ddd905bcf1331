"""Scripts that use OpenTelemetry or Sentry don't send people's links there."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

SCRIPT = """
from opentelemetry import trace
from opentelemetry.instrumentation.fastapi import FastAPIInstrumentor
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter

spans = InMemorySpanExporter()
trace.set_tracer_provider(TracerProvider())
trace.get_tracer_provider().add_span_processor(SimpleSpanProcessor(spans))
FastAPIInstrumentor().instrument()

import sentry_sdk
from sentry_sdk.transport import Transport

envelopes = []

class Kept(Transport):
    def capture_envelope(self, envelope):
        envelopes.append(envelope.serialize().decode(errors="replace"))

# Sentry would take ten seconds to import these libraries, which only other tests use.
import sys
for name in ("agents", "langchain", "langchain_core", "langgraph", "mcp", "openai", "pydantic_ai"):
    sys.modules[name] = None
sentry_sdk.init(dsn="https://key@sentry.invalid/1", transport=Kept, traces_sample_rate=1.0)

def sent_data():
    sentry_sdk.flush()
    return "".join(span.to_json() for span in spans.get_finished_spans()), "".join(envelopes)

import asyncio, socket
import httpx
from fastapi import FastAPI
import flyteplugins.hitl as hitl
from tests.support.records import change_question

scripts_own = FastAPI()

@scripts_own.get("/of-the-script")
async def fail():
    raise RuntimeError("of the script")

transport = httpx.ASGITransport(scripts_own, raise_app_exceptions=False)
statuses = [asyncio.run(httpx.AsyncClient(transport=transport).get("http://app/of-the-script")).status_code]

hitl.configure(store=sys.argv[1])
working, broken = hitl.new_event("working", data_type=bool), hitl.new_event("broken", data_type=str)
change_question(sys.argv[1], broken.request_id, answer_schema={"type": "string", "minLength": "x"})
secrets = []
for event in (working, broken):
    url = httpx.URL(event.form_url)
    secrets += [url.params["token"], event.response_path]
    # Sentry would record the request of an HTTP client in this process.
    with socket.create_connection((url.host, url.port)) as connection:
        connection.sendall(b"GET %s HTTP/1.0\\r\\nHost: %s\\r\\n\\r\\n" % (url.raw_path, url.netloc))
        statuses.append(int(connection.makefile("rb").read().split()[1]))

print(*statuses)
for sent in sent_data():
    print("/of-the-script" in sent, any(secret in sent for secret in secrets))
"""


def test_traces_and_error_reports_do_not_contain_links(tmp_path: Path) -> None:
    command = [sys.executable, "-c", SCRIPT, str(tmp_path)]

    done = subprocess.run(command, check=True, capture_output=True, text=True, timeout=240)

    assert done.stdout.splitlines()[-3:] == ["500 200 500", "True False", "True False"]
    assert "Traceback" in done.stderr, "the error of the app was not logged"
