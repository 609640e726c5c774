"""Checks that jobs, and the schedules and workflow jobs that name them, fit each other. Internal.

The checks run before a change, not in its script. If two changes race, the schedule shows trouble and its times wait.
"""

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import cache, partial

from common.domain.errors import InvalidSchedule, InvalidWorkflow, Rejected
from common.domain.schedules.runs import PendingRun
from common.domain.schedules.schedule import Schedule
from common.domain.workflows.workflow import WorkflowTaskSpec
from common.store.tasks import TaskStore
from common.transports.redis.client import redis_errors
from stage5_ops.automation.jobs.errors import InvalidJob
from stage5_ops.automation.jobs.model import Job
from stage5_ops.automation.jobs.own_schedule import own_schedule, why_id_is_taken
from stage5_ops.automation.jobs.protection import NAMED, current_job
from stage5_ops.automation.jobs.references.empty_values import why_newly_empty
from stage5_ops.automation.jobs.references.runs import Lookup, find_task_job, passed_on, scheduled_run
from stage5_ops.automation.jobs.runs import Revision
from stage5_ops.automation.jobs.store import JobStore
from stage5_ops.automation.jobs.values import problems_of
from stage5_ops.base.job_keys import JobKeys

SHOWN = 5
"""How many problems an error lists."""
ANY_TIME = PendingRun(1_800_000_000)
_TEXTS = {"text", "choice"}


@dataclass(frozen=True, slots=True)
class BrokenReference:
    """Why a job or a schedule could not run."""

    message: str
    """It begins with the `kind` and the `id`, like `schedule 'nightly': `."""
    kind: str
    id: str
    jobs: Sequence[str] = ()
    """The jobs that it refers to, and that may be the cause."""


def stored_jobs(store: TaskStore) -> Lookup:
    """Return a lookup that reads each job once. It raises InvalidJob if this version can't read one."""

    @cache
    def lookup(job_id: str) -> Revision | None:
        stored = current_job(store, job_id)
        return stored.current if stored else None

    return lookup


def check_job_change(store: TaskStore, job_id: str, job: Job | None) -> None:
    """Raise InvalidJob if storing this job, or deleting it for None, would leave something that can't run."""
    if problems := problems_after(store, {job_id: job}, {}):
        more = f"; and {len(problems) - SHOWN} more" if problems[SHOWN:] else ""
        shown = "; ".join(one.message for one in problems[:SHOWN])
        raise InvalidJob(f"the job was not {'stored' if job else 'deleted'}: {shown}{more}")


def problems_after(
    store: TaskStore, jobs: Mapping[str, Job | None], schedules: Mapping[str, Schedule | None]
) -> list[BrokenReference]:
    """Return what could not run after all these changes. None stands for a deletion."""
    before = stored_jobs(store)

    def after(job_id: str) -> Revision | None:
        if job_id not in jobs:
            return before(job_id)
        job = jobs[job_id]
        return Revision(job_id, 0, job) if job else None

    empty = partial(why_newly_empty, store, before, after)
    written: list[tuple[str, Job | Schedule | None]] = [*jobs.items(), *schedules.items()]
    problems = [found for name, one in written if one and (found := _check(after, name, one, empty))]
    problems += _shared_ids(store, jobs, schedules)
    changed = {name for name, job in jobs.items() if _affects_others(before, name, job)}
    if not changed:
        return problems
    users = {name: job for name, job in _jobs_naming(store, changed) if name not in jobs}
    affected = changed | users.keys()
    others: list[tuple[str, Job | Schedule]] = [*users.items()]
    others += [(name, one) for name, one in _schedules_naming(store, affected) if name not in schedules]
    for name, one in others:
        # One that is broken already must not prevent a change, which may be a part of its repair.
        if (found := _check(after, name, one, empty, unchanged=True)) and not _check(before, name, one):
            problems.append(replace(found, jobs=[job_id for job_id in found.jobs if job_id in affected]))
    return problems


def _shared_ids(
    store: TaskStore, jobs: Mapping[str, Job | None], schedules: Mapping[str, Schedule | None]
) -> Iterator[BrokenReference]:
    """Yield where a job's own schedule and another schedule would have the same id."""
    for name, job in jobs.items():
        if job and name not in schedules and (why := why_id_is_taken(store, name, job)):
            yield BrokenReference(why, "job", name)
    written = [name for name, schedule in schedules.items() if schedule]
    for name, stored in zip(written, store.schedules(written) if written else (), strict=True):
        if own_schedule(name, jobs[name]) if name in jobs else stored and stored.owned_by_job:
            why = f"schedule {name!r}: the `schedule` of the job {name!r} has this id; choose another one"
            yield BrokenReference(why, "schedule", name)


def _check(
    lookup: Lookup,
    name: str,
    checked: Job | Schedule,
    also: Callable[[str, Job | Schedule], str] | None = None,
    *,
    unchanged: bool = False,
) -> BrokenReference | None:
    named: dict[str, Revision | None] = {}

    def noting(job_id: str) -> Revision | None:
        return named.setdefault(job_id, lookup(job_id))

    if isinstance(checked, Job):
        kind, why = "job", _of_job(noting, name, checked)
    else:
        kind, why = "schedule", _of_schedule(noting, name, checked)
    if also and not why:
        why = also(name, checked)
    if why and unchanged:
        because = next((f"it names the job {job_id!r}" for job_id, found in named.items() if not found), why)
        why = f"it could not run any more ({because}). Change or delete it first"
    return BrokenReference(f"{kind} {name!r}: {why}", kind, name, list(named)) if why else None


def _affects_others(before: Lookup, job_id: str, job: Job | None) -> bool:
    """Most changes don't, and then no other job or schedule is read."""
    try:
        old = before(job_id)
    except InvalidJob:
        return job is None
    return old is not None and (job is None or _interface(old.job) != _interface(job))


def _interface(job: Job) -> object:
    named = [(task.job, task.params) for task in job.workflow.tasks.values() if task.job] if job.workflow else None
    return job.params, named, job.task and job.task.start_within


def _of_schedule(lookup: Lookup, schedule_id: str, schedule: Schedule | None) -> str:
    try:
        if schedule and schedule.jobs:
            scheduled_run(lookup, schedule, schedule_id, ANY_TIME)
    except Rejected as error:
        return str(error)
    return ""


def _of_job(lookup: Lookup, job_id: str, job: Job) -> str:
    for name, task in job.workflow.tasks.items() if job.workflow else ():
        if task.job and (why := _of_task(lookup, job, task)):
            return f"workflow.tasks.{name}: {why}"
    why = _of_schedule(lookup, job_id, own_schedule(job_id, job))
    return why and f"schedule: {why}"


def _of_task(lookup: Lookup, outer: Job, task: WorkflowTaskSpec) -> str:
    """A value that is passed on must have the same type. The value itself is checked for each run."""
    try:
        inner = find_task_job(lookup, task.job or "").job.params
    except (InvalidWorkflow, InvalidJob) as error:
        return str(error)
    problems = problems_of(inner, task.params, stored=task.params)
    for name, value in task.params.items():
        if (source := passed_on(value)) is None or name not in inner:
            continue
        del problems[name]
        if source not in outer.params:
            problems[name] = f"comes from {source[:70]!r}, which is not a parameter of the workflow's job"
        elif len(types := {inner[name].type, outer.params[source].type}) > 1 and types != _TEXTS:
            problems[name] = f"has the type {inner[name].type}, but {source!r} has {outer.params[source].type}"
    return "; ".join(f"the parameter {name!r} of the job {task.job!r} {why}" for name, why in problems.items())


def _jobs_naming(store: TaskStore, job_ids: Collection[str]) -> Iterator[tuple[str, Job]]:
    jobs = JobStore(store)
    ids = _mentioning(store, jobs.ids(), JobKeys(store.keys).job, job_ids)
    for name, stored in zip(ids, jobs.read(ids), strict=True):
        with suppress(InvalidJob):
            if stored:
                yield name, stored.job


def _schedules_naming(store: TaskStore, job_ids: Collection[str]) -> Iterator[tuple[str, Schedule]]:
    ids = _mentioning(store, sorted(store.schedule_ids()), store.keys.schedule, job_ids)
    for name, stored in zip(ids, store.schedules(ids), strict=True):
        with suppress(InvalidSchedule):
            if stored and not stored.owned_by_job:
                yield name, stored.schedule


def _mentioning(store: TaskStore, ids: Sequence[str], key: Callable[[str], str], job_ids: Collection[str]) -> list[str]:
    """Return those whose definition may name one of the jobs. Validating thousands of them would take seconds."""
    with redis_errors(), store.redis.pipeline(transaction=False) as pipe:
        for one in ids:
            pipe.hget(key(one), "spec")
        specs = pipe.execute()
    return [one for one, spec in zip(ids, specs, strict=True) if not set(NAMED.findall(spec or "")).isdisjoint(job_ids)]
