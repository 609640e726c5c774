"""Reads all stored data of a task at one moment, and repairs its indexes, queues and lists."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import NamedTuple

from redis import Redis

from common.domain.status import Status
from common.store.keys import Keys
from common.store.scripts import Scripts
from common.text.timestamps import to_ms

BY = "doctor"
NONE = "none"
"""The type that Redis reports for a missing key."""
_STATUSES = {str(status): status for status in Status}


class Fields(NamedTuple):
    """The fields of a task's hash, as text."""

    status: str
    attempt: str
    agent: str
    boot: str
    request_id: str
    created_at: str
    updated_at: str
    cancel_requested: str
    started_at: str
    expires_at: str
    stub: str = ""
    """Not empty if the task is in the archive of stage 5, and only a few of its fields are left."""


@dataclass(frozen=True, slots=True)
class TaskData:
    """The stored data of a task. Missing fields are ''."""

    task_id: str
    type: str
    """The type of its key in Redis."""
    fields: Fields
    places: frozenset[str]
    """The sorted sets that contain its id."""
    expiring: frozenset[str]
    """Its keys that have a TTL."""
    indexed_under: str = ""
    """The project in whose indexes it belongs, unless that is `default`."""

    @property
    def there(self) -> bool:
        return self.type != NONE

    @property
    def status(self) -> Status | None:
        """None if the status in its hash is invalid."""
        return _STATUSES.get(self.fields.status)


class TaskInspector:
    """Reads and repairs tasks, each batch in one round trip. Raises Unavailable."""

    def __init__(self, redis: Redis, keys: Keys) -> None:
        self._keys = keys
        self._scripts = Scripts(redis, keys)

    def look(self, task_ids: Sequence[str]) -> list[TaskData]:
        """Return the facts about these tasks, in the given order."""
        keys = self._keys
        own = [key for task_id in task_ids for key in (keys.task(task_id), keys.history(task_id))]
        shared = [keys.all_tasks, keys.pending, keys.delayed, keys.agent(""), keys.cancelling, keys.expiring]
        answers = self._scripts.call("inspect", BY, [*shared, *own], task_ids)
        return [
            TaskData(task_id, kind, Fields(*fields), frozenset(places), frozenset(expiring), project)
            for task_id, (kind, fields, places, expiring, project) in zip(task_ids, answers, strict=True)
        ]

    def mend(self, tasks: Sequence[TaskData]) -> list[str]:
        """Repair the indexes, queues and lists of these tasks, unless they have changed. Returns what was done."""
        keys = self._keys
        own: list[str] = []
        args: list[str] = []
        for facts in tasks:
            task = keys.task(facts.task_id)
            fields = facts.fields
            own += [task, keys.history(facts.task_id), keys.request(fields.request_id) if fields.request_id else task]
            args += [facts.task_id, fields.status, fields.updated_at, fields.request_id]
            args += [_ms(fields.created_at), _ms(fields.updated_at)]
        queues = [keys.pending, keys.delayed, keys.pending_wakeup]
        shared = [keys.all_tasks, *queues, keys.agent(""), keys.cancelling, keys.expiring, keys.known_agents]
        answers = self._scripts.call("repair", BY, [*shared, *own], args)
        return ["; ".join(done) for done in answers]


def _ms(stamp: str) -> str:
    """Return a time as a score of the indexes; '' if it is invalid, which means now."""
    try:
        return str(to_ms(stamp))
    except ValueError, OverflowError:
        return ""
