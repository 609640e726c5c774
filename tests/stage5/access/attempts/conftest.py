"""An API in this process. The test plays the agent, and the tasks that hold tokens."""

from typing import Any

from common.domain.attempt import Attempt
from common.features.stage5.secret_values import ATTEMPT_TOKEN
from tests.stage5.access.trust.conftest import hook, office
from tests.stage5.access.trust.office import PLAIN, Office
from tests.stage5.console.conftest import BOOT

__all__ = ["hook", "office"]

SUBMITS: dict[str, Any] = PLAIN | {"submits": True}


def attempt_of(office: Office, task_id: str) -> Attempt:
    return Attempt(task_id, office.backend.task(task_id).attempt, "agent-1", BOOT)


def ask_gate(office: Office, task_id: str) -> str:
    """Return the token that the start gate gives for an assigned task."""
    ((_, task),) = office.store.start([attempt_of(office, task_id)], "agent-1", BOOT)
    assert task, office.error(task_id)
    return task.secret_values[ATTEMPT_TOKEN]


def started(office: Office, task_id: str) -> str:
    """Start a task, and return its id. Under that name, `office` then calls the API with the task's token."""
    office.backend.ready()
    assert office.backend.assign(task_id).done
    office.secrets[task_id] = ask_gate(office, task_id)
    return task_id


def running(office: Office, who: str = "ann", **fields: Any) -> str:
    """Submit a task with `submits`, and return it `started`."""
    return started(office, office.post(who, "tasks", **SUBMITS | fields))
