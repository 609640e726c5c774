"""Starts a run of a job: builds it from the current revision, and stores it unless that has changed. Internal."""

import hashlib
import json
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Any

from common.clock import SystemClock
from common.domain.errors import DtsError, InvalidTask, InvalidWorkflow, Rejected, Unavailable
from common.domain.ids import IdGenerator
from common.domain.job_run import job_of
from common.domain.status import Answer
from common.domain.task import Submission, TaskSpec
from common.domain.workflows.workflow import Workflow
from common.service.documents import PlacementCheck, agent_documents
from common.service.operations import Document
from common.service.secrets import require_secrets
from common.store.tasks import TaskStore
from common.transports.redis.client import redis_errors
from stage5_ops.jobs.errors import InvalidParams
from stage5_ops.jobs.references.checks import stored_jobs
from stage5_ops.jobs.references.runs import resolve_workflow
from stage5_ops.jobs.runs import RunRequest, build_run
from stage5_ops.jobs.store import JobStore, StoredJob

INVALID = "INVALID"
"""The answer for invalid parameters."""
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


def run_id_of(job_id: str, request_id: str) -> str:
    """Return the id of the run for a requestId.

    So a requestId works for tasks and workflows alike, and can't collide with one of another job or a plain task.
    """
    return f"{job_id}-{_digest(request_id)}"


class JobStarter:
    """Thread-safe; raises the errors of TaskStore."""

    def __init__(self, store: TaskStore, jobs: JobStore) -> None:
        self._store, self._jobs, self._clock = store, jobs, SystemClock()
        self._ids = IdGenerator(self._clock)
        self._placing = PlacementCheck(lambda: agent_documents(store), self._clock)

    def start(self, start: Start) -> Document:
        """Start a run; see StoreJobs.run_job."""
        run_id = start.run_id or self._ids.new()
        request = RunRequest(run_id, start.by, self._clock.time(), start.params, digest=start.digest)
        if start.request_id:
            # Of the values as they were given: `today` is still the same request after midnight.
            digest = _digest(json.dumps(start.params, sort_keys=True))
            request = replace(request, run_id=run_id_of(start.job_id, start.request_id), digest=digest)
        for _ in range(TRIES):
            stored = self._jobs.get(start.job_id)
            if start.revision and stored and stored.revision != start.revision:
                return {"answer": Answer.STALE_STATE}
            # Whatever refuses the run now: a repeated request is answered with the run that it started before.
            try:
                outcome = self._create(stored, request) if stored else {"answer": Answer.NOT_FOUND}
            except Rejected:
                if earlier := self._earlier(start.job_id, request):
                    return earlier
                raise
            if outcome["answer"] is Answer.OK:
                return outcome
            if outcome["answer"] is not Answer.STALE_STATE:
                return self._earlier(start.job_id, request) or outcome
        raise Unavailable(f"the job {start.job_id!r} was changed {TRIES} times while its run was started")

    def _create(self, stored: StoredJob, request: RunRequest) -> Document:
        revision = stored.current
        try:
            run = build_run(revision, request)
        except InvalidParams as error:
            return {"answer": INVALID, "problems": error.problems}
        if isinstance(run, Workflow):
            run = resolve_workflow(stored_jobs(self._store), run, request)
            for task in run.tasks.values():
                self._check_secrets(task, InvalidWorkflow)
            kind, answer = "workflowId", self._store.put_workflow(request.run_id, run, request.started_by).answer
        else:
            self._check_secrets(run, InvalidTask)
            kind, answer = "taskId", self._store.submit([run], request.started_by, self._ids)[0].answer
        if answer is Answer.OK:
            return {"answer": answer, kind: request.run_id, **self._placement(run, request.run_id)}
        # Only `_earlier` can tell whether what has this id is a run of this job.
        return {"answer": Answer.CONFLICT if answer is Answer.SAME else answer}

    def _check_secrets(self, task: TaskSpec, refusal: type[Rejected]) -> None:
        # A task of a workflow can be the run of another job.
        require_secrets(self._store, [task], refusal, run.job_id if (run := job_of(task)) else "")

    def _placement(self, run: Submission | Workflow, run_id: str) -> Document:
        """Return the `warning` of a task or the `each` of a workflow, as their submissions do."""
        # The run is stored, so the call succeeds without them.
        with suppress(DtsError):
            if isinstance(run, Submission):
                return {"warning": warning} if (warning := self._placing.warning(run)) else {}
            if any(task.on_each for task in run.tasks.values()) and (stored := self._store.workflows([run_id])[0]):
                return {"each": stored.each}
        return {}

    def _earlier(self, job_id: str, request: RunRequest) -> Document | None:
        """Return SAME or CONFLICT if a task or workflow has the id of this run."""
        keys = {
            "taskId": self._store.keys.task(request.run_id),
            "workflowId": self._store.keys.workflow(request.run_id),
        }
        with redis_errors(), self._store.redis.pipeline(transaction=False) as pipe:
            for key in keys.values():
                pipe.hmget(key, "createdAt", "job", "jobRequest")
            rows = pipe.execute()
        for kind, (created, job, digest) in zip(keys, rows, strict=True):
            if created and (job, digest or "") == (job_id, request.digest):
                # The first call may have ended before the replicas had its run.
                self._store.await_replicas()
                return {"answer": Answer.SAME, kind: request.run_id}
        return {"answer": Answer.CONFLICT} if any(created for created, *_ in rows) else None


def _digest(text: str) -> str:
    return hashlib.blake2b(text.encode(errors="surrogatepass"), digest_size=10).hexdigest()
