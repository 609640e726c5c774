"""Which attempts are waiting for their descendants, and which descendants have not ended."""

import json
from typing import NamedTuple

from common.redis_client.connect import redis_errors
from common.store.scripts import Scripts
from common.store.tasks import TaskStore
from stage5_ops.automation.descendants.keys import OPEN, WAITS
from stage5_ops.base.store.tasks import StoredTask, read_task

RENEW_EVERY, LASTS = 3.0, 5
"""After how many seconds a waiting request renews its Wait, and after how many that expires."""
_MOST_MOVED = 1000


class Wait(NamedTuple):
    """The wait of an attempt. `suspects` names the tasks that blocked each other at the last check."""

    since: float
    checked_at: float
    suspects: str = ""
    refusal: str = ""


def read_wait(store: TaskStore, task: StoredTask) -> Wait | None:
    """Return None unless the task's attempt is waiting."""
    with redis_errors():
        text = store.redis.get(f"{store.keys.namespace}{WAITS}{task.task_id}.{task.attempt}")
    return Wait(*json.loads(text)) if text else None


def write_wait(store: TaskStore, task: StoredTask, wait: Wait) -> None:
    """Store or renew a wait."""
    with redis_errors():
        store.redis.set(f"{store.keys.namespace}{WAITS}{task.task_id}.{task.attempt}", json.dumps(wait), ex=LASTS)


def open_descendants(store: TaskStore, task_id: str, most: int) -> list[str]:
    """Return the ids of a task's unfinished descendants. A step represents its items."""
    path = read_task(store, task_id, StoredTask.ancestry).ancestry
    with redis_errors():
        members = store.redis.zrangebylex(store.keys.namespace + OPEN, f"[{path}0", f"({path}:", 0, most)
    return [str(member).partition(" ")[2] for member in members]


def inherit_turn(store: TaskStore, parents: list[str]) -> None:
    """Move the ready descendants of these tasks before the work that was queued after them."""
    parents = parents[:_MOST_MOVED]
    ids = [found for parent in parents for found in open_descendants(store, parent, _MOST_MOVED // len(parents))]
    keys = [store.keys.pending, *map(store.keys.task, parents)]
    Scripts(store.redis, store.keys, f"{__package__}.scripts").call("inherit_turn", "", keys, ids)
