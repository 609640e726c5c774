"""Decides whether tasks and workflows are late. Internal.

What a run's status was at a past time can't change. So the decision needs no script, and is the same whenever a
task-manager makes it.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from common.domain.status import FINAL, Status
from common.domain.workflows.dependencies import workflow_status
from common.domain.workflows.expansion import task_id_of
from common.service.documents import NO_DECISION
from common.store.tasks import TaskStore
from common.transports.redis.client import redis_errors
from stage5_ops.late_runs.model import Check, LateRun, seconds_of, stamp

_FIELDS = ("lateAt", "lateAfter", "late", "job", "status", "finishedAt")
NAMED = 10
"""How many tasks of a workflow a notification names."""


@dataclass(frozen=True, slots=True)
class RunState:
    """How a task or workflow stands now."""

    status: Status
    ends: dict[str, str]
    """The id of each of its tasks -> when it ended, or ''."""
    first: str
    """A task that has not ended and waits for no other task of the run; '' if there is none."""

    @property
    def finished_at(self) -> str | None:
        return max(self.ends.values()) if self.ends and all(self.ends.values()) else None


class RunReader:
    """Reads tasks and workflows for their checks. Raises Unavailable; ValueError or CorruptTask for damaged ones."""

    def __init__(self, store: TaskStore) -> None:
        self._store = store

    def fields(self, checks: Sequence[Check]) -> list[dict[str, str]]:
        """Return the fields of these runs that checks need; none for a run that was deleted."""
        with redis_errors(), self._store.redis.pipeline(transaction=False) as pipe:
            for check in checks:
                pipe.hmget(self._store.keys.namespace + check.name, *_FIELDS)
            rows = [row if isinstance(row, list) else () for row in pipe.execute(raise_on_error=False)]
        return [{name: value for name, value in zip(_FIELDS, row, strict=False) if value} for row in rows]

    def state(self, check: Check, fields: dict[str, str]) -> RunState | None:
        """Return how a run stands, or None if it was deleted."""
        if check.kind == "task":
            if "status" not in fields:
                return None
            status = Status(fields["status"])
            return RunState(
                status,
                {check.id: fields.get("finishedAt", "") if status.final else ""},
                "" if status.final else check.id,
            )
        (stored,) = self._store.workflows([check.id])
        if not (tasks := stored and self._store.members(stored)):
            return None
        ends = {task_id_of(check.id, one.name): one.finished_at if one.status.final else "" for one in tasks}
        first = (task_id_of(check.id, one.name) for one in tasks if not (one.status.final or one.waits_for))
        return RunState(workflow_status(tasks), ends, next(first, ""))

    def ended_by(self, state: RunState, time: str) -> bool:
        """Return whether all tasks of a run had ended at that time, even if they were retried afterwards."""
        return all("" < end <= time or self._was_final(task_id, time) for task_id, end in state.ends.items())

    def details(self, check: Check, state: RunState) -> dict[str, Any]:
        """Return what the notification says about a late run: where it is, or why it waits."""
        found: dict[str, Any] = {"status": state.status, "finishedAt": state.finished_at}
        unfinished = [task_id for task_id, end in state.ends.items() if not end]
        if check.kind == "workflow":
            names = [task_id.removeprefix(f"{check.id}.") for task_id in unfinished]
            found["unfinished"] = ", ".join(names[:NAMED] + (["…"] if names[NAMED:] else []))
        if state.first and (task := self._store.get(state.first)):
            waits = task.status is Status.PENDING
            found |= {"reason": task.waiting or NO_DECISION} if waits else {"agent": task.agent}
        return found

    def _was_final(self, task_id: str, time: str) -> bool:
        before = [entry for entry in self._store.history(task_id) if entry.get("at", "") <= time]
        return bool(before) and before[-1].get("to") in FINAL


def late_run(check: Check, fields: dict[str, str], state: RunState, now: float) -> LateRun:
    """Return the entry of a run that was found late."""
    return LateRun(
        kind="task" if check.kind == "task" else "workflow",
        id=check.id,
        job=fields.get("job"),
        due_at=stamp(seconds_of(fields["lateAt"]) - float(fields["lateAfter"])),
        late_at=fields["lateAt"],
        noticed_at=stamp(now),
        open=not state.status.final,
        status=state.status,
        finished_at=state.finished_at,
    )
