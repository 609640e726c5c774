"""A workflow as people write it: up to 1,000 tasks, each with the names of the tasks that it needs."""

import hashlib
import json
import re
from collections.abc import Mapping
from difflib import get_close_matches
from graphlib import CycleError, TopologicalSorter
from typing import Annotated, Any, ClassVar, Self

from pydantic import Field, StringConstraints, ValidationInfo, field_validator, model_validator
from pydantic_core import to_json

from common.domain.errors import InvalidWorkflow
from common.domain.parsing.documents import DocumentReader
from common.domain.parsing.names import ProjectId
from common.domain.parsing.validation import DOCUMENT_CONFIG, BadField, checking
from common.domain.task import MAX_NEEDS
from common.features.notifications.receivers import NotifyField
from common.features.stage5.fields import LATE_AFTER, LateAfter
from common.features.stage5.files import FILES_OF_TASKS, BundleId, check_projects, nearest_files
from common.features.stage5.http_call import check_parameters
from common.features.stage5.jobs.job_run import MayBeRun
from common.features.stage5.teams.projects import PROJECT_FIELD, project_fields
from common.features.workflows.defaults import StepDefaults, overriding_fields, with_defaults
from common.features.workflows.step_spec import MAX_TASKS, WorkflowTaskSpec
from common.features.workflows.value_types import check_use, returned_type
from common.text.phrases import Phrase, phrase
from dts_client.list_params import is_element

LARGEST = 2_500_000
"""Bytes of a workflow."""
ID = r"[A-Za-z0-9][A-Za-z0-9._-]{0,83}"
NAME = r"[A-Za-z0-9][A-Za-z0-9_-]{0,35}"
WorkflowId = Annotated[str, StringConstraints(pattern=rf"^{ID}$")]
"""Short enough that the id of a task can contain it, and long enough for the runs of schedules."""
DEFAULTS = "env, secrets, retries, timeout and labels for all its tasks"
"""The description of `defaults`."""
TASKS_SCHEMA: dict[str, Any] = {"maxProperties": MAX_TASKS}
"""The limit in the JSON schema of `tasks`, where `coerce` reads it."""
_NOT_IN_TASKS = {
    "taskId": "the id of a task is made of the workflow's id and the task's name",
    "requestId": "give the workflow a workflowId: repeating the request is safe then",
    "project": "all tasks of a workflow belong to one project; write `project` beside `tasks`",
}


class Workflow(MayBeRun):
    """Tasks by their names. `needs` of a task are names of this workflow. Unknown fields are refused."""

    model_config = DOCUMENT_CONFIG
    has_parameters: ClassVar[bool] = False

    workflow_id: WorkflowId | None = Field(None, description="chosen by you, or by dts if it is left out")
    # Before `tasks`, whose validator reads it.
    defaults: StepDefaults | None = Field(None, description=DEFAULTS)
    tasks: dict[str, WorkflowTaskSpec] = Field(description="name -> task; up to 1,000", json_schema_extra=TASKS_SCHEMA)
    notify: NotifyField | None = Field(None, description="who is notified when the workflow as a whole fails")
    late_after: LateAfter | None = Field(None, description=LATE_AFTER)
    files: BundleId = Field("", description=FILES_OF_TASKS)
    project: ProjectId = Field(default="", description=PROJECT_FIELD)

    @field_validator("tasks", mode="before")
    @classmethod
    def _with_defaults(cls, tasks: Any, info: ValidationInfo) -> Any:
        """Copy `defaults` into the tasks. No other place does that."""
        if not (info.data.get("defaults") and isinstance(tasks, dict)):
            return tasks
        defaults = info.data["defaults"].document()
        if len(tasks) * len(to_json(defaults)) > LARGEST:
            english = "with a copy of `defaults` each, they have more than {} bytes; put large values into files"
            raise ValueError(phrase("workflow.large-defaults", english, LARGEST))
        if any(isinstance(task, WorkflowTaskSpec) for task in tasks.values()):
            raise TypeError("pass the tasks of a workflow with `defaults` as mappings")
        return {name: with_defaults(task, defaults) if isinstance(task, dict) else task for name, task in tasks.items()}

    @field_validator("tasks", mode="before")
    @classmethod
    def _without_ids(cls, tasks: Any) -> Any:
        for name, task in tasks.items() if isinstance(tasks, dict) else ():
            for field, instead in _NOT_IN_TASKS.items():
                if isinstance(task, dict) and task.get(field):
                    raise ValueError(f"{str(name)[:50]}.{field}: {instead}")
        return tasks

    @field_validator("tasks", mode="before")
    @classmethod
    def _counted(cls, tasks: Any) -> Any:
        # pydantic calls the last of these validators first. So no task of a workflow that has too many is read.
        if isinstance(tasks, dict):
            check_count(len(tasks))
        return tasks

    @field_validator("tasks")
    @classmethod
    def _named(cls, tasks: dict[str, WorkflowTaskSpec]) -> dict[str, WorkflowTaskSpec]:
        check_count(sum(task.shards or 1 for task in tasks.values()))
        for name in tasks:
            if not re.fullmatch(NAME, name):
                raise ValueError(
                    Phrase(
                        f"{name[:50]!r} can't be the name of a task: use up to 36 letters, digits, '_' and '-'",
                        "workflow.name",
                        name[:50],
                    )
                )
        return tasks

    @model_validator(mode="after")
    def _connected(self) -> Self:
        for name, task in self.tasks.items():
            if len(task.needs) > MAX_NEEDS and len(task.needs) - len(_in_lists(task)) > MAX_NEEDS:
                raise ValueError(
                    Phrase(
                        f"{name}.needs: names {len(task.needs)} tasks; at most {MAX_NEEDS} are allowed",
                        "workflow.needs",
                        name,
                        MAX_NEEDS,
                    )
                )
            for need in task.needs:
                if need not in self.tasks:
                    need_path = _path_of_need(task, need)
                    near = get_close_matches(need, self.tasks, n=1)
                    hint = Phrase(f"; did you mean {near[0]!r}?", "document.near", near[0]) if near else ""
                    why = phrase("workflow.unknown", "there is no task {} in this workflow{}", repr(need), hint)
                    raise BadField(("tasks", name, *need_path), why)
        try:
            self.in_order()
        except CycleError as error:
            circle = error.args[1][::-1]
            english = f"its tasks would wait for each other for ever: {' needs '.join(circle)}"
            need_path = ("tasks", circle[0], *_path_of_need(self.tasks[circle[0]], circle[1]))
            raise BadField(need_path, Phrase(english, "workflow.circle", " → ".join(circle))) from None
        return self

    @model_validator(mode="after")
    def _rollbacks_fit(self) -> Self:
        for name, task in self.tasks.items():
            if (source := self.tasks.get(task.reached)) and (source.reached or not source.on_each):
                english = "{} does not choose machines; name the step that has `onEach: true`, or a list of agents"
                raise BadField(("tasks", name, "onEach", "reached"), phrase("reference.reached", english, task.reached))
            if source and task.when == "success":
                english = (
                    "this step would run after a successful rollout. For a rollback, write `when: failure`; "
                    "for a clean-up, `when: always`; for a further step, the same `onEach` as in {}"
                )
                raise BadField(("tasks", name, "when"), phrase("reference.reached-when", english, task.reached))
            sees_all_failures = task.undoes and not task.written_needs
            sees_only_source = task.needs == [task.reached] and not sees_all_failures
            if source and source.allow_failure and task.when == "failure" and sees_only_source:
                english = "this step would never run, because {} has allowFailure; remove that, or this step"
                raise BadField(("tasks", name, "when"), phrase("reference.never-fails", english, repr(task.reached)))
        return self

    @model_validator(mode="after")
    def _values_fit(self) -> Self:
        for name, task in self.tasks.items():
            if task.http and not self.has_parameters:
                with checking("tasks", name):
                    check_parameters(task.http, {*task.param_names, *task.kwargs})
            for need_path, reference in task.references.items():
                with checking("tasks", name, *need_path):
                    if reference.task:
                        check_use(need_path[0], reference, returned_type(reference.task, self.tasks[reference.task]))
                        if self.tasks[reference.task].allow_failure and not reference.has_default:
                            english = "{} has allowFailure, so its value may be missing; give the reference a `default`"
                            raise ValueError(phrase("reference.may-fail", english, repr(reference.task)))
                    elif not (self.has_parameters or task.is_item(need_path)):
                        english = "only a job has parameters, and only the `params` of a forEach step have `item`"
                        raise ValueError(phrase("reference.no-job", english))
        return self

    @property
    def jobs(self) -> list[str]:
        """The ids of the jobs that its tasks name."""
        return sorted({task.job for task in self.tasks.values() if task.job})

    def tasks_with_files(self) -> dict[str, WorkflowTaskSpec]:
        """Return its tasks with the files that they inherit. Raises InvalidWorkflow if one needs files and has none."""
        try:
            # Not a validator: a workflow may still inherit the files of its schedule or job.
            check_projects({f"tasks.{name}": task for name, task in self.tasks.items() if task.dependencies}, self)
        except ValueError as error:
            raise InvalidWorkflow(*error.args) from None
        if not self.files:
            return dict(self.tasks)
        return {name: task.model_copy(update={"files": nearest_files(task, self)}) for name, task in self.tasks.items()}

    def in_order(self) -> list[str]:
        """Return the names of its tasks, each after those that it needs."""
        return list(TopologicalSorter({name: task.needs for name, task in self.tasks.items()}).static_order())

    @classmethod
    def parse(cls, raw: bytes | str) -> Self:
        """Read untrusted JSON. Raises InvalidWorkflow, whose text names each wrong field."""
        return _READER.parse(cls, raw)

    @classmethod
    def of(cls, values: Mapping[str, Any]) -> Self:
        """Read an object that was parsed before. Raises InvalidWorkflow."""
        return _READER.of(cls, values)

    def document(self) -> dict[str, Any]:
        """Return it as JSON has it, without default values and without its id. Its tasks have their real values."""
        tasks = {
            name: task.model_dump(mode="json", by_alias=True, exclude_defaults=True)
            for name, task in self.tasks.items()
        }
        for name, task in self.tasks.items():
            # For other steps, it makes no difference who has added a need.
            if not (task.may_be_unclear_rollback or task.undoes):
                continue
            if task.written_needs:
                tasks[name]["needs"] = task.written_needs
            else:
                del tasks[name]["needs"]
        own = {"notify": self.notify, "lateAfter": self.late_after, "files": self.files}
        own |= {"project": self.project} if project_fields(self.project) else {}
        document = {"tasks": tasks, **{name: value for name, value in own.items() if value}}
        if not (self.defaults and (defaults := self.defaults.document())):
            return document
        for name, task in self.tasks.items():
            tasks[name] |= overriding_fields(tasks[name], vars(task), defaults)
        return {"defaults": defaults, **document}

    def as_request(self) -> dict[str, Any]:
        """Return the `document` with which it is submitted."""
        document = self.document()
        for name, task in self.tasks.items():
            document["tasks"][name] |= task.given_priority() | task.given_retries()
        return document

    def check_size(self) -> None:
        """Raise InvalidWorkflow if it is too large to be stored."""
        _READER.check_size(self.document())

    def digest(self) -> str:
        """Return a short hash that is equal for workflows with the same definition."""
        document = self.document()
        for name, task in self.tasks.items():
            # A request that is repeated after an upgrade must have the digest that it had before 0.22.0.
            if task.needs:
                document["tasks"][name]["needs"] = task.needs
        if self.is_by_task:
            for part in (document, *document["tasks"].values()):
                part.pop("files", None)
            for name in filter(self._inherits_priority, self.tasks):
                document["tasks"][name].pop("priority", None)
            for name, task in self.tasks.items():
                document["tasks"][name].pop("env", None)
                if env := self._own_env(name, task.env):
                    document["tasks"][name]["env"] = env
        return hashlib.blake2b(json.dumps(document, sort_keys=True).encode(), digest_size=12).hexdigest()


def _in_lists(task: WorkflowTaskSpec) -> set[str]:
    """Return the steps whose values are elements of its lists. Like shards, they don't count toward MAX_NEEDS."""
    elements = (reference for name, reference in task.param_references.items() if is_element(name))
    return {link.task for reference in elements for link in reference.chain if link.task}


def _path_of_need(task: WorkflowTaskSpec, need: str) -> tuple[str, ...]:
    if need == task.reached:
        return "onEach", "reached"
    if need in (task.undoes or ()):
        return ("undoes",)
    return next((need_path for need_path, reference in task.references.items() if reference.task == need), ("needs",))


def check_count(count: int) -> None:
    """Raise ValueError if a workflow can't have so many tasks."""
    if not 1 <= count <= MAX_TASKS:
        raise ValueError(
            Phrase(f"there are {count:,}; a workflow has 1 to {MAX_TASKS:,} tasks", "workflow.count", MAX_TASKS, count)
        )


_READER = DocumentReader("workflow", InvalidWorkflow, WorkflowTaskSpec, LARGEST)


def check_id(workflow_id: str) -> str:
    """Return the id if it is valid. Raises InvalidWorkflow."""
    if not re.fullmatch(ID, workflow_id):
        raise InvalidWorkflow(
            f"{workflow_id[:100]!r} can't be the id of a workflow: use up to 84 letters, digits, '.', '_' and '-'"
        )
    return workflow_id
