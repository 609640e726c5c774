"""The metrics of a scheduler: whether it leads, its term, and the number of live agents."""

from collections.abc import Callable, Sequence

from prometheus_client import CollectorRegistry, Counter, Gauge

from common.contracts import Candidate
from common.domain.term import Term
from common.process.service import Service


class LeaderMetrics:
    """The metrics of one scheduler. They continue through all its terms."""

    def __init__(self, collectors: CollectorRegistry) -> None:
        self.leading = Gauge("dts_scheduler_leading", "1 if this scheduler leads, otherwise 0.", registry=collectors)
        self.epoch = Gauge("dts_scheduler_epoch", "Epoch of its last term; 0 before the first.", registry=collectors)
        self.terms = Counter(
            "dts_scheduler_terms", "How many times this scheduler became the leader.", registry=collectors
        )
        self.agents = Gauge("dts_scheduler_agents", "Live agents, reported by the leader.", registry=collectors)
        self.slots = Gauge("dts_scheduler_slots", "Slots of all live agents.", registry=collectors)

    def of_term(self, term: Term, agents: Callable[[], Sequence[Candidate]]) -> Service:
        """Return a service that updates the metrics during one term."""
        return _TermMetrics(self, term, agents)


class _TermMetrics(Service):
    name = "term-metrics"

    def __init__(self, seen: LeaderMetrics, term: Term, agents: Callable[[], Sequence[Candidate]]) -> None:
        self._seen, self._agents = seen, agents
        seen.epoch.set(term.epoch)
        seen.terms.inc()
        seen.leading.set(1)

    def step(self) -> float:
        live = self._agents()
        self._seen.agents.set(len(live))
        self._seen.slots.set(sum(agent.slots for agent in live))
        return 0.5

    def close(self) -> None:
        for gauge in (self._seen.leading, self._seen.agents, self._seen.slots):
            gauge.set(0)
