"""Puts values into the task of a step: into its environment and keyword arguments, never into a script."""

import json
from collections.abc import Mapping
from dataclasses import replace
from typing import Any, NamedTuple

from common.domain.errors import InvalidWorkflow
from common.domain.task import Submission
from common.features.stage5.flows.references import BadValue
from common.features.stage5.jobs.job_run import JobRun
from common.features.stage5.trust import SHARED
from common.features.upgrades.versions import ENCODED
from common.store.codec import encode_submission
from common.text.phrases import phrase
from common.text.timestamps import to_seconds
from stage5_ops.automation.jobs.errors import InvalidParams
from stage5_ops.automation.jobs.flows.delivery import delivery_fields
from stage5_ops.automation.jobs.flows.steps import Step
from stage5_ops.automation.jobs.model import Job
from stage5_ops.automation.jobs.references.runs import may_have_gate
from stage5_ops.automation.jobs.runs import Revision, RunRequest, build_run
from stage5_ops.automation.jobs.values import read_params

BOUND = ("content", "env", "kwargs", "labels", "jobParams")
"""The fields of a task's hash that the parameters of a named job can change."""


def fields_of(task: Submission) -> dict[str, str]:
    """Return the hash of a new task."""
    flat = encode_submission(task)
    return dict(zip(flat[::2], flat[1::2], strict=True))


class Bound(NamedTuple):
    """A step's task with its parameters."""

    task: Submission
    """For the admission."""
    changes: dict[str, str]
    """The fields of its hash that differ from those of the step."""


class Binder:
    """Builds the task of one step, for any number of values."""

    def __init__(self, step: Step, shared: Mapping[str, str] | None = None) -> None:
        """`shared` has the fields with which all these tasks get their common values (sharing.py)."""
        # A retried task may have shared its earlier values.
        self._shared = shared or ({SHARED: "", "sharedBytes": "0"} if step.fields.get(SHARED) else {})
        step = replace(step, fields={**step.fields, **self._shared}) if self._shared else step
        self._task = task = step.task
        self._stored = step.fields
        self._job = Job.parse(step.plan.named) if step.plan.named else None
        self._template = task.as_submission().with_trust(task.trust)

    @property
    def has_gate(self) -> bool:
        """Whether the step names a job with a task, whose work must not be done twice."""
        return bool(self._job and may_have_gate(self._job))

    def bind(self, values: Mapping[str, Any]) -> Bound:
        """Return the task with these parameters. Raises InvalidWorkflow."""
        task = self._template
        if self._job and task.job_run:
            task = self._run_of(self._job, task.job_run, values)
            return Bound(task, {name: value for name, value in fields_of(task).items() if name in BOUND})
        try:
            changes = delivery_fields(self._stored, values)
        except BadValue as error:
            raise InvalidWorkflow(*error.args) from None
        names = changes.keys() & {"env", "kwargs", ENCODED}
        task = task.model_copy(update={name: json.loads(changes[name]) for name in names})
        return Bound(task, {**self._shared, **changes})

    def _run_of(self, job: Job, run: JobRun, values: Mapping[str, Any]) -> Submission:
        task, known = self._template, run.params.keys() - values.keys()
        values = read_params(job.params, values)
        request = RunRequest("", run.started_by, to_seconds(self._task.created_at), {**run.params, **values})
        try:
            built = build_run(Revision(run.job_id, run.revision, job), replace(request, stored=known))
        except InvalidParams as error:
            raise InvalidWorkflow(phrase("trouble.job", "job {}: {}", repr(run.job_id), str(error))) from None
        assert isinstance(built, Submission)  # noqa: S101
        assert built.job_run  # noqa: S101
        # The stored environment also has the variables of a schedule, and the labels may name a machine.
        changes = {
            "content": built.content,
            "env": task.env | built.env,
            "kwargs": built.kwargs,
            "labels": task.labels | built.labels,
        }
        return task.model_copy(update=changes).as_run(replace(built.job_run, approval=run.approval))
