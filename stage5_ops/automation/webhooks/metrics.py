"""The metric of webhooks, for task-managers."""

from collections.abc import Sequence
from typing import Any

from prometheus_client import CollectorRegistry, Counter

from common.store.base import ScriptObserver
from stage5_ops.automation.webhooks.store import DELIVERIES, Outcome


class HookMetrics:
    """A ScriptObserver that counts DELIVERIES, and passes all else to `then`."""

    def __init__(self, own: CollectorRegistry, then: ScriptObserver) -> None:
        self._then = then
        # Not by job: strangers choose the name, and /metrics needs no token.
        about = "Requests to the hooks of jobs, by outcome."
        self._deliveries = Counter("dts_hook_deliveries", about, ["outcome"], registry=own)
        for outcome in Outcome:
            self._deliveries.labels(outcome)

    def __call__(self, verb: str, answers: Sequence[Any]) -> None:
        if verb != DELIVERIES:
            self._then(verb, answers)
            return
        for outcome in answers:
            self._deliveries.labels(outcome).inc()
