"""Checks that an attempt may read the results of the tasks that it needs. Internal."""

import json
from collections.abc import Sequence
from dataclasses import dataclass

from common.domain.stage5.trust import gives
from common.domain.status import Status
from common.store.tasks import TaskStore
from common.transports.redis.client import redis_errors
from stage5_ops.base.agent_api.protocol import AttemptId, Refused


@dataclass(frozen=True, slots=True)
class Needs:
    """The ids that a task needs, its workflow, and its `input` (common.domain.stage5.trust)."""

    task_ids: Sequence[str]
    workflow: str
    input: str

    def given(self, store: TaskStore, task_ids: Sequence[str]) -> Sequence[str]:
        """Return those of these needs whose results the task gets."""
        if not self.input:
            return task_ids
        with redis_errors(), store.redis.pipeline(transaction=False) as pipe:
            for task_id in task_ids:
                pipe.hget(store.keys.task(task_id), "trusted")
            return [one for one, trusted in zip(task_ids, pipe.execute(), strict=True) if gives(self.input, trusted)]


def needs_of(store: TaskStore, agent: str, request: AttemptId, boot: str) -> Needs:
    """Return the needs of the attempt's task. Raises Refused unless it runs in this boot."""
    needs, workflow, wanted = running_fields(store, agent, request, boot, ["needs", "workflow", "input"])
    return Needs(json.loads(needs or "[]"), workflow, wanted)


def running_fields(store: TaskStore, agent: str, request: AttemptId, boot: str, names: Sequence[str]) -> list[str]:
    """Return fields of the attempt's task, with '' for missing ones. Raises Refused unless it runs in this boot."""
    with redis_errors():
        values = store.redis.hmget(store.keys.task(request.task_id), ["status", "attempt", "agent", "boot", *names])
    if values[:4] != [Status.RUNNING, str(request.attempt), agent, boot]:
        raise Refused("NOT_YOURS", "the attempt does not run in this boot; don't start its command")
    return [str(value or "") for value in values[4:]]
