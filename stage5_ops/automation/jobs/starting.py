"""Starts a run of a job: builds it from the current revision, and stores it unless that has changed."""

import hashlib
import json
from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Any

from common.clock import SystemClock
from common.domain.errors import DtsError, InvalidJob, QueueFull, Rejected, Unavailable
from common.domain.ids import IdGenerator
from common.domain.status import Answer
from common.domain.task import Submission
from common.features.admission.work import Way
from common.features.queries.documents import PlacementCheck, agent_documents
from common.features.schedules.runs import PendingRun, run_fields
from common.features.stage5.teams.names import Names
from common.features.stage5.teams.projects import DEFAULT_PROJECT, project_of_name
from common.features.stage5.teams.scope import in_scope, scope
from common.features.stage5.teams.store import Project, read_project_of, read_projects
from common.features.stage5.teams.stored_run import StoredRun
from common.features.workflows.admission import admit_run
from common.features.workflows.workflow import Workflow
from common.store.tasks import TaskStore
from common.text.phrases import phrase
from stage5_ops.automation.jobs.agent_values import agent_problems
from stage5_ops.automation.jobs.documents import Started, started_document
from stage5_ops.automation.jobs.errors import InvalidParams
from stage5_ops.automation.jobs.graph import circle_text
from stage5_ops.automation.jobs.machines import Machine, Pins
from stage5_ops.automation.jobs.protection import Protection
from stage5_ops.automation.jobs.references.checks import stored_jobs
from stage5_ops.automation.jobs.references.runs import (
    Lookup,
    find,
    resolve_workflow,
    with_time,
    with_untrusted_params,
)
from stage5_ops.automation.jobs.runs import Revision, RunRequest, build_run, with_receivers
from stage5_ops.automation.jobs.store import JobStore
from stage5_ops.automation.jobs.values import message_of, read_params
from stage5_ops.automation.open_work.rules.pieces import Moment, Piece
from stage5_ops.automation.open_work.starts import WorkStart, with_piece
from stage5_ops.automation.open_work.updates import Updates
from stage5_ops.base.project_refusals import foreign_job
from stage5_ops.base.runs import KINDS, RunRef
from stage5_ops.base.store.runs import read_runs

INVALID = "INVALID"
"""The answer for invalid parameters."""
NO_FOLLOWERS = ("noFollowers", "1")
"""In `JobRun.cause`: the run starts no followers."""
TRIES = 10
"""How often to read a job again that was changed while its run was built."""


@dataclass(frozen=True, slots=True)
class Start:
    """A request to run a job. With a `request_id` or a `run_id`, repeating it is safe."""

    job_id: str
    params: Mapping[str, Any]
    by: str
    request_id: str = ""
    run_id: str = ""
    revision: int = 0
    """If it is set and the job has another one, the answer is STALE_STATE."""
    digest: str = ""
    """Without a `request_id`: what the run records of its request."""
    followers: bool = True


@dataclass(frozen=True, slots=True)
class Cause:
    """The step or the end of a run that starts a job."""

    fields: tuple[str, ...]
    """See JobRun.cause."""
    jobs: Sequence[str]
    """The jobs whose runs have led to this one."""
    time: float
    """The time for `today`."""
    timezone: str = ""
    scheduled: tuple[str, PendingRun] | None = None
    """The schedule and the time that a child run is a part of."""
    untrusted: Collection[str] = ()
    """The parameters whose values come from untrusted tasks."""
    depth: int = 0
    """For a child run: how many runs are around it."""
    machine: Machine | None = None
    project: str = ""
    """For a child run: the project of its parent."""
    pins: Pins | None = None
    reuse: Callable[[Workflow], Workflow] | None = None
    """Replaces the steps that take their results from an earlier run."""
    follows: WorkStart | None = None
    """For a follower: what its work takes from the run that it follows."""
    piece: Piece | None = None
    """The work that a repair has chosen."""


def run_id_of(job_id: str, request_id: str) -> str:
    """Return the id of the run for a requestId.

    So a requestId works for tasks and workflows alike, and can't collide with one of another job or a plain task.
    """
    return f"{job_id}-{_digest(request_id)}"


class JobStarter:
    """Thread-safe; raises the errors of TaskStore."""

    def __init__(self, store: TaskStore) -> None:
        self._store, self._clock = store, SystemClock()
        self._ids = IdGenerator(self._clock)
        self._placing = PlacementCheck(lambda: agent_documents(store), self._clock)

    def start(self, start: Start) -> Started:
        """Start a run; see StoreJobs.run_job."""
        run_id = start.run_id or self._ids.new()
        # Of the values as they were given: `today` is still the same request after midnight.
        digest = _digest(json.dumps(start.params, sort_keys=True)) if start.request_id else start.digest
        request = RunRequest(
            run_id, start.by, self._clock.time(), start.params, digest=digest, followers=start.followers
        )
        for _ in range(TRIES):
            stored, project = JobStore(self._store).get(start.job_id), self._project(start.job_id)
            if start.request_id:
                request = replace(request, run_id=self._requested_id(start, project))
            if start.revision and stored and stored.revision != start.revision:
                return {"answer": Answer.STALE_STATE}
            # Whatever refuses the run now: a repeated request is answered with the run that it started before.
            try:
                outcome: Started = (
                    self._create(stored.current, request, project.id) if stored else {"answer": Answer.NOT_FOUND}
                )
            except Rejected:
                if earlier := self._earlier(start.job_id, request):
                    return earlier
                raise
            if outcome["answer"] is Answer.OK:
                return outcome
            if outcome["answer"] is not Answer.STALE_STATE:
                return self._earlier(start.job_id, request) or outcome
        raise Unavailable(f"the job {start.job_id!r} was changed {TRIES} times while its run was started")

    def start_caused(self, start: Start, cause: Cause) -> Answer:
        """Start a child run or a follower, at most once for its cause. Raises Rejected if it may not run.

        OK; FULL; STALE_STATE if a job was changed meanwhile; CONFLICT if the cause is used up or withdrawn;
        SHUT if the follower is paused.
        Raises QueueFull if it has to wait for the quota of its project.
        """
        project = self._checked_project(start.job_id, cause)
        revision = find(self._jobs(cause), start.job_id)
        if start.revision not in (0, revision.number):
            return Answer.STALE_STATE
        if cause.depth and revision.job.task:
            english = "the job {} is no longer a workflow; start a new run of the workflow that names it"
            raise InvalidJob(phrase("nested.changed", english, repr(start.job_id)))
        # Two changes at the same time can store a circle that neither check has seen.
        if start.job_id in cause.jobs:
            raise InvalidJob(circle_text([*cause.jobs[cause.jobs.index(start.job_id) :], start.job_id]))
        revision = self._with_trust_of(cause, revision)
        # With the time, nobody can block the run by taking its id first.
        run_id = self._run_id(start.job_id, f"{cause.fields} {self._store.now()}")
        request = RunRequest(run_id, start.by, cause.time, start.params, cause.timezone, start.digest)
        request = replace(request, followers=start.followers)
        started = self._create(revision, request, project, cause)
        if started["answer"] == INVALID:
            raise InvalidJob(phrase("trouble.job", "job {}: {}", repr(start.job_id), message_of(started["problems"])))
        if "quota" in started:
            raise QueueFull(started["quota"])
        return Answer(started["answer"])

    def start_again(self, revision: Revision, request: RunRequest, cause: Cause) -> Started:
        """Start a run that repeats a part of another. Raises Rejected if it may not run."""
        project = self._checked_project(revision.job_id, cause)
        return self._create(self._with_trust_of(cause, revision), request, project, cause)

    def _with_trust_of(self, cause: Cause, revision: Revision) -> Revision:
        if cause.untrusted and not revision.job.any_input:
            if guard := Protection(self._store).guard_of(revision.job_id):
                english = (
                    "the job {} is protected, and accepts no values of untrusted tasks. "
                    "An admin can store the jobs that they come from, or give it `anyInput: true`"
                )
                raise InvalidJob(phrase("nested.untrusted", english, repr(guard)))
            return replace(revision, trusted=False)
        return revision

    def _checked_project(self, job_id: str, cause: Cause) -> str:
        """A new project may have adopted the job since its cause was stored."""
        names = Names(self._store)
        if (project := cause.project or names.project(cause.jobs[-1])) != names.project(job_id):
            raise InvalidJob(foreign_job(job_id, project))
        return project

    def _project(self, job_id: str) -> Project:
        projects = read_projects(self._store.redis, self._store.keys) if "-" in job_id else {}
        return projects.get(project_of_name(job_id, projects), Project(DEFAULT_PROJECT))

    def _requested_id(self, start: Start, project: Project) -> str:
        """Return the id of the run for a requestId. It differs from that in a removed project with the same id."""
        run_id = self._run_id(start.job_id, start.request_id)
        if project.id == DEFAULT_PROJECT:
            return run_id
        refs = [RunRef(kind, run_id) for kind in KINDS]
        earlier = read_runs(self._store, refs, StoredRun.job_id, StoredRun.project_text)
        # A request from before the job's adoption must not run a second time.
        adopted = any(run.job_id and run.project == DEFAULT_PROJECT for run in earlier)
        return run_id if adopted else run_id_of(start.job_id, project.since + start.request_id)

    def _run_id(self, job_id: str, request_id: str) -> str:
        """A job named billing belongs to `default`, so the ids of its new runs avoid the prefix billing-."""
        store, run_id = self._store, run_id_of(job_id, request_id)
        if "-" in job_id or read_project_of(store.redis, store.keys, run_id) == DEFAULT_PROJECT:
            return run_id
        earlier = read_runs(store, [RunRef(kind, run_id) for kind in KINDS], StoredRun.job_id)
        return run_id if any(run.job_id == job_id for run in earlier) else run_id.replace("-", "_")

    def _jobs(self, cause: Cause | None) -> Lookup:
        return cause.pins.jobs(self._store) if cause and cause.pins else stored_jobs(self._store)

    def _create(self, revision: Revision, request: RunRequest, project: str, cause: Cause | None = None) -> Started:
        request = replace(request, params=read_params(revision.job.params, request.params))
        rule = Updates(self._store).rule(revision.job_id)
        if not (request.timezone or (cause and cause.depth)):
            request = replace(request, timezone=rule.zone_for(request.params))
        try:
            run = with_receivers(build_run(revision, request), revision.job)
        except InvalidParams as error:
            return {"answer": INVALID, "problems": error.problems}
        run = run.in_project(project)
        # The admission would refuse it too, but a form shows each problem at its field.
        if problems := agent_problems(self._store, run.job_run, run.project):
            return {"answer": INVALID, "problems": problems}
        run = admit_run(self._store, self._completed(run, revision, request, cause), Way.RUN)
        # The machines of a rollout share the work of the run around them.
        if not (cause and cause.machine):
            run = with_piece(self._store, rule, run, _work_start(request, cause))
        if isinstance(run, Workflow):
            stored = self._store.put_workflow(request.run_id, run, request.started_by)
        else:
            (stored,) = self._store.submit([run], request.started_by, self._ids)
        answer = stored.answer
        if answer is Answer.OK:
            return self._started(run, request.run_id)
        # Only `_earlier` can tell whether what has this id is a run of this job.
        answer = Answer.CONFLICT if answer is Answer.SAME else answer
        return {"answer": answer, "quota": stored.reason} if stored.reason else {"answer": answer}

    def _completed(
        self, run: Submission | Workflow, revision: Revision, request: RunRequest, cause: Cause | None
    ) -> Submission | Workflow:
        """Return a run with the fields of its cause, and with runs in place of the names of jobs."""
        assert run.job_run  # noqa: S101 - it was built from a job
        fields = (*cause.fields, StoredRun.untrusted_params.name, " ".join(cause.untrusted)) if cause else ()
        if fields := fields + (() if request.followers else NO_FOLLOWERS):
            run = run.as_run(replace(run.job_run, cause=fields))
        if isinstance(run, Workflow):
            return self._resolved(run, revision, request, cause)
        return run.model_copy(update=run_fields(run, *cause.scheduled)) if cause and cause.scheduled else run

    def _resolved(self, run: Workflow, revision: Revision, request: RunRequest, cause: Cause | None) -> Workflow:
        lookup = self._jobs(cause)
        run = resolve_workflow(lookup, run, request)
        if cause and cause.machine and revision.job.workflow:
            run = cause.machine.place(self._store, run, revision.job.workflow, lookup)
        if cause and cause.untrusted and revision.job.workflow and not revision.job.any_input:
            run = with_untrusted_params(run, revision.job.workflow, cause.untrusted)
        if cause and cause.reuse:
            run = cause.reuse(run)
        return with_time(run, *cause.scheduled) if cause and cause.scheduled else run

    def _started(self, run: Submission | Workflow, run_id: str) -> Started:
        """Return OK, with the `warning` of a task or the `each` of a workflow, as their submissions do."""
        ref = RunRef("task" if isinstance(run, Submission) else "workflow", run_id)
        started = started_document(Answer.OK, ref)
        # The run is stored, so the call succeeds without them.
        with suppress(DtsError):
            if isinstance(run, Submission):
                if warning := self._placing.warning(run, run.project or DEFAULT_PROJECT):
                    started["warning"] = warning
            elif any(task.on_each for task in run.tasks.values()) and (stored := self._store.workflows([run_id])[0]):
                started["each"] = stored.each
        return started

    def _earlier(self, job_id: str, request: RunRequest) -> Started | None:
        """Return SAME or CONFLICT if a task or workflow has the id of this run."""
        refs = [RunRef(kind, request.run_id) for kind in KINDS]
        runs = read_runs(
            self._store, refs, StoredRun.created_at, StoredRun.job_id, StoredRun.job_request, StoredRun.project_text
        )
        names = Names(self._store, scope())
        existing = {ref: run for ref, run in zip(refs, runs, strict=True) if run.created_at}
        for ref, run in existing.items():
            if (
                (run.job_id, run.job_request) == (job_id, request.digest)
                and names.saw(job_id, run.created_at)
                and in_scope(run.project)
            ):
                # The first call may have ended before the replicas had its run.
                self._store.await_replicas()
                return started_document(Answer.SAME, ref)
        return {"answer": Answer.CONFLICT} if existing else None


def _work_start(request: RunRequest, cause: Cause | None) -> WorkStart:
    moment = Moment(request.time, request.timezone)
    if not cause:
        return WorkStart("person", moment)
    if cause.depth:
        return WorkStart("step", moment)
    if follows := cause.follows:
        return replace(follows, moment=replace(follows.moment, zone=request.timezone), piece=cause.piece)
    if cause.scheduled:
        schedule_id, turn = cause.scheduled
        moment = replace(moment, planned=turn.time, schedule_id=schedule_id)
    return WorkStart("person", moment, piece=cause.piece)


def _digest(text: str) -> str:
    return hashlib.blake2b(text.encode(errors="surrogatepass"), digest_size=10).hexdigest()
