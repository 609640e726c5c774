"""The tasks that wait for an agent, and how a problem names their runs."""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Self

from common.domain.task import Task
from common.features.schedules.runs import TAG
from common.store.tasks import TaskStore
from common.strategies.pool import Requirements, requirements_of
from common.text.phrases import phrase
from stage5_ops.access.secrets.placement import SecretLabels
from stage5_ops.base.problems import Problem
from stage5_ops.base.runs import RunRef
from stage5_ops.system.problems.finding.store import SurveyStore
from stage5_ops.system.problems.finding.survey import Survey, listed, sentences

MOST_TASKS = 2000
"""How many tasks a round reads of each queue."""
MOST_RUNS = 50
"""How many runs a problem lists, beside one of each job and schedule."""


@dataclass(frozen=True, slots=True)
class Waiting:
    """A task that is ready to start, or that holds a slot, with the run that it belongs to."""

    task: Task
    requirements: Requirements
    run: RunRef
    schedule: str
    job: str
    has_more: bool = False
    """Whether tasks that were not read wait behind it."""

    @classmethod
    def of(cls, task: Task) -> Self:
        run = RunRef("workflow", task.workflow) if task.workflow else RunRef("task", task.task_id)
        tag = task.spec.tags.get(TAG, "")
        schedule = tag if run.id.startswith(f"{tag}.") else ""
        return cls(task, requirements_of(task), run, schedule, task.job.job_id if task.job else "")

    @property
    def name(self) -> str:
        """What people know its run by."""
        given = "" if self.task.spec.name == "task" else self.task.spec.name
        return self.job or self.schedule or self.task.workflow or given or self.task.task_id


class WaitingReader:
    """Reads a task again only after it has changed."""

    def __init__(self, store: TaskStore) -> None:
        self._store, self._records = store, SurveyStore(store)
        self._narrow = SecretLabels(store)
        self._read: dict[tuple[str, str], Waiting] = {}

    def read(self) -> tuple[list[Waiting], set[str]]:
        """Return the tasks, oldest first, and the ids of those that can't be read."""
        rows = self._records.waiting_tasks(MOST_TASKS)
        self._read = {row: self._read[row] for row in rows.items() if row in self._read}
        unread = {task_id for task_id, version in rows.items() if (task_id, version) not in self._read}
        for task in self._store.summaries(list(unread)):
            if task.task_id in unread:
                unread.remove(task.task_id)
                self._read[task.task_id, rows[task.task_id]] = Waiting.of(task)
        found = {waiting.task.task_id: waiting for waiting in self._read.values()}
        for task_id, (task, _) in self._narrow([waiting.task for waiting in found.values()]).items():
            found[task_id] = Waiting.of(task)
        for task_id, waiting in found.items():
            if rows[task_id].endswith("+"):
                found[task_id] = replace(waiting, has_more=True)
        return sorted(found.values(), key=lambda waiting: (waiting.task.created_at, waiting.task.task_id)), unread


def holding_up(survey: Survey, problem: Problem, tasks: Sequence[Waiting]) -> Problem:
    """Return the problem with the runs of these tasks, and note that it explains them."""
    if not tasks:
        return problem
    runs = {waiting.run.member: waiting.run for waiting in tasks}
    oldest = {(waiting.schedule, waiting.job): waiting.run.member for waiting in reversed(tasks)}
    shown = {*list(runs)[:MOST_RUNS], *oldest.values()}
    schedules = sorted({schedule for schedule, _ in oldest if schedule})
    survey.explained.update(runs)
    survey.explained.update(f"task:{waiting.task.task_id}" for waiting in tasks)
    survey.explained.update(f"schedule:{schedule}" for schedule in schedules)
    names = listed(list(dict.fromkeys(waiting.name for waiting in tasks)))
    if len(runs) == 1:
        held = phrase("found.run-waits", "1 run is waiting: {}.", names)
    elif any(waiting.has_more for waiting in tasks):
        held = phrase("found.more-runs-wait", "At least {} runs are waiting: {}.", len(runs), names)
    else:
        held = phrase("found.runs-wait", "{} runs are waiting: {}.", len(runs), names)
    return replace(
        problem,
        summary=sentences(problem.summary, held),
        runs=tuple(run for member, run in runs.items() if member in shown),
        schedules=tuple(schedules),
        jobs=tuple(sorted({job for _, job in oldest if job})),
    )
