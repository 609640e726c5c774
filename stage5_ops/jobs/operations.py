"""The operations on jobs."""

from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Any

from common.domain.job_patterns import matches
from common.domain.notify_headers import hide_headers, restore_headers
from common.domain.responses import ChangeResult
from common.domain.status import Answer
from common.domain.versions import APPROVAL, HOOK, JOBS, features_used
from common.process.tokens import Role
from common.service.audit import Audited, AuditRecorder
from common.service.codecs import ANSWER, CHANGED, Codec
from common.service.operations import Document, Operations, changes, reads
from common.store.tasks import TaskStore
from stage5_ops.archive.reading.job_runs import job_history
from stage5_ops.jobs.errors import InvalidJob
from stage5_ops.jobs.model import Job, check_id
from stage5_ops.jobs.references.checks import check_job_change
from stage5_ops.jobs.starting import JobStarter, Start
from stage5_ops.jobs.store import JobStore, StoredJob, Writer, summary_of

PATH = "/api/v1/jobs/{jobId}"
JOB = Codec(Job.document, Job.of)
_RUNS = Audited(
    "job.run",
    changed=lambda job_id, run: [job_id, run.get("taskId") or run["workflowId"]] if run["answer"] == Answer.OK else [],
)


def check_job(store: TaskStore, job_id: str, job: Job, *_: object) -> None:
    """Raise InvalidJob unless the job can be stored under this id, and all processes can run it. Stores no job."""
    check_id(job_id)
    if job.job_id not in (None, job_id):
        raise InvalidJob(f"jobId: it is {job.job_id!r} in the job, but {job_id!r} in the request; use one id")
    job.check_size()
    tasks = job.tasks.values()
    notify = [part.notify for part in (*tasks, job.workflow, job.schedule) if part]
    own = [name for name, used in ((JOBS, True), (APPROVAL, job.approvals), (HOOK, job.hook)) if used]
    # Features stay in use for ever, so runs need not check them again.
    store.require([*own, *features_used(notify, tasks, [job, job.workflow, job.schedule])], InvalidJob)


def _has_id(arguments: Document) -> bool:
    return bool(arguments["request_id"] or arguments["run_id"])


class StoreJobs(Operations):
    """The operations on jobs."""

    def __init__(self, store: TaskStore, recorder: AuditRecorder | None = None) -> None:
        super().__init__(store, recorder)
        self._jobs, self._history = JobStore(store), job_history(store)
        self._starter = JobStarter(store, self._jobs)

    @reads(Role.VIEWER, "GET /api/v1/jobs", fresh=0.5)
    def jobs(
        self,
        limit: int,
        cursor: str = "",
        search: str = "",
        failing: bool = False,
        patterns: Sequence[str] | None = None,
    ) -> Document:
        """List the jobs, sorted by id, each with its last runs and its next time.

        Returns a page of `jobs` whose id or description has the words in `search`, and the next `cursor` or ''. `total`
        is how many match, and `failing` how many of those failed in their last run, or can't start a scheduled one.
        With the argument `failing`, only these are listed. With `patterns`, other jobs are treated as missing.
        """
        ids = [one for one in self._jobs.ids() if patterns is None or matches(patterns, one)]
        if words := search.casefold().split():
            ids = [one.job_id for one in self._jobs.summaries(ids) if _has_words(one, words)]
        bad = self._history.failing(ids)
        rest = [one for one in (bad if failing else ids) if one > cursor]
        page = self._jobs.summaries(rest[:limit])
        parts = zip(
            page, self._history.timetables(page), self._history.last_runs([one.job_id for one in page]), strict=True
        )
        return {
            "jobs": [_summary(stored) | timetable | {"runs": runs} for stored, timetable, runs in parts],
            "cursor": rest[limit - 1] if len(rest) > limit else "",
            "total": len(ids),
            "failing": len(bad),
        }

    @reads(Role.VIEWER, f"GET {PATH}")
    def job(self, job_id: str, revision: int = 0) -> Document | None:
        """Get a job, its next time and its last runs; with `revision`, its definition as it was then.

        Returns None if the job does not exist, or the revision is not kept.
        """
        current = self._jobs.get(job_id)
        stored = self._jobs.earlier(current, revision) if current and revision else current
        if current is None or stored is None:
            return None
        (timetable,) = self._history.timetables([current])
        runs = self._history.newest(job_id)
        return {"jobId": job_id, **_definition(stored.job), **_about(stored), **timetable, "runs": runs}

    @reads(Role.VIEWER, f"GET {PATH}/revisions")
    def job_revisions(self, job_id: str) -> list[Document] | None:
        """List the last 50 revisions of a job, newest first: who wrote each, and when.

        Returns None if the job does not exist.
        """
        stored = self._jobs.get(job_id)
        return self._jobs.revisions(stored) if stored else None

    @changes("job.put", Role.OPERATOR, f"PUT {PATH}", check=check_job, forms={"job": JOB}, result=CHANGED)
    def put_job(  # noqa: PLR0917 - the arguments of a call
        self, job_id: str, job: Job, by: str, revision: str = "", source: str | None = None, admin: bool = False
    ) -> ChangeResult:
        """Create or replace a job. If it has changed, it gets a new revision.

        With `revision`, the job is changed only if it still has that one; "0" means that it must not exist. Without
        `source`, that stays as it is. Raises InvalidJob; and NeedsAdmin if the old or the new revision needs one.
        """
        job = _with_stored_headers(job, self._jobs.get(job_id))
        check_job_change(self._store, job_id, job)
        answer, created = self._jobs.put(job_id, job, Writer(by, admin, revision), source)
        return ChangeResult(answer, self.job(job_id), created)

    @changes("job.delete", Role.OPERATOR, f"DELETE {PATH}", result=ANSWER)
    def delete_job(self, job_id: str, by: str, revision: str = "", admin: bool = False) -> Answer:
        """Delete a job. Its runs stay, and running ones continue.

        Returns OK, NOT_FOUND, or CONFLICT if it has another `revision`. Raises NeedsAdmin, and
        InvalidJob if a schedule or another job names it.
        """
        check_job_change(self._store, job_id, None)
        return self._jobs.delete(job_id, Writer(by, admin, revision))

    @changes(_RUNS, Role.OPERATOR, f"POST {PATH}/runs", repeatable=_has_id)
    def run_job(
        self, job_id: str, params: Mapping[str, Any], by: str, request_id: str = "", run_id: str = ""
    ) -> Document:
        """Start a run of the job's current revision. A task-api passes `run_id`, so that it can repeat the call.

        The `answer` is OK or SAME, with `taskId` or `workflowId`; INVALID, with the `problems` by parameter; CONFLICT
        if the `request_id` was used with other values; FULL; or NOT_FOUND. Raises InvalidTask and InvalidWorkflow, for
        example if a secret is missing.
        """
        return self._starter.start(Start(job_id, params, by, request_id, run_id))

    @reads(Role.VIEWER, f"GET {PATH}/runs")
    def job_runs(self, job_id: str, limit: int, cursor: str = "") -> Document | None:
        """List the runs of a job, newest first. A workflow is one run.

        Returns `runs` and the next `cursor` or ''; None if there is neither such a job nor a run of a deleted one.
        Raises InvalidTask for an invalid cursor.
        """
        page = self._history.page(job_id, limit, cursor)
        return {"runs": page.runs, "cursor": page.cursor} if page.runs or self._jobs.summaries([job_id]) else None


OPERATIONS = [StoreJobs]


def _has_words(stored: StoredJob, words: Sequence[str]) -> bool:
    text = f"{stored.job_id}\n{stored.summary.get('description', '')}".casefold()
    return all(word in text for word in words)


def _about(stored: StoredJob) -> Document:
    times = {name: stored.fields.get(name, "") for name in ("createdAt", "updatedAt", "updatedBy")}
    return {"revision": stored.revision, "source": stored.source or None, **times}


def _summary(stored: StoredJob) -> Document:
    shown = {"kind": "task", "description": "", "hasParams": False} | stored.summary
    return {
        "jobId": stored.job_id,
        **{name: shown[name] for name in ("kind", "description", "hasParams")},
        **_about(stored),
    }


def _definition(job: Job) -> Document:
    """Return the job as it was written, so that the document can be sent back."""
    empty: Document = {"description": "", "params": {}, "task": None, "workflow": None, "schedule": None}
    return {"kind": summary_of(job)["kind"]} | empty | hide_headers(job.document())


def _with_stored_headers(job: Job, stored: StoredJob | None) -> Job:
    """Return the job with the stored value for each header that an answer showed as ***."""
    known: Document = {}
    with suppress(InvalidJob):
        known = stored.job.document() if stored else {}
    given = job.document()
    try:
        restored = restore_headers(given, known)
    except ValueError as error:
        raise InvalidJob(str(error)) from None
    return job if restored == given else Job.of(restored)
