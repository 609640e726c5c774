"""Lets a service of the task-managers keep failing, until a person is told."""

import time

from common.redis_client.connect import redis_errors
from common.store.tasks import TaskStore
from tests.chaos.faults import FaultKind, InjectedFault, Injector
from tests.chaos.load import answered
from tests.chaos.messages.on_call import OnCall

FAILING_SERVICE = FaultKind("manager", "has a failing service")


class ServiceFaults:
    """Damages the data of the service that records the charts. `others` injects all other kinds of faults."""

    def __init__(self, store: TaskStore, on_call: OnCall | None, others: Injector) -> None:
        self._store, self._on_call, self._others = store, on_call, others

    def strike(self, kind: FaultKind) -> InjectedFault:
        if kind != FAILING_SERVICE:
            return self._others.strike(kind)
        assert self._on_call
        begun = time.time()
        answered(lambda: self._change("HSET", "no minute", "{}"))
        try:
            self._on_call.expect("service-failing:manager:")
        finally:
            answered(lambda: self._change("HDEL", "no minute"))
        return InjectedFault(kind, "task-managers", begun, time.time())

    def _change(self, command: str, *words: str) -> None:
        with redis_errors():
            self._store.redis.execute_command(command, self._store.keys.figures, *words)
