"""Turns each attempt into a span, if that is installed and wanted.

https://opentelemetry.io/docs/specs/otel/configuration/sdk-environment-variables/
"""

import logging
import os
from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING

from common.contracts import Executor

if TYPE_CHECKING:
    from common.executors.spans import Spans

log = logging.getLogger("dts.spans")

ENDPOINTS = ("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", "OTEL_EXPORTER_OTLP_ENDPOINT")
"""The standard variables for the address of a collector. Without one of them, nothing is sent."""
_PROTOCOLS = ("OTEL_EXPORTER_OTLP_TRACES_PROTOCOL", "OTEL_EXPORTER_OTLP_PROTOCOL")


def traced(
    executors: Mapping[str, Executor],
    agent: str,
    opened: Callable[[Spans], Spans],
    environ: Mapping[str, str] = os.environ,
) -> Mapping[str, Executor]:
    """Return executors that make spans. If spans are off or can't be sent, return the same ones; this never raises.

    `opened` is called with what has to be closed when the agent has stopped.
    """
    if not (_is_wanted(environ) and _is_over_http(environ)):
        return executors
    try:
        from common.executors.spans import Spans

        spans = Spans(agent)
    except ImportError as error:
        log.warning("no spans are sent: %s; install what is missing: pip install 'dts-scheduler[otel]'", error)
        return executors
    except Exception as error:  # noqa: BLE001 - the library checks its variables in many places, also at its import
        log.warning("no spans are sent: OpenTelemetry does not start; check the OTEL_* variables: %r", error)
        return executors
    spans = opened(spans)
    return {type_: spans.around(executor) for type_, executor in executors.items()}


def _is_wanted(environ: Mapping[str, str]) -> bool:
    """Return whether the variables ask for spans in OTLP, and name a collector."""
    exporters = {name.strip() for name in _value(environ, "OTEL_TRACES_EXPORTER").split(",")} - {""}
    if _value(environ, "OTEL_SDK_DISABLED") == "true" or "none" in exporters:
        return False
    if exporters and "otlp" not in exporters:
        log.warning("no spans are sent: dts has only one exporter; set OTEL_TRACES_EXPORTER=otlp")
        return False
    has_collector = any(_value(environ, name) for name in ENDPOINTS)
    if exporters and not has_collector:
        log.warning("no spans are sent: name a collector, like OTEL_EXPORTER_OTLP_ENDPOINT=http://127.0.0.1:4318")
    return has_collector


def _is_over_http(environ: Mapping[str, str]) -> bool:
    name = next((name for name in _PROTOCOLS if _value(environ, name)), "")
    if _value(environ, name) == "grpc":
        log.warning(
            "no spans are sent: %s is grpc, but dts sends them only over HTTP; set %s=http/protobuf, "
            "and use the collector's HTTP port, usually 4318",
            name,
            name,
        )
        return False
    if name and _value(environ, name) != "http/protobuf":
        log.warning("%s is ignored: dts sends spans as http/protobuf", name)
    return True


def _value(environ: Mapping[str, str], name: str) -> str:
    return environ.get(name, "").strip().lower()
