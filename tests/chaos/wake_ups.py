"""Loses the wake-ups of parked tasks. The tasks must run without them."""

import time

from common.features.queries.overview import AGENT_LABEL
from common.redis_client.connect import redis_errors
from common.store.tasks import TaskStore
from dts_tools.lab.until import until
from tests.chaos.faults import WITHIN, FaultKind, InjectedFault, Injector
from tests.chaos.load import Load, answered
from tests.support.journal import Journal

LOST_WAKE_UP = FaultKind("store", "has a lost wake-up")
AGENT = "agent-1"
TASKS = 5


class WakeUpFaults:
    """Parks tasks for a limit and for an agent. `others` injects all other kinds of faults."""

    def __init__(self, store: TaskStore, load: Load, journal: Journal, others: Injector) -> None:
        self._store = store
        self._load = load
        self._journal = journal
        self._others = others
        self._count = 0

    def strike(self, kind: FaultKind) -> InjectedFault:
        if kind != LOST_WAKE_UP:
            return self._others.strike(kind)
        begun = time.time()
        self._count += 1
        task_ids = [*self._free_a_place_silently(), *self._drop_woken_tasks()]
        until(lambda: self._all_have("finishedAt", task_ids), WITHIN, every=0.2, what="the end of the parked tasks")
        return InjectedFault(kind, "store", begun, time.time())

    def _free_a_place_silently(self) -> list[str]:
        name = f"wake-up-{self._count}"
        self._command("SADD", self._store.keys.limit(name), "nobody")
        try:
            return self._park(name, {"limits": {name: 1}})
        finally:
            self._command("SREM", self._store.keys.limit(name), "nobody")

    def _drop_woken_tasks(self) -> list[str]:
        answered(lambda: self._store.drain(AGENT, "chaos"))
        try:
            task_ids = self._park(f"drained-{self._count}", {"labels": {AGENT_LABEL: AGENT}})
        finally:
            answered(lambda: self._store.resume(AGENT, "chaos"))

        def dropped_or_too_late() -> bool:
            return bool(self._command("ZREM", self._store.keys.pending, *task_ids)) or self._all_have("agent", task_ids)

        until(dropped_or_too_late, WITHIN, every=0.001, what="a parked task to wake")
        return task_ids

    def _park(self, name: str, fields: dict[str, object]) -> list[str]:
        requests = [f"{name}-{number}" for number in range(TASKS)]
        task_ids = self._load.submit_all(requests, self._journal.task(0), fields)
        until(lambda: self._all_have("parkedIn", task_ids), WITHIN, every=0.1, what="the tasks to be parked")
        return task_ids

    def _all_have(self, field: str, task_ids: list[str]) -> bool:
        return all(self._command("HGET", self._store.keys.task(task_id), field) for task_id in task_ids)

    def _command(self, *words: str) -> object:
        def send() -> object:
            with redis_errors():
                return self._store.redis.execute_command(*words)

        return answered(send)
