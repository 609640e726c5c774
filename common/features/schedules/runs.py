"""The runs of a schedule: one task or workflow for each of its times."""

from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any, Self

from common.domain.task import Submission, TaskSpec
from common.features.schedules.schedule import Schedule
from common.features.schedules.timing import format_time, jitter_delay
from common.features.stage5.fields import shortest
from common.features.stage5.files import nearest_files
from common.features.workflows.workflow import Workflow

SCHEDULED_AT = "TASK_SCHEDULED_AT"
"""The environment variable with the time for which a run was scheduled."""
TAG = "schedule"
"""The tag of all runs; its value is the schedule's id."""
MOST_TAGS = 20
"""How many tags a task may have."""
MANUAL, BACKFILL = ".run", "*"


@dataclass(frozen=True, slots=True, order=True)
class PendingRun:
    """A run that may have to wait for others: its time in seconds since 1970, and how it was requested."""

    time: int
    how: str = ""
    """'' for the schedule itself, MANUAL, or BACKFILL."""

    def __str__(self) -> str:
        return f"{datetime.fromtimestamp(self.time, UTC):%Y%m%dT%H%M%SZ}{self.how}"

    @classmethod
    def parse(cls, text: str) -> Self:
        """Parse the text that `str` returns. Raises ValueError."""
        moment = datetime.fromisoformat(text[:16]).replace(tzinfo=UTC)
        return cls(int(moment.timestamp()), text[16:])

    def run_of(self, schedule_id: str) -> str:
        """Return the id of the run's task."""
        return f"{schedule_id}.{str(self).removesuffix(BACKFILL)}"


def build_run(schedule: Schedule, schedule_id: str, turn: PendingRun) -> Submission | Workflow:
    """The task or the workflow of one run. Tasks have its nominal time in TASK_SCHEDULED_AT."""
    return (
        _workflow_of(schedule, schedule.workflow, schedule_id, turn)
        if schedule.workflow
        else build_submission(schedule, schedule_id, turn)
    )


def build_submission(schedule: Schedule, schedule_id: str, turn: PendingRun) -> Submission:
    """Return the task of one run. Its environment has TASK_SCHEDULED_AT, and startWithin counts from that time."""
    task = schedule.task
    if task is None:
        raise ValueError(f"schedule {schedule_id} creates workflows")
    values = {name: getattr(task, name) for name in task.model_fields_set} | run_fields(task, schedule_id, turn)
    values.setdefault("name", schedule_id)
    if schedule.notify:
        values.setdefault("notify", schedule.notify)
    if schedule.files:
        values["files"] = nearest_files(task, schedule)
    if schedule.late_after:
        values["late_after"] = shortest(task.late_after, schedule.late_after)
    if not turn.how and (deadline := _start_deadline(schedule, schedule_id, turn.time)):
        values.pop("start_within", None)
        values["start_by"] = format_time(deadline)
    return Submission.of(task_id=turn.run_of(schedule_id), **values)


def _start_deadline(schedule: Schedule, schedule_id: str, time: int) -> int | None:
    """Return by when the run for this time must start, according to startWithin and startByNext."""
    deadlines = [] if schedule.start_within is None else [time + int(schedule.start_within)]
    if schedule.start_by_next and (following := schedule.timing.next(time)):
        delay = jitter_delay(schedule_id, schedule.jitter, following, schedule.timing.next(following))
        deadlines.append(following + int(delay))
    return min(deadlines, default=None)


def _workflow_of(schedule: Schedule, workflow: Workflow, schedule_id: str, turn: PendingRun) -> Workflow:
    tasks = {
        name: task if task.job else task.model_copy(update=run_fields(task, schedule_id, turn))
        for name, task in workflow.tasks.items()
    }
    own = {"workflow_id": turn.run_of(schedule_id), "tasks": tasks, "notify": workflow.notify or schedule.notify}
    own["files"] = workflow.files or schedule.files
    # Its tasks have these values already.
    own["defaults"] = None
    return workflow.model_copy(update=own | {"late_after": shortest(workflow.late_after, schedule.late_after)})


def run_fields(task: TaskSpec, schedule_id: str, turn: PendingRun) -> dict[str, Any]:
    """Return the task's `env` with its nominal time, and its `tags` with that of its schedule."""
    values = {"env": {**task.env, SCHEDULED_AT: format_time(turn.time)}}
    if len(task.tags) < MOST_TAGS:
        values["tags"] = {TAG: schedule_id, **task.tags}
    return values
