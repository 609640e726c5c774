"""JobStore: jobs and their revisions in Redis."""

import json
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import lru_cache
from itertools import groupby
from operator import attrgetter
from typing import Any

from common.domain.batches import batches
from common.domain.errors import InvalidJob, NeedsAdmin
from common.domain.status import Answer
from common.features.operations.declarations import Document
from common.features.schedules.store import StoredSchedule
from common.features.stage5.teams.names import Names
from common.redis_client.connect import redis_errors
from common.redis_client.hashes import read_hashes
from common.store import SCRIPT_BATCH_SIZE
from common.store.scripts import Scripts
from common.store.tasks import TaskStore
from common.text.durations import parse_duration
from common.text.formatting import compact_json
from common.text.phrases import Phrase
from stage5_ops.automation.jobs.approval import strictest
from stage5_ops.automation.jobs.documents import RevisionDocument, Timetable
from stage5_ops.automation.jobs.model import Job
from stage5_ops.automation.jobs.own_schedule import UNSCHEDULED, schedule_args, timetable, why_id_is_taken
from stage5_ops.automation.jobs.runs import Revision
from stage5_ops.base.job_keys import JobKeys
from stage5_ops.base.runs import RunRef
from stage5_ops.base.store.jobs import JobHash, read_followers, read_jobs
from stage5_ops.base.store.schedules import PAUSE_FIELDS, read_schedules

KEPT_REVISIONS = 50
TRIES = 5
"""How often to store a job again whose schedule was paused or resumed at the same time."""
MAX_CACHED = 20_000
"""The longest definition that is kept in memory once it was parsed, in characters."""
SUMMARY = (
    *(JobHash.job_id, JobHash.revision, JobHash.source, JobHash.summary_json),
    *(JobHash.created_at, JobHash.updated_at, JobHash.updated_by),
)
"""The fields of the hash that lists need."""


@dataclass(frozen=True, slots=True)
class StoredJob(JobHash):
    """A job as stored in its hash, with its parsed definition."""

    @property
    def summary(self) -> Document:
        """What lists show of its definition; see `summary_of`. Empty if it is damaged."""
        try:
            return dict(json.loads(self.summary_json))
        except ValueError, TypeError:
            return {}

    @property
    def title(self) -> str:
        """Its name for people; '' without one."""
        if '"title"' not in self.summary_json:
            # Lists ask for the titles of all jobs, and parsing is most of that time.
            return ""
        return self.summary.get("title") or ""

    @property
    def timezone(self) -> str:
        """That of its own schedule; '' without one."""
        return self.summary.get("timezone") or ""

    @property
    def job(self) -> Job:
        """Its definition. Raises InvalidJob if this version can't read it."""
        spec = self.spec_json
        try:
            return _cached(spec) if len(spec) <= MAX_CACHED else Job.parse(spec)
        except InvalidJob as error:
            raise InvalidJob(
                f"the job {self.job_id!r} can't be read back: {error}. Delete it, then write it again"
            ) from None

    @property
    def current(self) -> Revision:
        """Its definition with its id and number. Raises InvalidJob."""
        return Revision(self.job_id, self.revision, self.job, self.trusted, self.updated_by, self.day_zone)

    @property
    def trusted(self) -> bool:
        """Whether an admin has stored it as it is now. With secrets, an approval or a hook, nobody else could."""
        return self.needs_admin or self.trusted_digest == self.digest


@dataclass(frozen=True, slots=True)
class Writer:
    """Who changes a job, and which revision they expect."""

    by: str
    admin: bool = False
    seen: str = ""
    """'' for any revision; '0' if the job must not exist."""
    commit: str = ""
    """The git commit that a new revision comes from."""


class JobStore:
    """Thread-safe; raises the errors of TaskStore. Every change can be repeated."""

    def __init__(self, store: TaskStore) -> None:
        self._store, self._redis, self._keys = store, store.redis, JobKeys(store.keys)
        self._scripts = Scripts(store.redis, store.keys, f"{__package__}.scripts")

    def ids(self, projects: frozenset[str] | None = None) -> list[str]:
        """Return the ids of all jobs, or of those in some projects, sorted."""
        return Names(self._store, projects).listed(self._keys.all, "set")

    def get(self, job_id: str) -> StoredJob | None:
        """Return a job; None if it does not exist."""
        return self.read([job_id])[0]

    def read(self, job_ids: Sequence[str]) -> list[StoredJob | None]:
        """Return jobs in the given order; None for those that don't exist."""
        return [_stored(fields) for fields in read_hashes(self._redis, [self._keys.job(job_id) for job_id in job_ids])]

    def summaries(self, job_ids: Sequence[str]) -> list[StoredJob]:
        """Return those of the jobs that exist, without their definitions."""
        return [
            StoredJob(job.fields) for job in read_jobs(self._store, job_ids, *SUMMARY, strict=False) if job.is_valid
        ]

    def earlier(self, stored: StoredJob, number: int) -> StoredJob | None:
        """Return the job as it was in a revision; None if that is not kept."""
        with redis_errors():
            spec, about = self._redis.hmget(self._keys.revisions(stored.job_id), str(number), f"{number}:about")
        if not (spec and about):
            return None
        then = {JobHash.spec_json.name: str(spec), JobHash.revision.name: str(number)}
        return StoredJob({**stored.fields, **json.loads(about), **then})

    def revisions(self, stored: StoredJob) -> list[RevisionDocument]:
        """Return the revisions that are kept, newest first."""
        numbers = range(stored.revision, stored.revision - KEPT_REVISIONS, -1)
        with redis_errors():
            found = self._redis.hmget(self._keys.revisions(stored.job_id), [f"{number}:about" for number in numbers])
        return [{"revision": number} | json.loads(text) for number, text in zip(numbers, found, strict=True) if text]

    def definition(self, job_id: str) -> Document | None:
        """Return a job as it was written; None if it does not exist or can't be read."""
        job = self._readable(job_id)
        return job.document() if job else None

    def pauses(self, jobs: Sequence[StoredJob]) -> dict[str, bool | str]:
        """Return `paused` of each job's own schedule, by the ids of the jobs that have one."""
        ids = [job.job_id for job in jobs if job.timezone]
        schedules = read_schedules(self._store, ids, StoredSchedule.paused)
        return {job_id: schedule.paused for job_id, schedule in zip(ids, schedules, strict=True)}

    def timetables(self, jobs: Sequence[StoredJob]) -> list[Timetable]:
        """Return the state of each job's own schedule."""
        zones = {job.job_id: zone for job in jobs if (zone := job.timezone)}
        fields = StoredSchedule.next, *PAUSE_FIELDS, StoredSchedule.trouble, StoredSchedule.trouble_id
        schedules = dict(zip(zones, read_schedules(self._store, zones, *fields), strict=True))
        # Most lists have no paused schedule, and need not ask for the time.
        now = self._store.now() if any(stored.paused_until for stored in schedules.values()) else 0.0
        found = {job_id: timetable(zones[job_id], stored, now) for job_id, stored in schedules.items()}
        return [found.get(job.job_id, UNSCHEDULED) for job in jobs]

    def put(self, job_id: str, job: Job, writer: Writer, source: str | None = None) -> tuple[Answer, bool]:
        """Store a job with its own schedule. Returns the answer of put_job.lua, and whether the job is new.

        Raises NeedsAdmin, and InvalidJob if another schedule has its id.
        """
        args: list[str | int] = [compact_json(job.document()), job.digest(), "1" if job.needs_admin else ""]
        args += [int(source is not None), source or "", KEPT_REVISIONS, compact_json(summary_of(job)), writer.commit]
        for _ in range(TRIES):
            schedule = schedule_args(self._store, job_id, self._readable(job_id), job) if job.schedule else []
            answer, created = self._call("put_job", job_id, writer, [*args, *schedule])
            if answer != Answer.STALE_STATE:
                return _permitted(answer, job_id), bool(created)
            if why := why_id_is_taken(self._store, job_id, job):
                raise InvalidJob(why)
        return Answer.CONFLICT, False

    def delete(self, job_id: str, writer: Writer, *, dry_run: bool = False) -> Answer:
        """Delete only the definition; see removal.py. Returns OK, NOT_FOUND or CONFLICT. Raises NeedsAdmin."""
        return _permitted(self._call("delete_job", job_id, writer, [int(dry_run)]), job_id)

    def cancel_unstarted(self, runs: Sequence[RunRef], by: str) -> None:
        """Cancel these runs in their order. A run is left alone if any of its tasks has started by then."""
        keys = self._store.keys
        cancel_keys = [keys.pending, keys.delayed, keys.agent(""), keys.cancelling]
        for kind, of_kind in groupby(runs, attrgetter("kind")):
            # One workflow can have thousands of tasks.
            for batch in batches(list(of_kind), SCRIPT_BATCH_SIZE if kind == "task" else 1):
                members = [run.member for run in batch]
                self._scripts.call("cancel_unstarted", by, cancel_keys, [keys.control_prefix, *members])

    def followers(self, job_id: str) -> list[str]:
        """Return the jobs that name this one in `after`, sorted."""
        return read_followers(self._store, job_id)

    def followers_of_each(self, job_ids: Sequence[str]) -> list[list[str]]:
        """Like `followers`, for many jobs in one round trip."""
        with redis_errors(), self._redis.pipeline(transaction=False) as pipeline:
            for job_id in job_ids:
                pipeline.smembers(self._keys.followers(job_id))
            return [sorted(members) for members in pipeline.execute()]

    def had_approval(self, job_id: str) -> bool:
        """Return whether the job was deleted with an approval, and no admin has written it since."""
        with redis_errors():
            return bool(self._redis.hexists(self._keys.approvals, job_id))

    def _readable(self, job_id: str) -> Job | None:
        with suppress(InvalidJob):
            return stored.job if (stored := self.get(job_id)) else None
        return None

    def _call(self, script: str, job_id: str, writer: Writer, args: Sequence[str | int]) -> Any:
        keys = [self._keys.job(job_id), self._keys.revisions(job_id), self._keys.all, self._keys.deleted]
        keys += [*self._store.schedule_keys(job_id), self._keys.keep, self._keys.approvals]
        return self._scripts.call(script, writer.by, keys, [job_id, writer.seen, int(writer.admin), *args])


def summary_of(job: Job) -> Document:
    """Return what lists show of a job. It is stored, because parsing thousands of definitions takes too long."""
    steps = job.workflow.tasks if job.workflow and not job.approval else {}
    free = {name: True for name, task in steps.items() if not task.approval}
    return {
        "kind": "workflow" if job.workflow else "task",
        **({"title": job.title} if job.title else {}),
        "description": job.description,
        "hasParams": bool(job.params),
        "timezone": job.schedule.timezone if job.schedule else None,
        **({"dayZone": job.timezone} if job.timezone else {}),
        "keep": parse_duration(job.keep) if job.keep else None,
        # The scripts apply these to earlier runs, too.
        **({"approval": strictest(job.approvals).rule("task"), "freeSteps": free} if job.approvals else {}),
        **order_of(job),
        **({"anyInput": True} if job.any_input else {}),
        **({"after": {"job": job.after.job, "when": job.after.when}} if job.after else {}),
    }


def order_of(job: Job) -> Document:
    """Return the part of a summary from which run_lines.lua decides which runs wait for each other."""
    if job.one_at_a_time is False:
        return {"oneAtATime": False}
    if job.one_at_a_time is None and job.schedule and job.schedule.overlap == "allow":
        return {}
    order: Document = {"oneAtATime": True} if job.one_at_a_time else {}
    # Two rollouts at once could leave the older release on the machines.
    if job.workflow and any(step.on_each for step in job.workflow.tasks.values()):
        return order | {"isRollout": True}
    return order | ({"stepJobs": sorted(job.step_jobs)} if job.step_jobs else {})


_cached = lru_cache(2048)(Job.parse)


def _stored(fields: Any) -> StoredJob | None:
    return job if isinstance(fields, dict) and (job := StoredJob(fields)).is_valid else None


def needs_admin_text(job_id: str) -> str:
    """Return the refusal for a job that `needs_admin`."""
    english = (
        f"the job {job_id!r} has secrets, an approval or a hook, or would get one: only an admin may write or delete it"
    )
    return Phrase(english, "job.needs-admin", job_id)


def _permitted(answer: str, job_id: str) -> Answer:
    if answer == Answer.FENCED:
        raise NeedsAdmin(needs_admin_text(job_id))
    return Answer(answer)
