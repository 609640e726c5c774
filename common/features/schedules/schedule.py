"""A schedule: a timetable, and the task, workflow or job that it runs."""

import hashlib
import json
import re
from typing import Any, Self

from pydantic import Field, field_validator, model_validator

from common.domain.errors import InvalidSchedule
from common.domain.parsing.validation import checking
from common.domain.task import TaskSpec
from common.features.notifications.receivers import NotifyField
from common.features.schedules.timetable import (
    ID,
    NOT_IN_TASKS,
    READER,
    Timetable,
)
from common.features.stage5.fields import LATE_AFTER, JobName, LateAfter, Params
from common.features.stage5.files import FILES_OF_TASKS, BundleId, check_projects
from common.features.stage5.http_call import check_parameters
from common.features.workflows.function_names import tasks_by_path
from common.features.workflows.workflow import Workflow
from common.text.phrases import Phrase, phrase


class Schedule(Timetable):
    """A schedule: a timetable, and the task, workflow or job that it runs."""

    task: TaskSpec | None = Field(None, description="the task of each run")
    workflow: Workflow | None = Field(None, description="instead of task: the workflow of each run")
    job: JobName | None = Field(None, description="instead of task: a job, whose newest revision runs (stage 5)")
    params: Params = Field(default_factory=dict, description="with job: the values of its parameters")
    notify: NotifyField | None = Field(None, description="who is notified when runs fail or are missed")
    late_after: LateAfter | None = Field(None, description=LATE_AFTER)
    start_by_next: bool = Field(
        default=False, description="with task: a run that has not started when the next one is due expires (stage 5)"
    )
    files: BundleId = Field("", description=FILES_OF_TASKS)

    @field_validator("task", mode="before")
    @classmethod
    def _without_times(cls, task: Any) -> Any:
        if not isinstance(task, dict):
            return task
        for name, instead in NOT_IN_TASKS.items():
            if task.get(name):
                raise ValueError(f"{name}: {instead}")
        return {name: value for name, value in task.items() if name not in NOT_IN_TASKS}

    @field_validator("workflow")
    @classmethod
    def _without_id(cls, workflow: Workflow | None) -> Workflow | None:
        if workflow and workflow.workflow_id:
            raise ValueError("workflowId: each run gets its own id, made of the schedule's id and its time")
        return workflow

    @property
    def start_within(self) -> float | None:
        """For how many seconds after its time a run may start; None without a limit."""
        return self.task.start_within if self.task else None

    @property
    def jobs(self) -> list[str]:
        """The ids of the jobs that it names, itself or in its workflow."""
        return [self.job] if self.job else self.workflow.jobs if self.workflow else []

    @model_validator(mode="after")
    def _creates_something(self) -> Self:
        if sum(work is not None for work in (self.task, self.workflow, self.job)) != 1:
            raise ValueError("say what it runs: either `task` with a command in `content`, or `workflow`, or `job`")
        if self.params and not self.job:
            raise ValueError("params: only a job has parameters; give a task `env` or `args`")
        if self.task:
            with checking("task"):
                check_parameters(self.task.http, self.task.kwargs)
        if self.start_by_next and not self.task:
            raise ValueError(
                "startByNext: it works only with `task`; give the tasks of a workflow or job `startWithin`"
            )
        if self.files and self.job:
            raise ValueError(phrase("field.files-beside-job", "files: a job gets only its own; add them to the job"))
        tasks = {".".join(path): task for path, task in tasks_by_path(self.task, self.workflow).items()}
        check_projects(tasks, self.workflow, self)
        return self

    @model_validator(mode="after")
    def _can_start(self) -> Self:
        within = self.start_within
        if within is not None and self.jitter >= within:
            raise ValueError(
                phrase(
                    "schedule.jitter", "jitter: it must be less than startWithin, because both count from the same time"
                )
            )
        if self.late_after and self.jitter >= self.late_after:
            english = "jitter: it must be less than lateAfter, because both count from the same time"
            raise ValueError(phrase("schedule.jitter-late", english))
        return self

    def document(self) -> dict[str, Any]:
        """Return the schedule as JSON values, without defaults."""
        fields = self.model_dump(mode="json", by_alias=True, exclude_defaults=True)
        if self.late_after:
            fields["lateAfter"] = _whole(self.late_after)
        if self.workflow:
            return fields | {"workflow": self.workflow.document()}
        if self.task:
            fields["task"] = {name: _whole(value) for name, value in fields["task"].items()}
        return fields

    def as_request(self) -> dict[str, Any]:
        """Return the `document`, with the defaults that have a meaning if they are written."""
        paused = {"paused": self.paused} if "paused" in self.model_fields_set else {}
        return with_given_retries(self.document(), self.task, self.workflow) | self.given_zone() | paused

    def check_size(self) -> None:
        """Raise InvalidSchedule if it is too large to be stored."""
        READER.check_size(self.document())

    def digest(self) -> str:
        """Return a short hash of all fields except `paused`."""
        fields = {name: value for name, value in self.document().items() if name != "paused"}
        return hashlib.blake2b(json.dumps(fields, sort_keys=True).encode(), digest_size=12).hexdigest()


def check_id(schedule_id: str) -> str:
    """Return the id if it is valid. Raises InvalidSchedule."""
    if not re.fullmatch(ID, schedule_id):
        raise InvalidSchedule(
            Phrase(
                f"{schedule_id[:100]!r} is not a valid schedule id: use up to 63 letters, digits, dots, '_' and '-'",
                "schedule.id",
                schedule_id[:100],
            )
        )
    return schedule_id


def with_given_retries(document: dict[str, Any], task: TaskSpec | None, workflow: Workflow | None) -> dict[str, Any]:
    """Add each `retries: 0` that was written to the document of a job or schedule."""
    for path, step in tasks_by_path(task, workflow).items():
        fields = document["workflow"]["tasks"][path[-1]] if workflow else document["task"]
        fields.update(step.given_retries())
    return document


def _whole(value: Any) -> Any:
    """Convert 60.0 to 60."""
    return int(value) if isinstance(value, float) and value.is_integer() else value
