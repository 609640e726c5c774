"""For `dts doctor`: which jobs and schedules are trusted, pass empty values, or lack results of steps. Internal."""

from collections.abc import Iterator
from contextlib import suppress
from functools import cache
from typing import NamedTuple

from common.domain.errors import Rejected
from common.domain.stage5.job_run import JobRun
from common.domain.stage5.trust import Trust
from common.domain.versions import JOBS
from common.domain.workflows.workflow import Workflow
from common.process.settings import Settings
from common.store.tasks import TaskStore
from dts_tools.doctor.verdicts import CheckResult, ok, warn
from stage5_ops.automation.jobs.inputs import decide_inputs, listed
from stage5_ops.automation.jobs.protection import Protection
from stage5_ops.automation.jobs.references.checks import stored_jobs
from stage5_ops.automation.jobs.references.empty_values import empty_values
from stage5_ops.automation.jobs.references.runs import Lookup, find
from stage5_ops.automation.jobs.store import JobStore

SECTION = "jobs"


class _Definition(NamedTuple):
    kind: str
    id: str
    trust: Trust
    workflow: Workflow | None


def checks(store: TaskStore, _settings: Settings) -> Iterator[CheckResult]:
    """Yield a warning for each step that gets no results of a step that it needs. Raises Unavailable."""
    if JOBS not in store.used_features():
        return
    lookup, protection = stored_jobs(store), Protection(store)
    is_protected = cache(lambda job_id: bool(protection.why(job_id, None)))
    definitions = list(_definitions(store, lookup))
    for one in definitions:
        # A missing job is reported as trouble of its schedule.
        with suppress(Rejected):
            steps = decide_inputs(_marked(one, one.workflow, lookup), is_protected).tasks if one.workflow else {}
            for name, step in steps.items():
                if step.trust and step.trust.withheld:
                    seen = f"its protected step {name} gets no results of {step.trust.withheld}"
                    what = "the jobs of those steps" if one.trust.trusted else f"this {one.kind}"
                    advice = f"if it needs them, check {what}, and store that as an admin, for example by `dts apply`"
                    yield warn(f"{one.kind} {one.id}", seen, advice)
    yield from _empty_values(store, lookup)
    untrusted = [f"{one.kind} {one.id}" for one in definitions if not one.trust.trusted]
    yield ok("trust", f"not stored by an admin: {listed(untrusted)}" if untrusted else "all were stored by admins")


def _empty_values(store: TaskStore, lookup: Lookup) -> Iterator[CheckResult]:
    found = {}
    for job_id in JobStore(store).ids():
        with suppress(Rejected):
            found[f"job {job_id}"] = empty_values(lookup, job_id, find(lookup, job_id).job)
    for stored in store.schedules(sorted(store.schedule_ids())):
        with suppress(Rejected, ValueError):
            if stored and not stored.owned_by_job:
                name = stored.due.schedule_id
                found[f"schedule {name}"] = empty_values(lookup, name, stored.schedule)
    for name, values in found.items():
        for field, job_id in values:
            advice = f"give it a value, or write `allowEmpty: true` for that parameter of the job {job_id}"
            yield warn(name, f"{field} is empty, but the job {job_id} requires it", advice)


def _definitions(store: TaskStore, lookup: Lookup) -> Iterator[_Definition]:
    for job_id in JobStore(store).ids():
        with suppress(Rejected):
            revision = find(lookup, job_id)
            yield _Definition("job", job_id, revision.trust, revision.job.workflow)
    for stored in store.schedules(sorted(store.schedule_ids())):
        with suppress(Rejected, ValueError):
            if stored and not (schedule := stored.schedule).job:
                yield _Definition("schedule", stored.due.schedule_id, stored.due.trust, schedule.workflow)


def _marked(one: _Definition, workflow: Workflow, lookup: Lookup) -> Workflow:
    """Return it with the marks that a run would have. A real run can't be built without its parameters."""
    own = JobRun(one.id, 0, {}, "") if one.kind == "job" else None
    tasks = {
        name: task.as_run(JobRun(task.job, 0, {}, "")).with_trust(find(lookup, task.job).trust)
        if task.job
        else task.as_run(own)
        for name, task in workflow.tasks.items()
    }
    return workflow.model_copy(update={"tasks": tasks}).as_run(own).with_trust(one.trust)
