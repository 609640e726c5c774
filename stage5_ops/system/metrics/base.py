"""The metrics that all roles have in common.

Names and units follow the conventions of Prometheus: https://prometheus.io/docs/practices/naming/
Counters and histograms export zeros for their label values from the start, because `rate` ignores a first value.
"""

import logging

from prometheus_client import CollectorRegistry, Counter, GCCollector, Info, ProcessCollector, disable_created_metrics

from common.process.release import release
from common.process.service import Service, next_tick

SECONDS = (0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30, 60, 300, 1800, 7200)
"""The buckets of histograms for durations."""


def create_registry(role: str, member: str) -> CollectorRegistry:
    """Return the registry for one boot, with metrics of the process: processor time, memory, open files, start time."""
    # Without this, half of all lines would be the creation times of counters, which are not needed.
    disable_created_metrics()  # type: ignore[no-untyped-call]
    own = CollectorRegistry()
    ProcessCollector(registry=own)
    GCCollector(registry=own)
    Info("dts", "Role, id and version of this process.", registry=own).info(
        {"role": role, "member": member, "version": release()}
    )
    return own


class LogMetrics(Service):
    """Counts the warnings and errors in the log, so that alerts can refer to the log."""

    name = "log-figures"

    def __init__(self, own: CollectorRegistry) -> None:
        counter = Counter("dts_log_messages", "Warnings and errors in the log.", ["level"], registry=own)
        self._handler: logging.Handler | None = _CountingHandler(counter)

    def step(self) -> float:
        if self._handler and self._handler not in logging.getLogger().handlers:
            logging.getLogger().addHandler(self._handler)
        return next_tick(8.0)

    def close(self) -> None:
        if self._handler:
            logging.getLogger().removeHandler(self._handler)


class _CountingHandler(logging.Handler):
    def __init__(self, counter: Counter) -> None:
        super().__init__(logging.WARNING)
        self._levels = {level: counter.labels(level) for level in ("warning", "error")}

    def emit(self, record: logging.LogRecord) -> None:
        self._levels["warning" if record.levelno < logging.ERROR else "error"].inc()
