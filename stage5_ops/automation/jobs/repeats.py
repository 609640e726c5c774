"""The one check of all ways to start a job: which work would it repeat, in the job, its steps and its followers?

It refuses nothing; only `once` does, in the script that stores the run. It reads before that, so two starts at the same
moment may not see each other.
"""

from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import cache
from itertools import islice
from typing import NamedTuple

from common.domain.errors import Rejected
from common.domain.status import Status
from common.features.schedules.runs import PendingRun
from common.features.stage5.flows.references import BadValue, Reference
from common.features.stage5.jobs.repeat import Place, Repeat, RepeatState, as_started
from common.features.stage5.run_warnings import encode_repeats
from common.features.stage5.teams.scope import scope
from common.features.stage5.teams.stored_run import StoredRun
from common.features.workflows.dependencies import WorkflowTaskState
from common.features.workflows.step_spec import WorkflowTaskSpec
from common.features.workflows.steps import step_name
from common.features.workflows.store import StoredWorkflow
from common.store.tasks import TaskStore
from common.text.formatting import json_object
from common.text.timestamps import to_seconds
from stage5_ops.automation.jobs.chains import Chains, Params
from stage5_ops.automation.jobs.model import Job
from stage5_ops.automation.jobs.once_advice import once_names
from stage5_ops.automation.jobs.references.checks import stored_jobs
from stage5_ops.automation.jobs.references.runs import Lookup, filled_in
from stage5_ops.automation.jobs.runs import AnyRun, RunRequest, build_run
from stage5_ops.automation.jobs.schedule_days import SEVERAL
from stage5_ops.automation.jobs.step_days import step_day
from stage5_ops.automation.open_work.model import OpenWork, WorkRun, WorkState
from stage5_ops.automation.open_work.store import OpenWorkStore, PlannedRun
from stage5_ops.base.runs import RunRef
from stage5_ops.base.scheduled_ids import SCHEDULED_ID
from stage5_ops.history.archive.reading.source import ArchiveUnavailable
from stage5_ops.history.runs.reader import RunReader

MOST_PARTS = 400
"""How many runs of jobs are checked in one start. A step with `forEach` has one for each item."""

Steps = Mapping[str, WorkflowTaskSpec]


@dataclass(frozen=True, slots=True)
class NewRun:
    """A run that does not exist yet. Without a `job_id`, it is a workflow whose `steps` name jobs."""

    job_id: str
    params: Params
    """All its values, with defaults and real dates."""
    time: float = 0
    """Its scheduled time, if it has one."""
    followers: Collection[str] | None = None
    """The direct followers that it starts. None stands for all."""
    steps: Steps | None = None
    """The steps that it runs, as they are written. None stands for all steps of its job."""
    timezone: str = ""
    continues: str = ""
    """The name of the run whose results it reuses."""
    routine_of: str = ""
    """The schedule for one of whose times it runs. The runs for its other times don't count: it may be hourly."""
    is_backfill: bool = False
    """Whether a person has asked for that time, and reads the answer."""
    is_only_time: bool = False
    """Whether that schedule has no other time for the same day. Then only a change makes it run twice."""

    @property
    def is_unattended(self) -> bool:
        return bool(self.routine_of) and not self.is_backfill


@dataclass(frozen=True, slots=True)
class _Part:
    """The work of one job in a start."""

    job_id: str
    params: Params
    time: float
    place: Place
    step: str = ""
    day: str = ""
    """The day that its steps work on, if that identifies its work."""
    start: NewRun = field(default=NewRun("", {}))


class RepeatLines(NamedTuple):
    """For the fields `warnings` and `repeats` of a run."""

    warnings: str
    notes: str


class Repeats:
    """Reads each job once, so use it for one call. Raises Unavailable."""

    def __init__(self, store: TaskStore, lookup: Lookup | None = None) -> None:
        self._store = store
        self._lookup = lookup or stored_jobs(store)
        self._chains = Chains(store)
        self._open_work = cache(self._read_open_work)
        self._once_names = cache(self._read_once_names)

    def of_new_runs(self, runs: Sequence[NewRun]) -> list[list[Repeat]]:
        """Return what each of these runs would repeat."""
        return self._among(
            [[replace(part, start=run) for part in islice(self._parts(run), MOST_PARTS)] for run in runs]
        )

    def of_retries(self, refs: Sequence[RunRef], *, followers: bool = True) -> dict[RunRef, list[Repeat]]:
        """Return what the retry of each run would repeat. A step stands for its workflow."""
        states = OpenWorkStore(self._store, scope()).of_runs(refs)
        runs = list(dict.fromkeys(RunRef.parse(state["run"]) for state in states.values()))
        fields = (StoredRun.job_id, StoredRun.job_params_json, StoredRun.waiting_followers)
        stored = RunReader(self._store).fields(runs, *fields)
        parts = [
            [*self._undone_steps(run), *(self._waiting_followers(found) if followers else ())]
            for run, found in zip(runs, stored, strict=True)
        ]
        others = dict(zip(runs, self._among(parts), strict=True))
        return {
            ref: [*map(self._with_once, _of_retry(state)), *others[RunRef.parse(state["run"])]]
            for ref, state in states.items()
        }

    def lines(self, job_id: str, repeats: Sequence[Repeat]) -> RepeatLines:
        """Return what a run of this job stores about its repeats. `job_id` is '' for a workflow that names jobs.

        A warning reaches the receivers of failures, and stops pipelines. So it needs `repair: all` in the definition.
        Work that `once` skips is never one.
        """
        repeats = list(map(as_started, repeats))
        warned = [
            repeat
            for repeat in repeats
            if not repeat.get("once")
            if self._declares_all(job_id) or (repeat["place"] == "step" and self._declares_all(repeat["jobId"]))
        ]
        others = [repeat for repeat in repeats if repeat not in warned]
        return RepeatLines(encode_repeats(warned), encode_repeats(others))

    def recorded_in(self, run: AnyRun, repeats: Sequence[Repeat]) -> AnyRun:
        """Return a new run that stores these repeats."""
        lines = self.lines(run.job_run.job_id if run.job_run else "", repeats)
        return run.with_start_warnings(lines.warnings).with_start_field(StoredRun.repeats_json.name, lines.notes)

    def _declares_all(self, job_id: str) -> bool:
        job = self._job(job_id)
        return job is not None and job.repair == "all"

    def _parts(self, run: NewRun) -> Iterator[_Part]:
        if run.job_id:
            yield _Part(run.job_id, run.params, run.time, "job", day=self._step_day(run))
        yield from self._steps(run, [run.job_id])
        yield from self._followers(run.job_id, run.params, run.followers)

    def _steps(self, run: NewRun, path: Sequence[str]) -> Iterator[_Part]:
        """Yield the jobs that its steps run, at any depth, unless their values come from other steps."""
        for name, step in (self._steps_of(run.job_id) if run.steps is None else run.steps).items():
            if not step.job or step.job in path or step.on_each:
                continue
            for given in _given_values(step, run.params):
                if (values := self._values(step.job, given, run)) is None:
                    continue
                inner = replace(run, job_id=step.job, params=values, steps=None)
                yield _Part(step.job, values, run.time, "step", name, self._step_day(inner))
                yield from (replace(part, step=name) for part in self._steps(inner, [*path, step.job]))

    def _step_day(self, run: NewRun) -> str:
        if not (steps := self._steps_of(run.job_id)):
            return ""
        with suppress(Rejected):
            return step_day(self._lookup, steps.values(), run.time or self._chains.now, run.timezone)
        return ""

    def _steps_of(self, job_id: str) -> Steps:
        job = self._job(job_id)
        return job.workflow.tasks if job and job.workflow else {}

    def _values(self, job_id: str, given: Params, outer: NewRun) -> Params | None:
        """Return None if the job refuses them. The start itself reports that."""
        request = RunRequest("", "", outer.time or self._chains.now, given, outer.timezone, stored=given)
        with suppress(Rejected):
            if (revision := self._lookup(job_id)) and (run := build_run(revision, request).job_run):
                return run.params
        return None

    def _followers(self, job_id: str, params: Params, only: Collection[str] | None) -> Iterator[_Part]:
        if not job_id or (only is not None and not only):
            return
        for follower, values in self._chains.followers([job_id], params, never_ran=True, only=only):
            if values is not None:
                run = NewRun(follower, values)
                yield _Part(follower, values, 0, "follower", day=self._step_day(run))
                steps = self._steps(run, [follower])
                yield from (replace(part, place="follower", step="") for part in steps)

    def _waiting_followers(self, run: StoredRun) -> Iterator[_Part]:
        if waiting := run.waiting_followers.split():
            yield from self._followers(run.job_id, json_object(run.job_params_json), waiting)

    def _undone_steps(self, ref: RunRef) -> Iterator[_Part]:
        """Yield the jobs that the steps without a success run, also inside child runs."""
        run = self._store.workflows([ref.id])[0] if ref.kind == "workflow" else None
        if not run or not run.workflow.jobs:
            return
        for member in self._store.members(run):
            if member.status is not Status.SUCCESS:
                yield from (replace(part, step=member.name) for part in self._jobs_of_step(run, member))

    def _jobs_of_step(self, run: StoredWorkflow, member: WorkflowTaskState) -> Iterator[_Part]:
        written = run.workflow.tasks.get(step_name(member.name))
        if not written or not written.job or written.on_each:
            return
        if member.child and (child := self._store.workflows([member.child])[0]) and child.job:
            yield _Part(child.job.job_id, child.job.params, 0, "step", day=child.step_day)
            yield from self._undone_steps(RunRef("workflow", member.child))
        elif (task := self._store.get(f"{run.workflow_id}.{member.name}")) and task.job:
            if task.job.job_id == written.job:
                if not self._is_older_than_once(written.job, task.task_id):
                    yield _Part(written.job, task.job.params, 0, "step")
            else:
                # Its child run has not started.
                outer = NewRun("", task.job.params, to_seconds(run.created_at), steps={member.name: written})
                yield from self._steps(outer, [])

    def _is_older_than_once(self, job_id: str, step_id: str) -> bool:
        """Such a step can't be skipped, because no task-manager resolves it. Its retry is refused instead."""
        job = self._job(job_id)
        return bool(job and job.once and not OpenWorkStore(self._store).checks_once_at_start(step_id))

    def _among(self, starts: Sequence[Sequence[_Part]]) -> list[list[Repeat]]:
        """Return the repeats among the parts of each start, with one request for each job."""
        by_job: dict[str, list[tuple[int, _Part]]] = defaultdict(list)
        for position, parts in enumerate(starts):
            for part in filter(self._may_count, parts):
                by_job[part.job_id].append((position, part))
        found: list[list[Repeat]] = [[] for _ in starts]
        for job_id, asked in by_job.items():
            planned = [PlannedRun(part.params, part.time, part.day) for _, part in asked]
            states = OpenWorkStore(self._store).of_planned(job_id, planned)
            for (position, part), state in zip(asked, states, strict=True):
                if state["dated"] and (repeat := self._repeat(part, state)) and repeat not in found[position]:
                    found[position].append(repeat)
        return [self._without_unreached(list(map(self._with_once, repeats))) for repeats in found]

    def _without_unreached(self, repeats: Sequence[Repeat]) -> list[Repeat]:
        """Leave out the jobs that don't start, because `once` skips the step around them or a job that they follow."""
        skipped = [repeat for repeat in repeats if repeat.get("once") and repeat["place"] != "job"]
        return [repeat for repeat in repeats if not any(self._is_behind(repeat, other) for other in skipped)]

    def _is_behind(self, repeat: Repeat, skipped: Repeat) -> bool:
        if (repeat["place"], repeat["step"]) != (skipped["place"], skipped["step"]):
            return False
        job = self._job(skipped["jobId"])
        is_its_step = job is not None and repeat["jobId"] in job.step_jobs
        is_its_follower = repeat["place"] == "follower" and skipped["jobId"] in self._chains.leaders(repeat["jobId"])
        return is_its_step or is_its_follower

    def _with_once(self, repeat: Repeat) -> Repeat:
        """Add that the job has `once`, or else the `once` that it needs."""
        job = self._job(repeat["jobId"])
        if not job or repeat["state"] in ("partly-done", "unknown"):
            return repeat
        if job.once:
            return repeat | {"once": True}
        names = self._once_names(repeat["jobId"])
        return repeat | {"onceNames": names} if names else repeat

    def _read_once_names(self, job_id: str) -> list[str]:
        job = self._job(job_id)
        with suppress(Rejected):
            if job and job.repair != "last":
                return once_names(self._store, self._lookup, job_id, job)
        return []

    def _may_count(self, part: _Part) -> bool:
        """Return False if the definition shows that the work can't be an owed day. That spares the request."""
        job = self._job(part.job_id)
        if not job or job.repair == "last":
            return False
        has_date = any(parameter.kind == "date" for parameter in job.params.values())
        is_asked_for = bool(part.time or part.day) and not part.start.is_unattended
        return has_date or is_asked_for or job.repair == "all"

    def _repeat(self, part: _Part, state: WorkState) -> Repeat | None:
        earlier: dict[RepeatState, WorkRun | None] = {"done": state["doneBy"], "running": state["running"]}
        job = self._job(part.job_id)
        is_owed_once = bool(job and job.once) or (part.start.is_only_time and state["timesOfDay"] != SEVERAL)
        for how, run in earlier.items():
            if run and (is_owed_once or not self._is_routine(run, part.start)):
                return _repeat(part, how, run["name"])
        if part.start.is_unattended:
            return None
        if state["closed"]:
            return _repeat(part, "closed", note=state["closed"]["note"])
        if state["open"] and state["reason"] == "unknown":
            return _repeat(part, "unknown")
        if state["open"] and self._steps_of(part.job_id) and (name := self._partly_done_by(part, state["workId"])):
            return _repeat(part, "partly-done", name)
        return None

    def _is_routine(self, run: WorkRun, start: NewRun) -> bool:
        """Return whether the schedule of this start has caused the run at another of its own times."""
        ref = RunRef.of(run)
        schedule_id = start.routine_of
        if not schedule_id:
            return False
        if scheduled := SCHEDULED_ID.fullmatch(ref.id):
            is_other_time = scheduled["time"] != str(PendingRun(int(start.time)))
            return scheduled["schedule"] == schedule_id and is_other_time and "Z.run" not in ref.id
        with suppress(ArchiveUnavailable):
            (stored,) = RunReader(self._store).fields([ref], StoredRun.job_started_by)
            return stored.job_started_by == f"schedule:{schedule_id}"
        return False

    def _partly_done_by(self, part: _Part, work_id: str) -> str:
        """Return the name of a run that did not succeed, but has done some steps of this open work."""
        work = self._open_work(part.job_id).get(work_id)
        if not work or not work["run"]:
            return ""
        if (other := work.get("partlyDoneBy")) and other != part.start.continues:
            return other
        if part.start.continues or "workflowId" not in work["run"]:
            return ""
        with suppress(ArchiveUnavailable):
            (failed,) = self._store.workflows([work["run"]["workflowId"]])
            if not failed or not any(has_success(self._store, task) for task in self._store.members(failed)):
                return ""
        return work["run"]["name"]

    def _read_open_work(self, job_id: str) -> dict[str, OpenWork]:
        rows = OpenWorkStore(self._store).of_jobs([job_id])
        return {work["workId"]: work for row in rows for work in row["work"]}

    def _job(self, job_id: str) -> Job | None:
        with suppress(Rejected):
            if job_id and (revision := self._lookup(job_id)):
                return revision.job
        return None


def _given_values(step: WorkflowTaskSpec, outer: Params) -> Iterator[Params]:
    """Yield the values that a step gives to its job, for each of its items. Nothing if other steps decide them."""
    if any(reference.task for reference in step.param_references.values()):
        return
    given = filled_in(step.params, outer)
    if step.for_each is None:
        yield given
        return
    references = {name: step.param_references.get(name) for name in step.late_names}
    with suppress(BadValue):
        for item in _items(step.for_each, outer):
            yield given | {name: to.select(item) if to else item for name, to in references.items()}


def _items(written: object, outer: Params) -> Sequence[object]:
    """Return the items of a `forEach`, unless a step returns them. Raises BadValue."""
    if isinstance(written, Reference):
        written = written.select(outer[written.param]) if written.param in outer else None
    return written if isinstance(written, list | tuple) else ()


def has_success(store: TaskStore, task: WorkflowTaskState) -> bool:
    """Return whether a task has succeeded, or one in its child run. Alarms and clean-ups don't count."""
    if task.status is Status.SUCCESS:
        return task.when == "success"
    child = store.workflows([task.child])[0] if task.child else None
    return child is not None and any(has_success(store, inner) for inner in store.members(child))


def _of_retry(state: WorkState) -> Iterator[Repeat]:
    """Yield what a retry repeats of its own job. Unlike a new run, it can repeat a later sync, too."""
    part = _Part(state["jobId"], {}, 0, "job")
    retried = RunRef.parse(state["run"])
    if (done := state["doneBy"]) and RunRef.of(done) != retried:
        yield _repeat(part, "done", done["name"])
    elif (running := state["running"]) and RunRef.of(running) != retried and (state["dated"] or state["open"]):
        yield _repeat(part, "running", running["name"])
    elif closed := state["closed"]:
        yield _repeat(part, "closed", note=closed["note"])
    elif state["partlyDoneBy"]:
        yield _repeat(part, "partly-done", state["partlyDoneBy"])


def _repeat(part: _Part, state: RepeatState, run: str = "", note: str = "") -> Repeat:
    return Repeat(jobId=part.job_id, place=part.place, step=part.step, state=state, run=run, note=note)
