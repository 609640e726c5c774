"""The tasks that run or have failed lately, by their job or schedule."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from itertools import chain
from typing import NamedTuple, TypedDict

from common.domain.errors import CorruptTask
from common.domain.ids import name_of, task_id_of
from common.domain.query import Query
from common.domain.result import Reason
from common.domain.status import Status
from common.domain.task import Task
from common.features.queries.documents import task_document
from common.features.schedules.results import RunState
from common.features.schedules.runs import TAG
from common.features.stage5.teams.indexes import Projects, with_scope
from common.features.stage5.teams.names import Names
from common.features.workflows.steps import step_name
from common.features.workflows.store import StoredWorkflow
from common.store.tasks import TaskStore
from common.text.error_line import error_line
from common.text.name_patterns import matches
from common.text.timestamps import to_ms_or_zero
from stage5_ops.base.runs import Run, RunRef
from stage5_ops.base.step_names import step_title
from stage5_ops.base.store.runs import read_runs
from stage5_ops.base.store.tasks import StoredTask
from stage5_ops.history.archive.reading.source import ArchiveUnavailable
from stage5_ops.history.runs.reader import RunReader
from stage5_ops.history.runs.store import read_json

FAILURES = 5000
"""The most tasks of one status to read."""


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
    parent: str = ""
    """The step that started its run, if that is a child run."""
    cause: str = ""
    """The id of the task that failed first in its child run, at any depth."""


class Cause(TypedDict):
    """How a task has failed."""

    taskId: str
    agent: str
    reason: str | None
    exitCode: int | None
    result: str
    error: str
    """Why its command could not be started."""
    recovered: bool


class Failure(Cause):
    """The first failed task in the newest failed run of an owner."""

    title: str
    step: str
    others: int
    """How many more tasks of this run have failed on an agent."""
    runs: int
    """How many runs of the owner have failed."""
    at: str
    owner: str
    kind: str


def recent_tasks(
    store: TaskStore,
    status: Status,
    since: int,
    patterns: Sequence[str] | None,
    projects: frozenset[str] | None = None,
    *,
    archived: bool = False,
) -> list[RecentTask]:
    """Return the newest FAILURES tasks that got a status since then (s). `patterns` leave out those of other jobs."""
    own = store.run_scope(projects)
    parts = (
        read_json(store, "recent_tasks", status, since * 1000, FAILURES, name) for name in (own.since if own else "*")
    )
    rows = {row[0]: row for row in sorted(chain.from_iterable(parts), key=lambda row: -row[1])}
    if archived:
        tasks = _with_own_ids(
            store, store.find(with_scope(Query((status,), since=since), own), FAILURES).tasks, projects
        )
        left = {task.workflow for task in tasks if task.workflow and task.task_id not in rows}
        runs = {stored.workflow_id: stored for stored in store.workflows(list(left)) if stored}
        steps = ((run, step) for run, stored in runs.items() if stored.warnings_json for step in store.members(stored))
        allowed = {task_id_of(run, step.name) for run, step in steps if step.failure_allowed}
        tasks = [task for task in tasks if task.task_id not in allowed]
        rows = {task.task_id: _row(task, runs.get(task.workflow)) for task in tasks} | rows
    found, names = [], Names(store, projects)
    for task_id, at_ms, name, agent, workflow, schedule, job, outer, parent in rows.values():
        run = RunRef("workflow", workflow) if workflow else RunRef("task", task_id)
        if outer and (patterns is None or matches(patterns, outer)):
            owner = Owner(outer, "job")
        elif job and (patterns is None or matches(patterns, job)):
            owner, run = Owner(job, "job"), RunRef("task", task_id)
        elif patterns is None:
            owner = Owner(schedule, "schedule") if schedule else Owner(name, "name")
        else:
            continue
        if not names.among([owner.id]):
            # A project can have adopted the job since, and anybody can set the tag that names a schedule.
            owner = Owner(name, "name")
        found.append(RecentTask(task_id, int(at_ms), agent, run, owner, parent))
    return _with_causes(found) if status is Status.FAILED else found


def _with_own_ids(store: TaskStore, tasks: Sequence[Task], projects: Projects) -> Sequence[Task]:
    """Leave out archived tasks whose ids another project has reused since, because their details are read by id."""
    reader = RunReader(store, projects)
    taken = reader.foreign("task", {task.task_id for task in tasks})
    taken_runs = reader.foreign("workflow", {task.workflow for task in tasks if task.workflow})
    return [task for task in tasks if task.task_id not in taken and task.workflow not in taken_runs]


def _with_causes(tasks: Sequence[RecentTask]) -> list[RecentTask]:
    """Give each step whose child run has failed the task that caused it, and a machine."""
    children: dict[str, list[RecentTask]] = {}
    for task in tasks:
        children.setdefault(task.parent, []).append(task)

    def traced(task: RecentTask) -> RecentTask:
        if task.task_id not in children:
            return task
        first = _of_newest_run([traced(child) for child in children[task.task_id]])[-1]
        return task._replace(agent=task.agent or first.agent, cause=first.cause or first.task_id)

    return [traced(task) for task in tasks]


def _of_newest_run(group: Sequence[RecentTask]) -> Sequence[RecentTask]:
    # A step with items fails after them, and has neither an agent nor output.
    return [task for task in group if task.run == group[0].run and task.agent] or group[:1]


def _row(task: Task, workflow: StoredWorkflow | None) -> tuple[object, ...]:
    """Return a task as recent_tasks.lua would."""
    job, schedule = task.job.job_id if task.job else "", task.spec.tags.get(TAG, "")
    name = task.spec.name or task.task_id
    outer = (workflow.job_id, workflow.parent or "") if workflow else ("", "")
    return task.task_id, to_ms_or_zero(task.updated_at), name, task.agent, task.workflow, schedule, job, *outer


def by_owner(tasks: Sequence[RecentTask]) -> dict[Owner, list[RecentTask]]:
    """Group tasks, keeping their order."""
    groups: dict[Owner, list[RecentTask]] = {}
    for task in tasks:
        groups.setdefault(task.owner, []).append(task)
    return groups


def recovered_owners(store: TaskStore, failed: Mapping[Owner, Sequence[RecentTask]]) -> set[Owner]:
    """Return the jobs and schedules whose newest result is a success that came after their failures.

    That success may have done other work, so the start page also asks whether they are still failing.
    """
    runs = RunReader(store).last_ended([owner.id for owner in failed if owner.kind == "job"])
    results: dict[Owner, Run | RunState] = {Owner(run.job_id, "job"): run for run in runs}
    owners = [owner for owner in failed if owner.kind == "schedule"]
    hashes = [stored.fields if stored else {} for stored in store.schedules([owner.id for owner in owners])]
    with suppress(ArchiveUnavailable):
        results |= {owner: last.state for owner, last in zip(owners, store.last_results(hashes), strict=True) if last}

    def has_recovered(task: RecentTask) -> bool:
        # The next child run may be that of another machine, so the outer run decides.
        if task.parent:
            # After a rollback, a retry gives the step a new child run, and this one stays FAILED.
            with suppress(ArchiveUnavailable, CorruptTask):
                return bool((step := store.get(task.parent)) and step.status is Status.SUCCESS)
            return False
        last = results.get(task.owner)
        return bool(last and last.status is Status.SUCCESS and to_ms_or_zero(last.finished_at) >= task.at_ms)

    return {owner for owner, group in failed.items() if has_recovered(group[0])}


def failures(
    store: TaskStore, groups: Sequence[Sequence[RecentTask]], recovered: Collection[Owner], *, with_errors: bool
) -> Iterator[Failure]:
    """Describe each group of failed tasks, which has the newest first. Errors can name what runners must not see."""
    newest = [_of_newest_run(group) for group in groups]
    tasks = store.get_many_or_errors([failed[-1].cause or failed[-1].task_id for failed in newest])
    runs = read_runs(store, [group[0].run for group in groups], StoredTask.job_number_text, strict=False)
    unnumbered = [group[0].run for group, stored in zip(groups, runs, strict=True) if not stored.job_number_text]
    workflows = _workflows(store, unnumbered)
    for group, failed, task, stored in zip(groups, newest, tasks, runs, strict=True):
        if not isinstance(task, Task):
            continue
        owner, run, result = group[0].owner, group[0].run, task.result
        in_workflow = run.kind == "workflow"
        workflow = workflows.get(run)
        # A step can be a run of another job, with its own number.
        number = stored.job_number_text or (owner.kind == "job" and _number(workflow if in_workflow else task))
        name = owner.id
        if in_workflow and owner.kind == "name":
            name = (workflow and workflow.name) or run.id
        first = failed[-1]
        steps = [step_name(name_of(first.task_id, run.id))] if first.cause else []
        steps.append(step_title(task_document(task), only_of=None if with_errors else owner.id))
        yield Failure(
            taskId=first.task_id,
            title=f"{name} #{number}" if number else name,
            step=" / ".join(steps) if in_workflow else "",
            agent=first.agent,
            others=len(failed) - 1,
            runs=len({member.run for member in group}),
            reason=result.reason if result else None,
            exitCode=result.exit_code if result else None,
            result=error_line(result.output) if result else "",
            error=result.error if result and with_errors and result.reason is Reason.SPAWN_ERROR else "",
            at=task.updated_at,
            owner=owner.id,
            kind=owner.kind,
            recovered=owner in recovered,
        )


def _workflows(store: TaskStore, runs: Sequence[RunRef]) -> dict[RunRef, StoredWorkflow]:
    """Return the workflows among these runs, also archived ones."""
    with suppress(ArchiveUnavailable):
        found = store.workflows([run.id for run in runs if run.kind == "workflow"])
        return {RunRef("workflow", stored.workflow_id): stored for stored in found if stored}
    return {}


def _number(run: Task | StoredWorkflow | None) -> int:
    return run.job.number if run and run.job else 0
