"""Refuses the runs of a stored job whose starter has chosen the host that gets a secret.

New jobs with such a parameter are refused (http_hosts.py). A stored one runs with the values that admins have written
in definitions. The admission checks that, and the start gate again, because a step may get its value only later.
"""

from collections.abc import Iterator, Mapping
from contextlib import suppress
from functools import cached_property
from typing import Any

from common.domain.errors import Rejected
from common.domain.task import TaskSpec
from common.features.schedules.schedule import Schedule
from common.features.stage5.flows.references import ITEM, Reference, reference_in
from common.features.stage5.http_call import values_in
from common.features.stage5.jobs.job_run import JobRun
from common.features.stage5.jobs.parameter_values import as_text
from common.features.workflows.step_spec import WorkflowTaskSpec
from common.store.tasks import TaskStore
from common.text.phrases import phrase
from stage5_ops.automation.jobs.http_hosts import free_parameters
from stage5_ops.automation.jobs.model import Job
from stage5_ops.automation.jobs.store import JobStore

_REFUSAL = (
    "the parameter {0} chooses who gets the secret {1}, so the job {3} runs only with its default, or with a value "
    "that an admin has written in a schedule or job. To allow other values, an admin can give {0} {2}"
)


class ChosenHosts:
    """Use it for one request, because it reads each definition once. Raises Unavailable."""

    def __init__(self, store: TaskStore) -> None:
        self._store = store
        self._jobs = JobStore(store)
        self._refusals: dict[str, str] = {}

    def why_refused(self, task: TaskSpec, run: JobRun | None) -> str:
        """Return why this task of a run may not send its secrets; '' if it may."""
        if not (task.http and task.secrets and run and run.params):
            return ""
        # The items of a step have the same run.
        key = repr((run.job_id, run.revision, run.params))
        if key not in self._refusals:
            self._refusals[key] = self._why_run_is_refused(run)
        return self._refusals[key]

    def _why_run_is_refused(self, run: JobRun) -> str:
        stored = self._jobs.get(run.job_id)
        # Only an admin can let the run of a removed job have its secrets.
        if not stored:
            return ""
        if stored.revision != run.revision:
            stored = self._jobs.earlier(stored, run.revision) or stored
        try:
            job = stored.job
        except Rejected as error:
            return str(error)
        for task in job.tasks.values():
            for name, secret, limit in free_parameters(task, job.params):
                chosen = _texts(run.params.get(name)) - _texts(job.params[name].default)
                if chosen and chosen - _texts(list(self._written(run.job_id, name, set()))):
                    return phrase("http.chosen-host", _REFUSAL, name, secret, limit, run.job_id)
        return ""

    def _written(self, job_id: str, name: str, seen: set[tuple[str, str]]) -> Iterator[Any]:
        """Yield the values that the definitions of admins give to a parameter of a job."""
        if (job_id, name) in seen:
            return
        seen.add((job_id, name))
        job = self._trusted_jobs.get(job_id)
        if job and name in job.params:
            yield job.params[name].default
            if job.schedule:
                yield job.schedule.params.get(name)
            if job.after:
                yield from self._passed(job.after.params.get(name), job.after.job, seen)
        yield from (schedule.params.get(name) for schedule in self._trusted_schedules if schedule.job == job_id)
        for outer, step in self._steps(job_id):
            reference = reference_in(step.params.get(name))
            is_item = step.for_each is not None and (reference.param if reference else name) == ITEM
            yield from self._passed(step.for_each if is_item else step.params.get(name), outer, seen)

    def _passed(self, value: Any, outer: str, seen: set[tuple[str, str]]) -> Iterator[Any]:
        """Yield a constant, or the written values of the parameter of the job `outer` that it refers to."""
        reference = value if isinstance(value, Reference) else reference_in(value)
        if not reference:
            yield value
        elif reference.param:
            yield from self._written(outer, reference.param, seen)

    def _steps(self, job_id: str) -> Iterator[tuple[str, WorkflowTaskSpec]]:
        """Yield the steps that name a job, each after the id of its own job; '' in the workflow of a schedule."""
        workflows = [(outer, job.workflow) for outer, job in self._trusted_jobs.items()]
        for outer, workflow in (*workflows, *(("", schedule.workflow) for schedule in self._trusted_schedules)):
            if workflow:
                yield from ((outer, step) for step in workflow.tasks.values() if step.job == job_id)

    @cached_property
    def _trusted_jobs(self) -> Mapping[str, Job]:
        found = {}
        for stored in self._jobs.read(self._jobs.ids()):
            # A damaged definition gives no value.
            with suppress(Rejected):
                if stored and stored.trusted:
                    found[stored.job_id] = stored.job
        return found

    @cached_property
    def _trusted_schedules(self) -> list[Schedule]:
        found = []
        for stored in self._store.schedules(sorted(self._store.schedule_ids())):
            with suppress(Rejected):
                if stored and stored.trusted:
                    found.append(stored.schedule)
        return found


def _texts(value: Any) -> set[str]:
    """Return a value, or all single values in a list or an object, as a call gets them."""
    return {as_text(part) for _, part in values_in(value) if not isinstance(part, list | dict | None)}
