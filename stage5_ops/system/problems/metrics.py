"""The metrics of problems."""

from collections import Counter

from prometheus_client import CollectorRegistry, Gauge

from common.store.tasks import TaskStore
from stage5_ops.base.problems import ProblemKind
from stage5_ops.system.problems.finding.survey import KAFKA_DOWN
from stage5_ops.system.problems.store import ABANDONED, ProblemStore


class ProblemMetrics:
    """Exports the result of the last scan, so that requests for metrics cause no further scans."""

    def __init__(self, own: CollectorRegistry, store: TaskStore) -> None:
        self._store, self._problems = store, ProblemStore(store)
        self._gauge = Gauge("dts_problems", "Problems that need a person.", ["kind", "silenced"], registry=own)
        self._kafka = Gauge("dts_kafka_down", "1 while Kafka can't store reports.", registry=own)

    def read(self) -> None:
        """Raises Unavailable."""
        scan = self._problems.read()
        problems = scan.listed().problems
        self._kafka.set(any(problem.id == KAFKA_DOWN for problem in problems))
        counts = Counter((problem.kind, bool(problem.silenced_until)) for problem in problems)
        if abs(self._store.now() - scan.at) > ABANDONED:
            counts[ProblemKind.CHECK_FAILING, False] += 1
        for kind in ProblemKind:
            for silenced in (False, True):
                self._gauge.labels(kind, str(silenced).lower()).set(counts[kind, silenced])
