"""Checks that jobs, and the schedules and workflow jobs that name them, fit each other.

The checks run before a change, not in its script. If two changes race, the schedule shows trouble and its times wait.
"""

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import cache, partial

from common.domain.errors import InvalidJob, InvalidSchedule, InvalidWorkflow, Rejected
from common.features.schedules.runs import PendingRun
from common.features.schedules.schedule import Schedule
from common.features.schedules.store import StoredSchedule
from common.features.stage5.jobs.periods import PERIOD_TYPES
from common.features.stage5.teams.names import Names
from common.features.workflows.step_spec import WorkflowTaskSpec
from common.features.workflows.value_types import check_use, returned_type
from common.store.tasks import TaskStore
from common.text.phrases import phrase
from stage5_ops.automation.jobs.after import After
from stage5_ops.automation.jobs.graph import circle_text, paths_from
from stage5_ops.automation.jobs.inputs import listed
from stage5_ops.automation.jobs.model import Job
from stage5_ops.automation.jobs.own_schedule import own_schedule, why_id_is_taken
from stage5_ops.automation.jobs.parameter_uses import type_of
from stage5_ops.automation.jobs.parameters import Parameter
from stage5_ops.automation.jobs.references.empty_values import why_newly_empty
from stage5_ops.automation.jobs.references.runs import Lookup, find, passed_on, scheduled_run, why_not_on_each
from stage5_ops.automation.jobs.references.step_types import check_default, check_inner_steps, why_values_misfit
from stage5_ops.automation.jobs.references.unfinished_runs import dependent_runs
from stage5_ops.automation.jobs.runs import Revision
from stage5_ops.automation.jobs.store import JobStore
from stage5_ops.automation.jobs.values import problems_of, undeclared
from stage5_ops.base.project_refusals import foreign_job
from stage5_ops.base.store.jobs import JobHash, jobs_named_in, read_jobs
from stage5_ops.base.store.schedules import read_schedules

SHOWN = 5
"""How many problems an error lists."""
ANY_TIME = PendingRun(1_800_000_000)
_TEXTS = {"text", "choice", "agent"}
_WIDER = ("integer", "number")


@dataclass(frozen=True, slots=True)
class BrokenReference:
    """Why a job or a schedule could not run, or why an unfinished run would fail."""

    message: str
    """For a job or a schedule, it begins with the `kind` and the `id`, like `schedule 'nightly': `."""
    kind: str
    id: str
    jobs: Sequence[str] = ()
    """The jobs that it refers to, and that may be the cause."""
    run: str = ""
    """If the `kind` is `workflow`: what people call that run, like `release#42`."""


def stored_jobs(store: TaskStore) -> Lookup:
    """Return a lookup that reads each job once. It raises InvalidJob if this version can't read one."""

    @cache
    def lookup(job_id: str) -> Revision | None:
        stored = JobStore(store).get(job_id)
        return stored.current if stored else None

    return lookup


def check_job_change(store: TaskStore, job_id: str, job: Job) -> None:
    """Raise InvalidJob if storing this job would leave something that can't run."""
    if problems := problems_after(store, {job_id: job}, {}):
        raise InvalidJob(refusal_text(problems, "stored"))


def refusal_text(problems: Sequence[BrokenReference], verb: str) -> str:
    """Return why a job was not `stored` or `deleted`."""
    more = f"; and {len(problems) - SHOWN} more" if problems[SHOWN:] else ""
    shown = "; ".join(problem.message for problem in problems[:SHOWN])
    return f"the job was not {verb}: {shown}{more}"


def problems_after(
    store: TaskStore, jobs: Mapping[str, Job | None], schedules: Mapping[str, Schedule | None]
) -> list[BrokenReference]:
    """Return what could not run after all these changes. None means a deletion."""
    before = stored_jobs(store)

    def after(job_id: str) -> Revision | None:
        if job_id not in jobs:
            return before(job_id)
        job = jobs[job_id]
        return Revision(job_id, 0, job) if job else None

    empty = partial(why_newly_empty, store, before, after)
    written: list[tuple[str, Job | Schedule | None]] = [*jobs.items(), *schedules.items()]
    # The other checks would describe the jobs of other projects.
    if crossing := list(_crossing(Names(store), written)):
        return crossing
    problems = [
        found for name, definition in written if definition and (found := _check(after, name, definition, empty))
    ]
    problems += _circles(store, after, jobs)
    problems += _shared_ids(store, jobs, schedules)
    changed = {name for name, job in jobs.items() if _affects_others(before, name, job)}
    if not changed:
        return problems
    users = {name: job for name, job in _jobs_naming(store, changed) if name not in jobs}
    affected = changed | users.keys()
    others: list[tuple[str, Job | Schedule]] = [*users.items()]
    others += [(name, definition) for name, definition in _schedules_naming(store, affected) if name not in schedules]
    for name, definition in others:
        # One that is broken already must not prevent a change, which may be a part of its repair.
        if (found := _check(after, name, definition, empty, unchanged=True)) and not _check(before, name, definition):
            problems.append(replace(found, jobs=[job_id for job_id in found.jobs if job_id in affected]))
    return [*problems, *_broken_runs(store, jobs)]


def _broken_runs(store: TaskStore, jobs: Mapping[str, Job | None]) -> Iterator[BrokenReference]:
    """Yield the unfinished runs that have yet to start a job which is removed or renamed."""
    english = "the run {0} still needs the job {1}. Wait until it has ended, or cancel it with `dts cancel {0}`"
    for run in dependent_runs(store, jobs):
        message = phrase("job.needed-by-run", english, run.short_id, run.needed_job)
        yield BrokenReference(message, "workflow", run.workflow_id, run=run.short_id)


def _crossing(names: Names, written: Sequence[tuple[str, Job | Schedule | None]]) -> Iterator[BrokenReference]:
    """Yield the definitions that name a job outside of their project."""
    for name, new in written:
        kind, named = ("job", new.named_jobs) if isinstance(new, Job) else ("schedule", new.jobs if new else [])
        if foreign := [job_id for job_id in named if names.project(job_id) != names.project(name)]:
            yield BrokenReference(f"{kind} {name!r}: {foreign_job(foreign[0], names.project(name))}", kind, name)


def _beside(store: TaskStore, job_ids: Collection[str], ids: Sequence[str]) -> list[str]:
    """Return those `ids` that are in the projects of these jobs."""
    return Names(store, frozenset(map(Names(store).project, job_ids))).among(ids)


def _circles(store: TaskStore, lookup: Lookup, jobs: Mapping[str, Job | None]) -> Iterator[BrokenReference]:
    """Yield the changed jobs that would name themselves, or start themselves, through steps and `after`."""

    def job_of(job_id: str) -> Job | None:
        with suppress(InvalidJob):
            return found.job if (found := lookup(job_id)) else None
        return None

    def named(job_id: str) -> list[str]:
        return job.named_jobs if (job := job_of(job_id)) else []

    @cache
    def started(job_id: str) -> list[str]:
        followers = [name for name in JobStore(store).followers(job_id) if name not in jobs]
        followers += [name for name, new in jobs.items() if new and new.after and job_id in new.after.jobs]
        return [*followers, *(job.step_jobs if (job := job_of(job_id)) else ())]

    for name, new in jobs.items():
        if (
            new
            and new.named_jobs
            and (path := paths_from(name, named).get(name) or paths_from(name, started).get(name))
        ):
            steps = new.workflow.tasks.items() if new.workflow else ()
            field_path = next((f"workflow.tasks.{step}.job" for step, task in steps if task.job == path[1]), "after")
            yield BrokenReference(f"job {name!r}: {field_path}: {circle_text(path)}", "job", name, path)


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
    return job.params, job.once, job.workflow, job.task and (job.task.start_within, job.task.type, job.task.returns)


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
    if job.workflow and (why := why_values_misfit(lookup, job.workflow, job.params, storing=True)):
        return f"workflow.{why}"
    for leader in job.after.jobs if job.after else ():
        if job.after and (why := _of_after(lookup, job, job.after, leader)):
            return f"after.{why}"
    why = _of_schedule(lookup, job_id, own_schedule(job_id, job))
    return why and f"schedule: {why}"


def _of_after(lookup: Lookup, job: Job, after: After, leader: str) -> str:
    try:
        first = find(lookup, leader).job
    except (InvalidWorkflow, InvalidJob) as error:
        return f"job: {error}"
    late = {name: reference for name, reference in after.references.items() if name in job.params}
    # These get the leader's period. rule_mistakes.py checks that it has one.
    periods = [name for name in job.params.keys() - after.params.keys() if job.params[name].type in PERIOD_TYPES]
    known = {name: parameter for name, parameter in job.params.items() if name not in (*late, *periods)}
    problems = problems_of(known, {name: value for name, value in after.params.items() if name not in late})
    tasks = first.workflow.tasks if first.workflow else {leader: WorkflowTaskSpec.model_construct(job=leader)}
    for name, reference in ((name, link) for name, first_choice in late.items() for link in first_choice.chain):
        source = reference.task or reference.param
        word, sources = ("task", [*tasks]) if reference.task else ("parameter", [*first.params])
        try:
            if source not in sources:
                problems[name] = f"the job {leader!r} has no {word} {source!r}; it has {listed(sources) or 'none'}"
            elif reference.task:
                check_inner_steps(lookup, tasks[source], reference.at)
                named = lookup(job_id) if (job_id := tasks[source].job) else None
                returned = returned_type(source, tasks[source], named.job.task if named else None)
                check_use("params", reference, returned, type_of(job.params[name]))
            elif reference.at:
                check_use("params", reference, type_of(first.params[source]), type_of(job.params[name]))
            elif why := _why_not_passed_on(source, first.params[source], job.params[name]):
                problems[name] = why
        except ValueError as error:
            problems[name] = str(error)
    problems = _wrong_defaults(job, after) | problems
    return next((f"params.{name}: {why}" for name, why in problems.items()), "")


def _wrong_defaults(job: Job, after: After) -> dict[str, str]:
    problems = {}
    for name in sorted(after.references.keys() & job.params.keys()):
        last, parameter = after.references[name].chain[-1], job.params[name]
        try:
            # With null, the follower's own default applies.
            if last.default is not None or parameter.required:
                check_default(last, parameter)
        except ValueError as error:
            problems[name] = str(error)
    return problems


def _of_task(lookup: Lookup, outer: Job, task: WorkflowTaskSpec) -> str:
    """A value that is passed on must have the same type. The value itself is checked for each run."""
    try:
        named = find(lookup, task.job or "").job
    except (InvalidWorkflow, InvalidJob) as error:
        return str(error)
    if why := why_not_on_each(named, task):
        return why
    inner = named.params
    unknown = {*task.param_references, *task.late_names}
    known = {name: parameter for name, parameter in inner.items() if name not in unknown}
    problems = problems_of(known, task.constants, stored=task.params if named.task else ())
    problems |= {name: undeclared(name, inner) for name in task.param_names if name not in inner}
    for name, value in task.params.items():
        if (source := passed_on(value)) is None or name not in inner or name in task.late_names:
            continue
        if source not in outer.params:
            problems[name] = f"comes from {source[:70]!r}, which is not a parameter of the workflow's job"
        elif why := _why_not_passed_on(source, outer.params[source], inner[name]):
            problems[name] = why
    return "; ".join(f"the parameter {name!r} of the job {task.job!r} {why}" for name, why in problems.items())


def _why_not_passed_on(source: str, given: Parameter, taken: Parameter) -> str:
    fits = given.kind == taken.kind or {given.kind, taken.kind} <= _TEXTS or (given.kind, taken.kind) == _WIDER
    if not fits or (given.type == "list") != (taken.type == "list"):
        takes, has = (f"list of {side.kind}" if side.type == "list" else side.type for side in (taken, given))
        return f"has the type {takes}, but {source!r} has {has}"
    return f"is required, but {source!r} is optional" if given.optional and taken.required else ""


def _jobs_naming(store: TaskStore, job_ids: Collection[str]) -> Iterator[tuple[str, Job]]:
    jobs = JobStore(store)
    ids = _beside(store, job_ids, jobs.ids())
    ids = _mentioning(ids, read_jobs(store, ids, JobHash.spec_json), job_ids)
    for name, stored in zip(ids, jobs.read(ids), strict=True):
        with suppress(InvalidJob):
            if stored:
                yield name, stored.job


def _schedules_naming(store: TaskStore, job_ids: Collection[str]) -> Iterator[tuple[str, Schedule]]:
    ids = _beside(store, job_ids, sorted(store.schedule_ids()))
    ids = _mentioning(ids, read_schedules(store, ids, StoredSchedule.spec_json), job_ids)
    for name, stored in zip(ids, store.schedules(ids), strict=True):
        with suppress(InvalidSchedule):
            if stored and not stored.owned_by_job:
                yield name, stored.schedule


def _mentioning(ids: Sequence[str], records: Sequence[JobHash | StoredSchedule], job_ids: Collection[str]) -> list[str]:
    """Return those whose definition may name one of the jobs. Validating thousands of them would take seconds."""
    specs = (record.spec_json for record in records)
    return [
        object_id for object_id, spec in zip(ids, specs, strict=True) if not jobs_named_in(spec).isdisjoint(job_ids)
    ]
