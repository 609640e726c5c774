"""WorkRun: a run that has a piece of work, and what the histories of its tasks say about it."""

import math
from collections.abc import Iterator, Mapping, Sequence
from functools import cached_property
from typing import Any

from redis import Redis

from common.domain.batches import batches
from common.domain.result import Reason
from common.domain.status import Status, Verb
from common.features.stage5.flows.phases import UNRESOLVED
from common.redis_client.connect import redis_errors
from common.store.keys import Keys
from common.store.tasks import TaskStore
from common.text.formatting import json_object
from common.text.timestamps import to_seconds_or_zero
from dts_tools.doctor.history.reader import BATCH, TaskRecordsReader
from dts_tools.doctor.history.records import Entry, TaskRecords
from dts_tools.doctor.scanning import scan_members

_FROM_OUTSIDE = (Reason.TIMEOUT, Reason.AGENT_LOST, Reason.AGENT_STOPPED, Reason.FENCED)
_FIELDS = (
    *("piece", "work", "workTick", "workProvisional", "workOutdated", "again", "doneBy", UNRESOLVED),
    *("jobParams", "jobStartedBy", "jobNumber", "createdAt", "cancelled", "workflow", "parent"),
)


class WorkRun:
    """Its `name` is its key without the namespace. Histories are read at their first use, which raises Unavailable.

    A run that was retried manually is described by its last try.
    """

    def __init__(self, reader: TaskRecordsReader, name: str, fields: Mapping[str, str], status: Status) -> None:
        self._reader = reader
        self.name = name
        self.run_id = name.partition(":")[2]
        self.fields = fields
        self.status = status
        self.piece: Mapping[str, Any] = json_object(fields["piece"])
        self.params: Mapping[str, Any] = json_object(fields["jobParams"])
        self.work_id = fields["work"]
        self.created = to_seconds_or_zero(fields["createdAt"])
        self.number = int(fields["jobNumber"] or 0)
        self.tick = int(fields["workTick"] or 0)
        """Orders the runs of a job by when they passed the gate, whatever the clock did."""

    @property
    def is_inner(self) -> bool:
        """Whether it is a step or a child run."""
        return bool(self.fields["workflow"] or self.fields["parent"])

    @property
    def has_succeeded(self) -> bool:
        """A step also ends with SUCCESS if another run has done its work, which does not count."""
        return self.status is Status.SUCCESS and not self.fields["doneBy"]

    @cached_property
    def started(self) -> float | None:
        """When an agent first started one of its own commands. The items and child runs of its steps are not read."""
        retried = max((entry.at for entry in self._entries() if entry.verb is Verb.RETRY), default=0)
        return min((at for task in self._tasks for at in _starts(task) if at >= retried), default=None)

    @property
    def ended(self) -> float:
        """When its last task ended; infinite while it is in progress."""
        return max((entry.at for entry in self._entries()), default=0) if self.status.final else math.inf

    @property
    def was_retried(self) -> bool:
        return any(entry.verb is Verb.RETRY for entry in self._entries())

    @property
    def was_interrupted(self) -> bool:
        """Whether it has failed because a command that had begun was ended from outside."""
        working = (task for task in self._tasks if task.stored and task.stored.when in ("", "success"))
        return self.status is Status.FAILED and any(map(_was_interrupted, working))

    @property
    def may_be_rolled_back(self) -> bool:
        """Whether a run around it has a step that undoes it, or has left Redis."""
        return self._rollbacks != []

    @property
    def was_rolled_back(self) -> bool:
        ended = self.ended
        finished = (task for task in self._rollbacks or () if task.stored and task.stored.status.final)
        return any(at >= ended for task in finished for at in _starts(task))

    def _entries(self) -> Iterator[Entry]:
        return (entry for task in self._tasks for entry in task.entries)

    @cached_property
    def _tasks(self) -> list[TaskRecords]:
        return list(self._reader.of([self.run_id] if self.name.startswith("task:") else self._step_ids(self.run_id)))

    @cached_property
    def _rollbacks(self) -> list[TaskRecords] | None:
        """The steps that undo it or a step around it; None if one of the runs around it has left Redis."""
        found = []
        task_id = self.run_id if self.fields["workflow"] else self.fields["parent"]
        while task_id:
            workflow, item_of = self._reader.fields(f"task:{task_id}", "workflow", "itemOf")
            step_ids = self._step_ids(workflow)
            if not step_ids:
                return None
            step = (item_of or task_id).removeprefix(f"{workflow}.")
            siblings = zip(step_ids, self._reader.task_fields(step_ids, ["undoes"]), strict=True)
            found += [step_id for step_id, sibling in siblings if step in sibling["undoes"].split()]
            (task_id,) = self._reader.fields(f"workflow:{workflow}", "parent")
        return list(self._reader.of(found))

    def _step_ids(self, workflow: str) -> list[str]:
        steps, tasks = self._reader.fields(f"workflow:{workflow}", "steps", "tasks")
        return [f"{workflow}.{name}" for name in (steps or tasks).split()]


def read_runs(redis: Redis, keys: Keys, job_id: str) -> list[WorkRun]:
    """Return the runs of a job in Redis that have passed its gate, in that order. Raises Unavailable."""
    names = {name for names in scan_members(redis, f"{keys.namespace}job:{job_id}:runs", BATCH) for name in names}
    runs = [run for run in read_named_runs(redis, keys, sorted(names)) if run.tick and run.piece.get("job") == job_id]
    return sorted(runs, key=lambda run: run.tick)


def read_named_runs(redis: Redis, keys: Keys, names: Sequence[str]) -> Iterator[WorkRun]:
    """Yield those of these runs that are in Redis and have a piece of work. Raises Unavailable."""
    reader = TaskRecordsReader(redis, keys)
    store = TaskStore(redis, keys)
    for part in batches(names, BATCH):
        with redis_errors(), redis.pipeline(transaction=False) as pipe:
            for name in part:
                pipe.hmget(keys.namespace + name, _FIELDS)
            rows = zip(part, pipe.execute(raise_on_error=False), strict=True)
        found = {name: row for name, row in rows if isinstance(row, list) and row[0]}
        states = store.run_states([name.partition(":")[2] for name in found]) if found else {}
        for name, row in found.items():
            if status := states[name.partition(":")[2]].status:
                fields = {field: value or "" for field, value in zip(_FIELDS, row, strict=True)}
                yield WorkRun(reader, name, fields, status)


def _starts(task: TaskRecords) -> list[float]:
    """Return when its command was started since its last manual retry."""
    starts: dict[int, float] = {}
    for entry in task.entries:
        if entry.verb is Verb.RETRY:
            starts.clear()
        elif entry.verb is Verb.START:
            starts[entry.attempt] = entry.at
        elif entry.more.get("reason") == Reason.SPAWN_ERROR:
            starts.pop(entry.attempt, None)
    return list(starts.values())


def _was_interrupted(task: TaskRecords) -> bool:
    if not _starts(task):
        return False
    last = task.entries[-1]
    return last.after is Status.FAILED and last.more.get("reason") in _FROM_OUTSIDE
