"""Spans of OpenTelemetry, one for each attempt. Needs the extra `otel`; common.executors.tracing chooses it.

Nothing waits for the collector. Spans are sent in batches in the background, and dropped if too many wait.
"""

import logging
import os
import threading
from collections.abc import Sequence
from contextlib import ExitStack, suppress
from dataclasses import dataclass, replace

from opentelemetry.exporter.otlp.proto.http.trace_exporter import OTLPSpanExporter
from opentelemetry.sdk.resources import Resource
from opentelemetry.sdk.trace import ReadableSpan, TracerProvider
from opentelemetry.sdk.trace.export import BatchSpanProcessor, SpanExporter, SpanExportResult
from opentelemetry.trace import SpanKind, StatusCode, get_current_span
from opentelemetry.trace.propagation.tracecontext import TraceContextTextMapPropagator
from opentelemetry.util.types import Attributes

from common.contracts import Cancellation, Executor, Output
from common.domain.result import Result
from common.domain.status import Status
from common.domain.task import Task

log = logging.getLogger("dts.spans")

LAST_WITHIN = 0.5
"""How many seconds an agent that has stopped gives the collector for the last spans."""
_BATCH = 512
"""The library's default for the number of spans in one request."""


class Spans:
    """Makes spans and sends them. OTEL_* variables set the collector, as for other programs. Thread-safe."""

    def __init__(self, agent: str) -> None:
        # The library repeats its warnings with every batch.
        logging.getLogger("opentelemetry").setLevel(logging.CRITICAL)
        # Without `shutdown_on_exit=False`, a process would wait for the collector when it exits.
        self._provider = TracerProvider(resource=_resource(agent), shutdown_on_exit=False)
        self._provider.add_span_processor(BatchSpanProcessor(_Sender(), max_export_batch_size=_batch_size()))
        self.tracer = self._provider.get_tracer("dts")

    def around(self, executor: Executor) -> Executor:
        """Return an executor that runs each task in a span."""
        return _Traced(executor, self)

    def close(self) -> None:
        """Send the last spans, but wait for the collector only for a moment."""
        last = threading.Thread(target=self._provider.shutdown, name="last-spans", daemon=True)
        last.start()
        last.join(LAST_WITHIN)


@dataclass(frozen=True, slots=True)
class _Traced:
    executor: Executor
    spans: Spans

    def run(self, task: Task, cancelled: Cancellation, output: Output) -> Result:
        """Run the task in a span below the one that submitted it. No error of tracing changes the result."""
        span = ExitStack()
        try:
            task = self._begin(task, span)
        except Exception:
            log.exception("task %s runs without a span", task.task_id)
        result = None
        try:
            result = self.executor.run(task, cancelled, output)
            return result
        finally:
            with suppress(Exception), span:
                if getattr(result, "status", None) is not Status.SUCCESS:
                    # The reason only: the error's text may contain data of the task.
                    get_current_span().set_status(StatusCode.ERROR, str(getattr(result, "reason", None) or ""))

    def _begin(self, task: Task, span: ExitStack) -> Task:
        """Begin a span that ends when `span` is closed. Returns the task with this span as its TRACEPARENT."""
        contexts = TraceContextTextMapPropagator()
        carrier = {"traceparent": task.traceparent, "tracestate": task.tracestate}
        about: Attributes = {
            "dts.task.id": task.task_id,
            "dts.task.attempt": task.attempt,
            "dts.task.type": task.spec.type,
        }
        name, submitted = f"run {task.spec.type}", contexts.extract(carrier)
        span.enter_context(self.spans.tracer.start_as_current_span(name, submitted, SpanKind.CONSUMER, about))
        # A tracer that is switched off changes nothing.
        contexts.inject(carrier)
        return replace(task, traceparent=carrier["traceparent"], tracestate=carrier["tracestate"])


class _Sender(SpanExporter):
    """Sends spans to the collector, and logs once when that stops working, and once when it works again."""

    def __init__(self) -> None:
        self._collector, self._away = OTLPSpanExporter(), False

    def export(self, spans: Sequence[ReadableSpan]) -> SpanExportResult:
        result = SpanExportResult.FAILURE
        # It raises for an invalid address or header. The error's text may contain a secret.
        with suppress(Exception):
            result = self._collector.export(spans)
        away = result is not SpanExportResult.SUCCESS
        if away and not self._away:
            log.warning("the collector does not accept spans; they are dropped until it does")
        elif self._away and not away:
            log.info("the collector accepts spans again")
        self._away = away
        return result

    def shutdown(self) -> None:
        self._collector.shutdown()  # type: ignore[no-untyped-call]


def _batch_size() -> int:
    """Return how many spans to send at once. The library refuses more than its queue holds, also its own default."""
    queue, batch = (os.environ.get(f"OTEL_BSP_MAX_{name}_SIZE", "").strip() for name in ("QUEUE", "EXPORT_BATCH"))
    return min(int(batch) if batch.isdecimal() else _BATCH, int(queue) if queue.isdecimal() else 4 * _BATCH)


def _resource(agent: str) -> Resource:
    named = os.environ.get("OTEL_SERVICE_NAME") or "service.name=" in os.environ.get("OTEL_RESOURCE_ATTRIBUTES", "")
    return Resource.create({"service.instance.id": agent, **({} if named else {"service.name": "dts-agent"})})
