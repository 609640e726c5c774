"""Writes the values that common/store/shared_values.py reads. Internal."""

from collections.abc import Sequence

from common.store.scripts import Scripts
from common.store.tasks import TaskStore


def put_shared(store: TaskStore, workflow_id: str, name: str, texts: Sequence[str]) -> None:
    """Store the JSON for `env` and `kwargs` under a name, unless the workflow has that name. Raises Unavailable."""
    keys = [store.keys.workflow(workflow_id), store.keys.shared_values(workflow_id)]
    Scripts(store.redis, store.keys, f"{__package__}.scripts").call("share_values", "", keys, [name, *texts])
