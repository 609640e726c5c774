"""The metrics of joined agents, which open no port.

They have the names of a direct agent's metrics, summed over all joined agents, so that sums over agents include them.
"""

from collections.abc import Callable, Iterable, Sequence
from typing import Any

from prometheus_client import CollectorRegistry, Gauge

from common.domain.messages import Heartbeat
from common.store.base import ScriptObserver
from stage5_ops.agents.gateway.manager.attempts import JOINED_RESULTS
from stage5_ops.system.metrics.agent import GAUGES, ResultMetrics


def export_joined_load(own: CollectorRegistry, heartbeats: Callable[[], Iterable[Heartbeat]]) -> None:
    """Export the slots and tasks in these heartbeats. For schedulers; only the leader has any."""

    def export(name: str, of: Callable[[Heartbeat], int]) -> None:
        Gauge(name, GAUGES[name], registry=own).set_function(lambda: sum(map(of, heartbeats())))

    export("dts_agent_slots", lambda beat: beat.running + beat.free)
    export("dts_agent_running", lambda beat: beat.running)
    export("dts_agent_waiting", lambda beat: len(beat.waiting))


class JoinedResultMetrics:
    """An observer that counts JOINED_RESULTS, and passes all else to `then`. For task-managers."""

    def __init__(self, own: CollectorRegistry, then: ScriptObserver) -> None:
        self._results, self._then = ResultMetrics(own), then

    def __call__(self, verb: str, answers: Sequence[Any]) -> None:
        if verb == JOINED_RESULTS:
            self._results.count(answers)
        else:
            self._then(verb, answers)
