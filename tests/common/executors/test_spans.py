"""Each attempt is a span, and nothing waits for the collector."""

import os
import select
import subprocess
import sys
import threading
from collections.abc import Iterator
from contextlib import closing
from dataclasses import replace
from http.server import BaseHTTPRequestHandler, HTTPServer

import pytest
from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceRequest

from common.domain.status import Status
from common.executors.context import ExecutorContext
from common.executors.shell import ShellExecutor
from common.executors.spans import Spans
from common.executors.tracing import traced
from tests.common.executors.conftest import Attempt, task_of

TRACE, SPAN = "4bf92f3577b34da6a3ce929d0e0e4736", "00f067aa0ba902b7"


class Collector(HTTPServer):
    """Keeps the spans that it gets."""

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        self.got = ExportTraceServiceRequest()


class _Handler(BaseHTTPRequestHandler):
    server: Collector

    def do_POST(self) -> None:
        self.server.got.MergeFromString(self.rfile.read(int(self.headers["Content-Length"])))
        self.send_response(200)
        self.end_headers()

    def log_message(self, *_: object) -> None:
        """Print nothing."""


@pytest.fixture
def collector(monkeypatch: pytest.MonkeyPatch) -> Iterator[Collector]:
    # On a busy machine, the last spans take longer than an agent waits for them.
    monkeypatch.setattr("common.executors.spans.LAST_WITHIN", 30)
    with Collector() as server:
        monkeypatch.setenv("OTEL_EXPORTER_OTLP_ENDPOINT", f"http://127.0.0.1:{server.server_port}")
        thread = threading.Thread(target=server.serve_forever, args=[0.01])
        thread.start()
        yield server
        server.shutdown()
        thread.join()


def test_an_attempt_is_a_span_below_its_submission(collector: Collector, context: ExecutorContext) -> None:
    task = replace(task_of("echo $TRACEPARENT; exit 3"), traceparent=f"00-{TRACE}-{SPAN}-01")
    with closing(Spans("agent-1")) as spans:
        attempt = Attempt(spans.around(ShellExecutor(context)), task)
        assert attempt.result().status is Status.FAILED
    (span,) = collector.got.resource_spans[0].scope_spans[0].spans
    assert (span.trace_id.hex(), span.parent_span_id.hex(), span.name) == (TRACE, SPAN, "run SHELL")
    assert span.status.message == "EXIT_CODE"
    assert attempt.log.strip() == f"00-{TRACE}-{span.span_id.hex()}-01"


@pytest.mark.long
def test_nothing_waits_for_a_collector_that_never_answers(
    context: ExecutorContext, monkeypatch: pytest.MonkeyPatch
) -> None:
    with Collector() as silent:
        monkeypatch.setenv("OTEL_EXPORTER_OTLP_ENDPOINT", f"http://127.0.0.1:{silent.server_port}")
        # Each span is sent at once, and only two may wait.
        monkeypatch.setenv("OTEL_BSP_MAX_EXPORT_BATCH_SIZE", "1")
        monkeypatch.setenv("OTEL_BSP_MAX_QUEUE_SIZE", "2")
        monkeypatch.setenv("OTEL_EXPORTER_OTLP_TIMEOUT", "3600")
        spans = Spans("agent-1")
        executor = spans.around(ShellExecutor(context))
        assert {Attempt(executor, task_of("true")).result().status for _ in range(10)} == {Status.SUCCESS}
        assert select.select([silent], [], [], 30)[0]
        spans.close()
        # The tasks and `close` have returned, and the first span still waits for its answer.
        (last,) = [thread for thread in threading.enumerate() if thread.name == "last-spans"]

        # Without an answer, the thread would log a warning half a minute later, in another test.
        silent.timeout = 0.01
        while last.is_alive():
            silent.handle_request()


def test_without_a_collector_nothing_changes(context: ExecutorContext) -> None:
    executors = {"SHELL": ShellExecutor(context)}
    assert traced(executors, "agent-1", lambda spans: spans, environ={}) is executors


@pytest.mark.long
@pytest.mark.parametrize("endpoint", ["", "http://127.0.0.1:4318"])
def test_the_metrics_of_redis_py_work_only_where_opentelemetry_is_set_up(endpoint: str) -> None:
    environ = {name: value for name, value in os.environ.items() if not name.startswith("OTEL_")}
    environ |= {"OTEL_EXPORTER_OTLP_ENDPOINT": endpoint} if endpoint else {}
    program = "import dts_start.first; from redis.observability import metrics; print(metrics.OTEL_AVAILABLE)"
    ended = subprocess.run([sys.executable, "-c", program], env=environ, capture_output=True, text=True, check=True)
    assert ended.stdout.strip() == str(bool(endpoint))
