"""A job as people write it: a task or workflow with a name and parameters."""

import hashlib
import json
import re
from collections.abc import Mapping
from contextlib import suppress
from typing import Annotated, Any, ClassVar, Literal, Self

from pydantic import BaseModel, Field, StringConstraints, field_validator, model_validator
from pydantic_core import to_json

from common.domain.errors import InvalidJob
from common.domain.parsing.coercion import coerce_parameter
from common.domain.parsing.documents import DocumentReader
from common.domain.parsing.validation import DOCUMENT_CONFIG, checking
from common.domain.task import TaskSpec
from common.domain.task_fields import TOO_LARGE_HINT
from common.domain.task_limits import MAX_CONTENT
from common.features.notifications.receivers import NotifyField, NotifyValue
from common.features.schedules.schedule import with_given_retries
from common.features.schedules.timetable import ID, LARGEST, Timetable, load_zone
from common.features.stage5.fields import LATE_AFTER, LateAfter
from common.features.stage5.files import FILES_OF_TASKS, BundleId, bundles_of, check_projects
from common.features.stage5.jobs.parameter_names import check_names
from common.features.workflows.defaults import StepDefaults
from common.features.workflows.step_spec import WorkflowTaskSpec
from common.features.workflows.workflow import DEFAULTS, TASKS_SCHEMA, Workflow
from common.text.durations import parse_duration
from common.text.phrases import Phrase, in_sequence, phrase
from common.text.syntax.json_reader import load_json
from common.text.syntax.values import BadSyntax, DuplicateKey, without_keys
from stage5_ops.automation.jobs.after import After, Leaders
from stage5_ops.automation.jobs.approval import Approval, ApprovalField
from stage5_ops.automation.jobs.hook import Hook
from stage5_ops.automation.jobs.parameter_uses import Content, Env, Labels, check_uses
from stage5_ops.automation.jobs.parameters import Parameter
from stage5_ops.automation.jobs.patterns import MAX_SIZE, size_of
from stage5_ops.automation.jobs.values import MAX_BYTES, problems_of, undeclared, variable_of

MAX_PARAMETERS = 50
MAX_TASK_BYTES = MAX_CONTENT - 3 * MAX_BYTES
"""The largest task of a job with parameters. Their values and names must fit beside it, for a function twice."""
MAX_VARIABLES = 900
MIN_KEEP = 3600
"""In seconds. It also refuses `6m`, which is meant as months."""
JobId = Annotated[str, StringConstraints(pattern=rf"^{ID}$")]
"""Like the id of a schedule, because a job's own schedule has the job's id."""
RESPONSE_FIELDS = frozenset(
    {
        "kind",
        "revision",
        "source",
        "createdAt",
        "updatedAt",
        "updatedBy",
        "next",
        "nextRun",
        "schedules",
        "paused",
        "trouble",
        "runs",
        "allowedAgents",
        "lastSkip",
        "warnings",
        "effective",
        "project",
    }
)
"""The fields that answers have beside the definition."""
_UNPRINTABLE = re.compile(r"[\x00-\x1f\x7f-\x9f\u200b\u2028-\u202e\u2066-\u2069\ufeff]")
"""Not `str.isprintable`, which refuses Chinese spaces, and depends on the version of Python for emoji."""
_NOT_IN_TASKS = {
    "taskId": phrase("job.own-id", "each run gets its own id"),
    "requestId": phrase("job.request-id", "give it when you start a run"),
    "startAt": phrase("job.start-at", "it would fit only one run; give the job a `schedule`"),
    "startBy": phrase("job.start-by", "it would fit only one run; write startWithin"),
    "needs": phrase("job.needs", "it would fit only one run; write a `workflow` instead of `task`"),
    "approval": phrase("job.approval", "write it beside `task`, not inside it"),
}


class JobTask(TaskSpec):
    """The task of a job. By default it keeps running while its agent is unreachable."""

    on_agent_lost: Literal["requeue", "fail", "wait"] = "wait"
    content: Content = ""
    env: Env = Field(default_factory=dict)
    labels: Labels = Field(default_factory=dict)


class JobWorkflowTask(WorkflowTaskSpec):
    """A task in the workflow of a job. By default it keeps running while its agent is unreachable."""

    on_agent_lost: Literal["requeue", "fail", "wait"] = "wait"
    content: Content = ""
    env: Env = Field(default_factory=dict)
    labels: Labels = Field(default_factory=dict)
    approval: ApprovalField = Field(None, description="a second person must approve it, once its needs are met")


class JobStepDefaults(StepDefaults):
    """Values for all steps of a job. Maps are merged, and a step's own value wins."""

    env: Env = Field(default_factory=dict, description="variables of each step")
    labels: Labels = Field(default_factory=dict, description="only agents with these labels run the steps")


class JobWorkflow(Workflow):
    """The workflow of a job."""

    has_parameters: ClassVar[bool] = True
    defaults: JobStepDefaults | None = Field(None, description=DEFAULTS)
    tasks: dict[str, JobWorkflowTask] = Field(  # type: ignore[assignment]
        description="name -> task; up to 1,000", json_schema_extra=TASKS_SCHEMA
    )


class JobSchedule(Timetable):
    """When a job runs by itself, and with which parameters."""

    params: dict[str, Any] = Field(default_factory=dict, description="the values for each run")
    notify: NotifyField | None = Field(None, description="who is notified when runs fail or are missed")
    late_after: LateAfter | None = Field(None, description=LATE_AFTER)


class Job(BaseModel):
    """A task or workflow with parameters. Unknown fields and wrong types are refused."""

    model_config = DOCUMENT_CONFIG

    job_id: JobId | None = Field(None, description="its name; in the API, the path has it")
    title: str = Field("", max_length=100, description="its name for people, in any language; shown instead of the id")
    description: str = Field("", max_length=2000, description="what it does, for those who run it")
    params: dict[str, Parameter] = Field(
        default_factory=dict, max_length=MAX_PARAMETERS, description="name -> parameter, in the order of the form"
    )
    timezone: str | None = Field(None, max_length=100, description="the time zone of `today`, like Europe/Berlin")
    files: BundleId = Field("", description=FILES_OF_TASKS)
    task: JobTask | None = Field(None, description="the task of each run")
    workflow: JobWorkflow | None = Field(None, description="instead of task: the workflow of each run")
    schedule: JobSchedule | None = Field(None, description="when it runs by itself")
    after: After | None = Field(None, description="the jobs that it follows: a name, a list, or these fields")
    late_after: LateAfter | None = Field(None, description=LATE_AFTER)
    receivers: NotifyField | None = Field(
        None, alias="notify", exclude=True, description="who is notified; it is stored in its task or workflow"
    )
    approval: ApprovalField = Field(None, description="a second person must approve each run")
    hook: Hook | None = Field(None, description="lets signed requests of GitHub, GitLab and others start it")
    one_at_a_time: bool | None = Field(
        None, description="each run waits until the earlier ones have ended; the default with `onEach`"
    )
    repair: Literal["last", "all"] | None = Field(
        None, description="`last`: the next success makes up for a failure. `all`: each day counts"
    )
    once: list[str] | None = Field(
        None, max_length=MAX_PARAMETERS, description="only one run may succeed for the same values of these parameters"
    )
    formerly: JobId | None = Field(
        None, description="its earlier id; it replaces that job, and keeps its done and open days and its pauses"
    )
    any_input: bool = Field(False, description="as a step, it accepts the results of any task, also of untrusted ones")
    keep: str | None = Field(
        None, max_length=50, description="how long the archive keeps its runs, like 30d; the last ten always stay"
    )

    @field_validator("title")
    @classmethod
    def _printable(cls, title: str) -> str:
        title = title.strip()
        if _UNPRINTABLE.search(title):
            raise ValueError(phrase("job.title", "must be one line of text, without control characters"))
        return title

    @field_validator("timezone")
    @classmethod
    def _a_zone(cls, name: str | None) -> str | None:
        return None if name is None else load_zone(name).info.key

    @model_validator(mode="after")
    def _one_zone(self) -> Self:
        if self.schedule and self.timezone and self.timezone != self.schedule.timezone:
            english = "schedule.timezone: it is {0}, but the job has {1}; write `timezone: {1}` in the schedule too"
            raise ValueError(phrase("job.two-zones", english, self.schedule.timezone, self.timezone))
        return self

    @field_validator("keep", mode="before")
    @classmethod
    def _a_duration(cls, keep: Any) -> Any:
        # A bare number is refused: who writes `keep: 30` may mean days or runs, and would lose both.
        if keep is not None and not (isinstance(keep, str) and (parse_duration(keep) or 0) >= MIN_KEEP):
            raise ValueError(phrase("job.keep", "must be a duration of at least one hour, like 12h, 30d or 520w"))
        return keep

    @field_validator("once", mode="before")
    @classmethod
    def _a_list(cls, once: Any) -> Any:
        # In a file, `true` is coerced to a list of texts.
        if isinstance(once, bool) or once in ([], ["true"], ["false"]):
            english = "name the parameters that say which work a run does, like `once: [day]`"
            raise ValueError(phrase("job.once-names", english))
        return [once] if isinstance(once, str) else once

    @model_validator(mode="after")
    def _each_day_counts(self) -> Self:
        """Store the `repair` that `once` implies."""
        for name in self.once or ():
            if name not in self.params:
                raise ValueError(
                    phrase("job.once-param", "once: {} {}", repr(name[:70]), undeclared(name, self.params))
                )
        if self.once and self.repair == "last":
            english = "repair: with `once`, each day counts. Remove `repair: last`, or `once`"
            raise ValueError(phrase("job.once-repair", english))
        if self.once:
            vars(self).update(repair="all")
            self.model_fields_set.add("repair")
        return self

    @field_validator("after", mode="before", json_schema_input_type=After | Leaders | None)
    @classmethod
    def _with_fields(cls, after: Any) -> Any:
        return after if after is None or isinstance(after, dict | After) else {"job": after}

    @field_validator("schedule", mode="before")
    @classmethod
    def _not_only_times(cls, schedule: Any) -> Any:
        if not isinstance(schedule, str | list):
            return schedule
        fields = "{cron: [EXPRESSION, ...]}"
        if isinstance(schedule, str):
            fields = f"{{{'every' if parse_duration(schedule) else 'cron'}: {schedule[:100]!r}}}"
        raise ValueError(phrase("job.schedule-fields", "write its fields, like `schedule: {}`", fields))

    @field_validator("params")
    @classmethod
    def _named(cls, params: dict[str, Parameter]) -> dict[str, Parameter]:
        check_names(params)
        if sum(size_of(parameter.pattern) for parameter in params.values() if parameter.pattern) > 2 * MAX_SIZE:
            raise ValueError(
                Phrase("their patterns are too large together; write + or * instead of {n,m}", "job.patterns")
            )
        return params

    @field_validator("task", mode="before")
    @classmethod
    def _for_many_runs(cls, task: Any) -> Any:
        for name, instead in _NOT_IN_TASKS.items():
            if isinstance(task, dict) and task.get(name):
                raise ValueError(phrase("in-field", "{}: {}", name, instead))
        return task

    @model_validator(mode="after")
    def _consistent(self) -> Self:
        if (self.task is None) == (self.workflow is None):
            raise ValueError(
                Phrase("say what it runs: either `task` with a command in `content`, or `workflow`", "job.what")
            )
        if self.workflow and self.workflow.workflow_id:
            raise ValueError(phrase("job.workflow-id", "workflow.workflowId: each run gets its own id"))
        for path, task in self.tasks.items():
            self._check_collisions(path, task)
            with checking(*path.split(".")):
                check_uses(task, self.params)
            if self.params:
                _check_room(path, task)
        check_projects(self.tasks, self.workflow, self)
        if self.hook:
            self.hook.check_params(self.params)
        if self.schedule and (problems := problems_of(self.params, self.schedule.params, stored=self.params)):
            each = (phrase("in-field", "{}: {}", f"schedule.params.{name}", why) for name, why in problems.items())
            raise ValueError(in_sequence(each))
        return self

    @model_validator(mode="after")
    def _move_receivers(self) -> Self:
        """Store `notify` in the task or workflow, where the guards look for it."""
        if self.receivers and (runs := self.task or self.workflow):
            field = "task" if self.task else "workflow"
            if runs.notify:
                english = "notify: `{}` has this field too; list all receivers in one place"
                raise ValueError(phrase("job.notify-twice", english, field))
            vars(self).update({field: runs.model_copy(update={"notify": self.receivers}), "receivers": None})
        return self

    def _check_collisions(self, path: str, task: TaskSpec) -> None:
        variables = {"env": task.env, **_secrets_of(task)}
        for name in self.params:
            for field, used in variables.items():
                if variable_of(name) in used:
                    raise ValueError(
                        Phrase(
                            f"{path}.{field}: {variable_of(name)} is the parameter {name!r}; rename one",
                            "job.variable",
                            path,
                            field,
                            name,
                        )
                    )
            if name in task.kwargs:
                raise ValueError(
                    Phrase(
                        f"{path}.kwargs: {name!r} is also a parameter; give the parameter a default instead",
                        "job.kwargs",
                        path,
                        name,
                    )
                )

    @property
    def tasks(self) -> dict[str, TaskSpec]:
        """Its tasks by their paths in the document: `task`, or `workflow.tasks.NAME`."""
        if self.workflow:
            return {f"workflow.tasks.{name}": task for name, task in self.workflow.tasks.items()}
        return {"task": self.task} if self.task else {}

    @property
    def step_jobs(self) -> list[str]:
        """The jobs that its steps name."""
        return self.workflow.jobs if self.workflow else []

    @property
    def named_jobs(self) -> list[str]:
        """The jobs that its steps and its `after` name."""
        return [*self.step_jobs, *(self.after.jobs if self.after else ())]

    @property
    def bundles(self) -> list[str]:
        """The ids in all its `files` fields."""
        return bundles_of(self, self.workflow, *self.tasks.values())

    @property
    def has_secrets(self) -> bool:
        """Whether one of its tasks gets a secret."""
        return any(names for task in self.tasks.values() for names in _secrets_of(task).values())

    @property
    def approvals(self) -> list[Approval]:
        """Its own approval, and those of its tasks."""
        return [
            part.approval for part in (self, *(self.workflow.tasks.values() if self.workflow else ())) if part.approval
        ]

    @property
    def notify(self) -> list[NotifyValue]:
        """All its `notify` fields."""
        return [part.notify for part in (*self.tasks.values(), self.workflow, self.schedule) if part and part.notify]

    @property
    def needs_admin(self) -> bool:
        """Whether only admins may write or delete it, whatever else is stored (see protection.py)."""
        return self.has_secrets or bool(self.approvals) or self.hook is not None

    @property
    def schedule_zone(self) -> str:
        """The time zone of its own schedule, or UTC."""
        return self.schedule.timezone if self.schedule else "UTC"

    @classmethod
    def parse(cls, raw: bytes | str) -> Self:
        """Read untrusted JSON. Raises InvalidJob, which names each invalid field."""
        return _READER.parse(cls, raw)

    @classmethod
    def of(cls, values: Mapping[str, Any]) -> Self:
        """Like `parse`, for an object instead of JSON text."""
        return _READER.of(cls, _with_typed_schedule(values))

    @classmethod
    def of_document(cls, document: Mapping[str, Any]) -> Self:
        """Like `of`, for an answer of the API: fields that only answers have are ignored."""
        return cls.of({name: value for name, value in document.items() if name not in RESPONSE_FIELDS})

    @classmethod
    def parse_document(cls, raw: bytes | str) -> Self:
        """Like `parse`, but an answer of the API can be sent back: fields that only answers have are ignored."""
        try:
            return cls.parse(raw)
        except InvalidJob:
            with suppress(BadSyntax, DuplicateKey, UnicodeError, RecursionError):
                if isinstance(values := load_json(raw), dict) and "revision" in values:
                    return cls.of_document(values)
            raise

    def document(self) -> dict[str, Any]:
        """Return it as JSON values, without its id and without defaults. Parameters always have their type."""
        fields = self.model_dump(mode="json", by_alias=True, exclude_defaults=True, exclude={"job_id"})
        if self.params:
            fields["params"] = {
                name: {"type": parameter.type} | fields["params"][name] for name, parameter in self.params.items()
            }
        if self.workflow:
            fields["workflow"] = self.workflow.document()
        if self.schedule and "paused" in self.schedule.model_fields_set:
            # `paused: false` resumes the schedule; without the field, a pause stays.
            fields["schedule"]["paused"] = self.schedule.paused
        return fields

    def as_request(self) -> dict[str, Any]:
        """Return the `document`, with each `retries` and the schedule's `timezone` if written, even as defaults."""
        fields = with_given_retries(self.document(), self.task, self.workflow)
        if self.schedule:
            fields["schedule"] |= self.schedule.given_zone()
        return fields

    def check_size(self) -> None:
        """Raise InvalidJob if it is too large to be stored."""
        _READER.check_size(self.document())

    def digest(self) -> str:
        """Return a short hash that is equal for jobs that say the same, with their parameters in the same order."""
        text = json.dumps([self.document(), list(self.params)], sort_keys=True)
        return hashlib.blake2b(text.encode(), digest_size=12).hexdigest()


_PARTS: dict[str, type[BaseModel]] = {
    "params": Parameter,
    "schedule": JobSchedule,
    "approval": Approval,
    "hook": Hook,
    "after": After,
}
_READER = DocumentReader("job", InvalidJob, TaskSpec, LARGEST, _PARTS, not_in_task=_NOT_IN_TASKS)


def check_id(job_id: str) -> str:
    """Return the id if it is valid. Raises InvalidJob."""
    if not re.fullmatch(ID, job_id):
        raise InvalidJob(
            f"{job_id[:100]!r} is not a valid job id: use up to 63 letters, digits, '.', '_' and '-', "
            "with a letter or digit first"
        )
    return job_id


def _with_typed_schedule(values: Mapping[str, Any]) -> Mapping[str, Any]:
    """Convert the values in a job's own schedule like defaults. The copy keeps the lines of a file."""
    match values:
        case {"params": dict(declared), "schedule": {"params": dict(given)}}:
            job, schedule, typed = (
                without_keys(mapping, frozenset()) for mapping in (values, values["schedule"], given)
            )
            for name, value in given.items():
                if isinstance(declared.get(name), dict):
                    typed[name] = coerce_parameter(value, declared[name])
            job["schedule"], schedule["params"] = schedule, typed
            return job
    return values


def _check_room(path: str, task: TaskSpec) -> None:
    """Raise ValueError if a run could exceed the limits of a task. Runs are not validated again."""
    size = len(to_json([task.content, task.args, task.kwargs, task.env]))
    if size > MAX_TASK_BYTES or max(len(task.env), len(task.kwargs)) > MAX_VARIABLES:
        raise ValueError(
            Phrase(
                f"{path}: it leaves no room for the parameters; content, args and env can have "
                f"{MAX_TASK_BYTES:,} bytes "
                f"and {MAX_VARIABLES} variables. {TOO_LARGE_HINT}",
                "job.no-room",
                path,
                MAX_TASK_BYTES,
                MAX_VARIABLES,
            )
        )


def _secrets_of(task: TaskSpec) -> dict[str, Mapping[str, str]]:
    return {"secrets": task.secrets, "secretFiles": task.secret_files}
