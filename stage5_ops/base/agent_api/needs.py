"""Checks that an attempt may read the results of the tasks that it needs."""

import json
from collections.abc import Sequence
from dataclasses import dataclass

from common.domain.status import Status
from common.features.stage5.trust import gives
from common.redis_client.fields import Field
from common.store.tasks import TaskStore
from stage5_ops.base.agent_api.errors import Refused
from stage5_ops.base.agent_api.protocol import AttemptId
from stage5_ops.base.store.tasks import StoredTask, read_task, read_tasks

_OF_ATTEMPT = (StoredTask.status, StoredTask.attempt, StoredTask.agent, StoredTask.boot)


@dataclass(frozen=True, slots=True)
class Needs:
    """The ids that a task needs, its workflow, and its `input` (common.features.stage5.trust)."""

    task_ids: Sequence[str]
    workflow: str
    input: str

    def given(self, store: TaskStore, task_ids: Sequence[str]) -> Sequence[str]:
        """Return those of these needs whose results the task gets."""
        if not self.input:
            return task_ids
        needs = zip(task_ids, read_tasks(store, task_ids, StoredTask.trusted), strict=True)
        return [task_id for task_id, need in needs if gives(self.input, need.trusted)]


def needs_of(store: TaskStore, agent: str, request: AttemptId, boot: str) -> Needs:
    """Return the needs of the attempt's task. Raises Refused unless it runs in this boot."""
    task = running_task(store, agent, request, boot, StoredTask.needs_json, StoredTask.workflow_id, StoredTask.input)
    return Needs(json.loads(task.needs_json or "[]"), task.workflow_id, task.input or "")


def running_task(store: TaskStore, agent: str, request: AttemptId, boot: str, *fields: Field[object]) -> StoredTask:
    """Return these fields of the attempt's task. Raises Refused unless it runs in this boot."""
    task = read_task(store, request.task_id, *_OF_ATTEMPT, *fields)
    if [task.fields.get(field.name) for field in _OF_ATTEMPT] != [Status.RUNNING, str(request.attempt), agent, boot]:
        raise Refused("NOT_YOURS", "the attempt does not run in this boot; don't start its command")
    return task
