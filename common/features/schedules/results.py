"""Reads how the last runs of schedules ended."""

import json
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, NamedTuple

from common.domain.ids import task_id_of
from common.domain.status import Status
from common.features.stage5.jobs.approval_reports import has_open_request
from common.features.stage5.run_warnings import Warnings, decode_warnings, steps_without_machines, task_warnings
from common.features.workflows.dependencies import WorkflowTaskState, workflow_status, workflow_warnings
from common.features.workflows.store import WorkflowOperations
from common.redis_client.connect import redis_errors

DEPTHS = (3, 50, 1000)
"""How many entries of a schedule's history to read. If they lack the last result, the next larger number is read."""
_OF_A_TASK = ("status", "finishedAt", "reason", "exitCode", "warnings", "approval")
_OF_A_MEMBER = ("status", "startedAt", "cause", "finishedAt")


@dataclass(frozen=True, slots=True)
class RunState:
    """The state of a run, which is a task or a workflow. If `status` is None, the run was deleted."""

    status: Status | None = None
    finished_at: str | None = None
    reason: str | None = None
    exit_code: int | None = None
    warnings: Warnings = ()
    waits_for_approval: bool = False

    @property
    def ended(self) -> bool:
        return self.status is None or self.status.final


class LastResult(NamedTuple):
    """A schedule's last result: its newest run that has ended, or a later time that was missed.

    `entry` is the entry for that result in the schedule's history.
    """

    entry: dict[str, Any]
    state: RunState


class ResultReader(WorkflowOperations):
    """Reads the results of runs. Thread-safe; raises Unavailable.

    The number of round trips does not depend on the number of schedules.
    """

    def last_results(self, schedules: Sequence[Mapping[str, str]]) -> list[LastResult | None]:
        """Return the last result of each schedule, given its hash; None for a schedule that has no result yet."""
        found: list[LastResult | None] = [None] * len(schedules)
        left = list(range(len(schedules)))
        for depth in DEPTHS:
            with redis_errors(), self._redis.pipeline(transaction=False) as pipe:
                for at in left:
                    pipe.lrange(self.keys.schedule_history(schedules[at].get("scheduleId", "")), -depth, -1)
                tails = dict(zip(left, pipe.execute(), strict=True))
            entries = {at: _candidates(tail, schedules[at].get("runs", "").split()) for at, tail in tails.items()}
            states = self.run_states(run_id_of(entry) for some in entries.values() for entry in some)
            for at in left:
                results = (
                    LastResult(entry, last_known_state(states[run_id_of(entry)], entry, schedules[at]))
                    for entry in entries[at]
                )
                found[at] = next((result for result in results if result.state.ended), None)
            left = [at for at in left if found[at] is None and len(tails[at]) == depth]
        return found

    def run_states(self, run_ids: Iterable[str]) -> dict[str, RunState]:
        """Return the state of each task or workflow by its id."""
        ids = list(set(run_ids))
        tasks = self._hash_parts(map(self.keys.task, ids), *_OF_A_TASK)
        states = {run_id: decode_run_state(fields) for run_id, fields in zip(ids, tasks, strict=True)}
        return states | self._workflow_states([run_id for run_id in ids if run_id and states[run_id].status is None])

    def _workflow_states(self, ids: Sequence[str]) -> dict[str, RunState]:
        listed = dict(zip(ids, self._hash_parts(map(self.keys.workflow, ids), "tasks", "warnings"), strict=True))
        members = [(run_id, name) for run_id in ids for name in listed[run_id].get("tasks", "").split()]
        keys = (self.keys.task(task_id_of(*member)) for member in members)
        tasks: dict[str, list[Mapping[str, str]]] = {}
        hashes = self._hash_parts(keys, *_OF_A_MEMBER, "warnings", "approval")
        for (run_id, _), fields in zip(members, hashes, strict=True):
            tasks.setdefault(run_id, []).append(fields)
        return {run_id: workflow_run_state(own, listed[run_id]) for run_id, own in tasks.items()}

    def _hash_parts(self, keys: Iterable[str], *names: str) -> list[Mapping[str, str]]:
        """Like `_fields_of`, but return the fields of each hash by name. Missing fields are left out."""
        answers = self._fields_of(keys, *names)
        return [
            {name: value for name, value in zip(names, reply, strict=True) if value is not None} for reply in answers
        ]

    def _fields_of(self, keys: Iterable[str], *names: str) -> list[list[Any]]:
        """Read fields of many hashes in one round trip. A key of another type counts as missing."""
        with redis_errors(), self._redis.pipeline(transaction=False) as pipe:
            for key in keys:
                pipe.hmget(key, *names)
            answers = pipe.execute(raise_on_error=False)
        return [answer if isinstance(answer, list) else [None] * len(names) for answer in answers]


def run_id_of(entry: Mapping[str, Any]) -> str:
    """Return the id of the task or workflow in an entry of a schedule's history, or ''."""
    return str(entry.get("taskId") or entry.get("workflowId") or "")


def last_known_state(state: RunState, entry: Mapping[str, Any], schedule: Mapping[str, str]) -> RunState:
    """Return `state`, unless the run is the schedule's newest deleted run.

    For that run, return the state that purge.lua has noted in the schedule's hash.
    """
    if state.status is None and schedule.get("purgedRun") == run_id_of(entry):
        warnings = decode_warnings(schedule.get("purgedWarnings"))
        return RunState(Status(schedule["purgedStatus"]), schedule["purgedFinishedAt"], warnings=warnings)
    return state


def _candidates(tail: Sequence[str], under_way: Sequence[str]) -> list[dict[str, Any]]:
    """Return the runs and missed times in a history, newest first, up to the first entry that is not under way."""
    found = []
    for entry in map(json.loads, reversed(tail)):
        if entry.get("outcome") in ("fired", "missed"):
            found.append(entry)
            if run_id_of(entry) not in under_way:
                break
    return found


def decode_run_state(fields: Mapping[str, str]) -> RunState:
    """Return the state of a run that is a task, given its hash."""
    status, code = fields.get("status", ""), fields.get("exitCode", "")
    if status not in Status.__members__:
        return RunState()
    exit_code = int(code) if code.removeprefix("-").isdecimal() else None
    finished, reason = fields.get("finishedAt") or None, fields.get("reason") or None
    return RunState(Status(status), finished, reason, exit_code, task_warnings(fields), has_open_request(fields))


def workflow_run_state(hashes: Iterable[Mapping[str, str]], own: Mapping[str, str] | None = None) -> RunState:
    """Return the state of a run that is a workflow.

    `hashes` are the hashes of its tasks, in their order. `own` is the hash of the workflow itself.
    """
    hashes, own = list(hashes), own or {}
    found = [[fields.get(name, "") for name in _OF_A_MEMBER] for fields in hashes]
    incomplete = steps_without_machines(own.get("warnings"))
    lacking = {at for at, name in enumerate(own.get("tasks", "").split()) if name.partition(".")[0] in incomplete}
    tasks = [
        WorkflowTaskState(
            "", Status(status), int(bool(started)), cause, finished_at=finished, lacks_machine=at in lacking
        )
        for at, (status, started, cause, finished) in enumerate(found)
        if status in Status.__members__
    ]
    if not tasks:
        return RunState()
    of_tasks = zip(own.get("tasks", "").split(), map(task_warnings, hashes), strict=False)
    warnings = workflow_warnings(own.get("warnings"), of_tasks)
    finished, waits = max(task.finished_at for task in tasks), any(map(has_open_request, hashes))
    return RunState(workflow_status(tasks), finished, warnings=warnings, waits_for_approval=waits)
