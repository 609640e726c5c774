"""The runs that are running now, for the start page."""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any, TypedDict

from common.domain.ids import name_of
from common.domain.task import Task
from common.features.queries.documents import task_document
from common.features.stage5.manual_waits import seconds_worked
from common.features.workflows.operations import workflow_document
from common.features.workflows.steps import step_name
from common.store.tasks import TaskStore
from common.text.timestamps import from_seconds, to_seconds
from stage5_ops.base.runs import Run, RunRef
from stage5_ops.history.runs.recent import Owner, RecentTask

SHOWN = 8


class RunningRow(TypedDict):
    """The run of an owner that has been running longest."""

    owner: str
    kind: str
    page: str
    number: int
    createdAt: str
    since: float
    """Its start in seconds since 1970, moved later by the time that it has waited for people."""
    others: int
    """How many more runs of the owner are running."""
    agents: list[str]
    steps: list[str]
    """The steps that are running."""
    endedSteps: int
    totalSteps: int
    progress: Mapping[str, Any] | None
    """What its task has reported, if only one is running."""
    unreachableSince: str


class Running(TypedDict):
    """Up to SHOWN rows, and the number of all runs."""

    rows: list[RunningRow]
    total: int


def read_running(store: TaskStore, tasks: Sequence[RecentTask]) -> Running:
    """Describe the runs of these running tasks, which are sorted newest first. The oldest runs come first."""
    by_id = {task.task_id: task for task in tasks}
    runs: dict[RunRef, list[RecentTask]] = {}
    for task in reversed(tasks):
        # A step represents the tasks of its child run.
        step = task
        while step.parent in by_id:
            step = by_id[step.parent]
        runs.setdefault(step.run, []).append(step._replace(agent=task.agent))
    owners: dict[Owner, list[list[RecentTask]]] = {}
    for members in runs.values():
        owners.setdefault(members[0].owner, []).append(members)
    rows = _rows(store, list(owners.values())[:SHOWN])
    return Running(rows=sorted(rows, key=lambda row: row["since"]), total=len(runs))


def _working_since(run: Run, now: float) -> float:
    end = from_seconds(now)
    worked = seconds_worked(run.manual_waits, run.started_at or run.created_at, end)
    return round(to_seconds(end) - (worked or 0.0), 3)


def _rows(store: TaskStore, groups: Sequence[Sequence[Sequence[RecentTask]]]) -> Iterator[RunningRow]:
    """Yield a row for each group of runs. A run is given as its running tasks."""
    # A step with items has no agent.
    working = [[task for task in runs[0] if task.agent] or runs[0] for runs in groups]
    now = store.now()
    tasks = store.get_many_or_errors([members[0].task_id for members in working])
    for runs, members, task in zip(groups, working, tasks, strict=True):
        if not isinstance(task, Task):
            continue
        owner = members[0].owner
        ref = members[0].run
        run = Run.of(task_document(task))
        steps = []
        if ref.kind == "workflow" and (stored := store.workflows([ref.id])[0]):
            steps = store.members(stored.only_steps())
            run = Run.of(workflow_document(stored, steps, whole=False))
        running_steps = {step_name(name_of(member.task_id, ref.id)) for member in runs[0] if steps}
        titles = {step_name(step.name): step.display_name for step in steps}
        yield RunningRow(
            owner=run.title if owner.kind == "name" else owner.id,
            kind=owner.kind,
            page=ref.page,
            number=run.number if owner.kind == "job" else 0,
            createdAt=run.created_at,
            since=_working_since(run, now),
            others=len(runs) - 1,
            agents=sorted({member.agent for member in members if member.agent}),
            steps=[titles.get(key) or key for key in sorted(running_steps)],
            endedSteps=sum(step.status.final for step in steps),
            totalSteps=len(steps),
            progress=task.progress.document() if task.progress and len(members) == 1 else None,
            unreachableSince=task.unreachable_since,
        )
