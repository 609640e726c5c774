"""JobHash: the fields of a job's hash. StoredJob in automation/jobs/store.py adds the parsed definition."""

import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from common.features.stage5.teams.names import Names
from common.redis_client.connect import redis_errors
from common.redis_client.fields import Field, flag_field, number_field, optional_field, text_field
from common.store.tasks import TaskStore
from stage5_ops.base.job_keys import JobKeys
from stage5_ops.base.store.field_reads import read_fields, read_row


@dataclass(frozen=True, slots=True)
class JobHash:
    """A job as stored in its hash, whole or in part."""

    fields: Mapping[str, str]

    job_id = text_field("jobId")
    revision = number_field("revision")
    revision_text = text_field("revision")
    is_valid = Field("revision", lambda revision: (revision or "").isdecimal())
    """Whether the job exists, and its revision can be read."""
    spec_json = text_field("spec")
    digest = text_field("digest")
    summary_json = text_field("summary")
    source = text_field("source")
    """Where `dts apply` took it from; '' if it was written by hand."""
    created_at = text_field("createdAt")
    updated_at = text_field("updatedAt")
    updated_by = text_field("updatedBy")
    last_skip_json = text_field("lastSkip")
    needs_admin = flag_field("secrets")
    """Whether it has secrets, an approval or a hook."""
    day_zone = text_field("dayZone")
    """The time zone of its schedules, also of separate ones; '' without any."""
    is_typed = flag_field("typed")
    """Whether its revision was written by a release in which functions get parameters as their annotated types."""
    last_untyped = number_field("lastUntyped")
    """Once it is typed: its last revision from an earlier release, or 0."""
    trusted_digest = optional_field("trusted")
    """The digest that an admin has stored. None if an earlier release wrote the job, which did not record this."""


def read_job(store: TaskStore, job_id: str, *fields: Field[object]) -> JobHash:
    """Return these fields of a job. Raises Unavailable and CorruptTask."""
    return JobHash(read_row(store.redis, JobKeys(store.keys).job(job_id), fields))


def read_jobs(store: TaskStore, job_ids: Iterable[str], *fields: Field[object], strict: bool = True) -> list[JobHash]:
    """Return these fields of each job, in one round trip. See `read_fields` for `strict` and the errors."""
    return [*map(JobHash, read_fields(store.redis, map(JobKeys(store.keys).job, job_ids), fields, strict=strict))]


def read_revisions(store: TaskStore, job_id: str, names: Sequence[str]) -> list[str]:
    """Return these fields of a job's revisions; '' for a missing one. Raises Unavailable and CorruptTask."""
    fields = read_row(store.redis, JobKeys(store.keys).revisions(job_id), [text_field(name) for name in names])
    return [fields.get(name, "") for name in names]


def field_of_jobs(store: TaskStore, field: Field[str], scope: frozenset[str] | None = None) -> dict[str, str]:
    """Return one field of each job, by its id; '' if the job is damaged. Raises Unavailable."""
    job_ids = Names(store, scope).listed(JobKeys(store.keys).all, "set")
    jobs = zip(job_ids, read_jobs(store, job_ids, JobHash.is_valid, field, strict=False), strict=True)
    return {job_id: job.fields.get(field.name, "") if job.is_valid else "" for job_id, job in jobs}


def read_followers(store: TaskStore, job_id: str) -> list[str]:
    """Return the jobs that name this one in `after`, sorted. Raises Unavailable."""
    with redis_errors():
        return sorted(map(str, store.redis.smembers(JobKeys(store.keys).followers(job_id))))


def leaders_in(definition: Mapping[str, Any]) -> list[str]:
    """Return the jobs that the `after` of a definition or a summary names."""
    named = (definition.get("after") or {}).get("job") or []
    return [named] if isinstance(named, str) else list(named)


def jobs_named_in(spec_json: str) -> set[str]:
    """Return the jobs that a definition may name. Validating thousands of definitions would take seconds."""
    values = re.findall(r'"job": ?("[^"]+"|\[[^\]]*\])', spec_json)
    return {name for value in values for name in re.findall(r'"([^"]+)"', value)}
