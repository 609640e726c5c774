"""The tasks that run or have failed lately, by their job or schedule. Internal."""

from collections.abc import Iterator, Sequence
from contextlib import suppress
from typing import NamedTuple, TypedDict

from common.domain.query import Query
from common.domain.schedules.runs import TAG
from common.domain.stage5.job_patterns import matches
from common.domain.status import Status
from common.domain.task import Task
from common.domain.timestamps import to_ms_or_zero
from common.domain.workflows.expansion import name_of
from common.store.results import FAILURES
from common.store.tasks import TaskStore
from stage5_ops.base.runs import RunRef
from stage5_ops.base.store.runs import read_runs
from stage5_ops.base.store.tasks import StoredTask
from stage5_ops.history.archive.reading.source import ArchiveUnavailable
from stage5_ops.history.runs.store import read_json


class Owner(NamedTuple):
    """What runs are grouped by: a "job", a "schedule" without one, or else the "name" of a task."""

    id: str
    kind: str


class RecentTask(NamedTuple):
    """A task that has had its status since `at_ms`."""

    task_id: str
    at_ms: int
    agent: str
    run: RunRef
    owner: Owner


class Failure(TypedDict):
    """The first failed task in the newest failed run of an owner."""

    taskId: str
    title: str
    step: str
    agent: str
    others: int
    """How many more tasks of this run have failed on an agent."""
    runs: int
    """How many runs of the owner have failed."""
    reason: str | None
    exitCode: int | None
    result: str
    at: str
    owner: str


def recent_tasks(
    store: TaskStore, status: Status, since: int, patterns: Sequence[str] | None, *, archived: bool = False
) -> list[RecentTask]:
    """Return the newest FAILURES tasks that got a status since then (s). `patterns` leave out those of other jobs."""
    rows = {row[0]: row for row in read_json(store, "recent_tasks", status, since * 1000, FAILURES)}
    if archived:
        tasks = store.find(Query((status,), since=since), FAILURES).tasks
        left = {task.workflow for task in tasks if task.workflow and task.task_id not in rows}
        jobs = {stored.workflow_id: stored.job_id for stored in store.workflows(list(left)) if stored}
        rows = {task.task_id: _row(task, jobs.get(task.workflow, "")) for task in tasks} | rows
    found = []
    for task_id, at_ms, name, agent, workflow, schedule, job, outer in rows.values():
        run = RunRef("workflow", workflow) if workflow else RunRef("task", task_id)
        if outer and (patterns is None or matches(patterns, outer)):
            owner = Owner(outer, "job")
        elif job and (patterns is None or matches(patterns, job)):
            owner, run = Owner(job, "job"), RunRef("task", task_id)
        elif patterns is None:
            owner = Owner(schedule, "schedule") if schedule else Owner(name, "name")
        else:
            continue
        found.append(RecentTask(task_id, int(at_ms), agent, run, owner))
    return found


def _row(task: Task, outer: str) -> tuple[object, ...]:
    """Return a task as recent_tasks.lua would. `outer` is the job of its workflow."""
    job, schedule = task.job.job_id if task.job else "", task.spec.tags.get(TAG, "")
    name = task.spec.name or task.task_id
    return task.task_id, to_ms_or_zero(task.updated_at), name, task.agent, task.workflow, schedule, job, outer


def by_owner(tasks: Sequence[RecentTask]) -> dict[Owner, list[RecentTask]]:
    """Group tasks, keeping their order."""
    groups: dict[Owner, list[RecentTask]] = {}
    for task in tasks:
        groups.setdefault(task.owner, []).append(task)
    return groups


def failures(store: TaskStore, groups: Sequence[Sequence[RecentTask]]) -> Iterator[Failure]:
    """Describe each group of failed tasks, which has the newest first."""
    # A step with items fails after them, and has neither an agent nor output.
    newest = [[task for task in group if task.run == group[0].run and task.agent] or group[:1] for group in groups]
    tasks = store.each([failed[-1].task_id for failed in newest])
    runs = read_runs(store, [group[0].run for group in groups], StoredTask.job_number_text, strict=False)
    for group, failed, task, stored in zip(groups, newest, tasks, runs, strict=True):
        if not isinstance(task, Task):
            continue
        owner, run, result = group[0].owner, group[0].run, task.result
        number = stored.job_number_text or (owner.kind == "job" and _archived_number(store, run, task))
        in_workflow = run.kind == "workflow"
        name = run.id if in_workflow and owner.kind == "name" else owner.id
        yield Failure(
            taskId=task.task_id,
            title=f"{name} #{number}" if number else name,
            step=name_of(task.task_id, run.id).partition(".")[0] if in_workflow else "",
            agent=task.agent,
            others=len(failed) - 1,
            runs=len({member.run for member in group}),
            reason=result.reason if result else None,
            exitCode=result.exit_code if result else None,
            result=result.output[-2000:] if result else "",
            at=task.updated_at,
            owner=owner.id,
        )


def _archived_number(store: TaskStore, run: RunRef, task: Task) -> int:
    """Return the number of a task's run. A step can be a run of another job, with its own number."""
    with suppress(ArchiveUnavailable):
        whole = store.workflows([run.id])[0] if run.kind == "workflow" else task
        return whole.job.number if whole and whole.job else 0
    return 0
