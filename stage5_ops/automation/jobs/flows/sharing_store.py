"""Writes the values that common/features/stage5/flows/shared_values.py reads."""

from collections.abc import Sequence

from common.redis_client.connect import redis_errors
from common.store.scripts import Scripts
from common.store.tasks import TaskStore
from stage5_ops.automation.jobs.flows.steps import Step


def put_shared(store: TaskStore, step: Step, name: str, texts: Sequence[str]) -> None:
    """Store the JSON for `env` and `kwargs` under a name, unless the workflow has that name. Raises Unavailable."""
    keys = [store.keys.workflow(step.workflow_id), store.keys.shared_values(step.workflow_id)]
    Scripts(store.redis, store.keys, f"{__package__}.scripts").call(
        "share_values", "", keys, [name, *texts, step.task_id]
    )


def has_shared(store: TaskStore, step: Step, name: str) -> bool:
    """Return whether the step's workflow has values with this name. Raises Unavailable."""
    with redis_errors():
        return bool(store.redis.hexists(store.keys.shared_values(step.workflow_id), f"{name}:kwargs"))
