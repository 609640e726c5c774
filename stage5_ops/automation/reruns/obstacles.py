"""Says why a run that somebody retries can't start."""

from common.domain.ids import task_id_of
from common.domain.status import Status
from common.domain.task import Task
from common.features.workflows.store import StoredWorkflow
from common.service import stage5
from common.store.tasks import TaskStore
from common.text.formatting import json_object
from common.text.timestamps import to_seconds_or_zero
from stage5_ops.base.store.tasks import StoredTask, read_task, read_tasks
from stage5_ops.history.runs.reader import RunReader

MOST_STEPS = 20
"""How many waiting steps of a run are examined."""
SHORT_WAIT = 5.0
"""The store itself delays a task by up to so many seconds, to check it again."""


class Obstacles:
    """For one request. Each method returns '' if it finds no obstacle, and raises Unavailable."""

    def __init__(self, store: TaskStore) -> None:
        self._store = store

    def failed_need(self, task: Task) -> str:
        """Return why a retried task is skipped again."""
        if task.status not in (Status.PENDING, Status.CANCELLED) or task.spec.when != "success":
            return ""
        needs = read_tasks(self._store, task.spec.needs, StoredTask.status, StoredTask.cause)
        for need_id, need in zip(task.spec.needs, needs, strict=True):
            if need.status in (Status.FAILED, Status.CANCELLED) and not need.cause.startswith("ok"):
                advice = f"`dts retry {task.workflow or need_id}` runs both"
                return f"it is skipped again, because it needs {need_id}, which has not succeeded. {advice}"
        return ""

    def of_task(self, task: Task) -> str:
        """Return what a task waits for, unless that is a free slot, another step or an approval."""
        if task.status is not Status.PENDING:
            return ""
        stored = read_task(self._store, task.task_id, StoredTask.behind)
        if stored.behind:
            return self._behind(stored.behind)
        return self._own(task)

    def of_workflow(self, run: StoredWorkflow) -> str:
        """Return the obstacle of a step, if no step can work."""
        obstacles = {task.task_id: self.of_task(task) for task in self._next_steps(run)}
        return next(iter(obstacles.values()), "") if all(obstacles.values()) else ""

    def _next_steps(self, run: StoredWorkflow) -> list[Task]:
        members = self._store.members(run.only_steps())
        unfinished = {member.name for member in members if not member.status.final}
        # A rollback or clean-up can wait for a task that it does not need.
        blocked = {member.name for member in members if not unfinished.isdisjoint((member.waits_for, *member.needs))}
        names = [member.name for member in members if member.name in unfinished and member.name not in blocked]
        found = self._store.get_many_or_errors([task_id_of(run.workflow_id, name) for name in names[:MOST_STEPS]])
        return [task for task in found if isinstance(task, Task)]

    def _behind(self, other: str) -> str:
        """Also name what the other run waits for, because that is what a person can change."""
        job_id, _, number = other.rpartition("#")
        ref = RunReader(self._store).numbered(job_id, int(number)) if number.isdecimal() else None
        tasks: list[Task] = []
        if ref and ref.kind == "workflow" and (run := self._store.workflows([ref.id])[0]):
            tasks = self._next_steps(run)
        elif ref and (task := self._store.get(ref.id)):
            tasks = [task]
        text = f"it waits for the run {other}"
        why = next(filter(None, (self._own(task) for task in tasks if task.status is Status.PENDING)), "")
        return f"{text}. About that run: {why}" if why else text

    def _own(self, task: Task) -> str:
        waiting = json_object(self._store.waiting(task.task_id))
        if "hold" in waiting or "heldBy" in waiting:
            return str(waiting["because"])
        if "needs" in waiting:
            return ""
        if to_seconds_or_zero(waiting.get("until")) > self._store.now() + SHORT_WAIT:
            if task.started_at:
                advice = (
                    f"To start it now: `dts cancel {task.task_id}`, then `dts retry {task.workflow or task.task_id}`"
                )
                return f"it waits for its next attempt until {waiting['until']}. {advice}"
            if task.due_at == waiting["until"]:
                return f"it keeps its start time, {task.due_at}. To run it sooner, cancel it and submit a new task"
        # A step that a task-manager resolves may need no machine, or gets its labels later.
        is_unresolved = read_task(self._store, task.task_id, StoredTask.phase).phase
        if (task.job or task.spec.labels) and not is_unresolved and not stage5.HAS_AGENT.target(self._store, task):
            return f"no connected agent can run it. See `dts get {task.task_id} --explain`"
        return self._store.running_quota(task.project)
