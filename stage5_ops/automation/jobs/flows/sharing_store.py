"""Writes the values that common/store/shared_values.py reads. Internal."""

from collections.abc import Sequence

from common.store.scripts import Scripts
from common.store.tasks import TaskStore
from stage5_ops.automation.jobs.flows.steps import Step


def put_shared(store: TaskStore, step: Step, name: str, texts: Sequence[str]) -> None:
    """Store the JSON for `env` and `kwargs` under a name, unless the workflow has that name. Raises Unavailable."""
    keys = [store.keys.workflow(step.workflow_id), store.keys.shared_values(step.workflow_id)]
    Scripts(store.redis, store.keys, f"{__package__}.scripts").call(
        "share_values", "", keys, [name, *texts, step.task_id]
    )
