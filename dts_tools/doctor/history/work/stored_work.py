"""Reads the rule and the records of a job's work, without the code that writes them. So its mistakes can't hide."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from redis import Redis

from common.redis_client.connect import redis_errors
from common.store.keys import Keys
from common.text.formatting import json_object
from common.text.timestamps import to_seconds_or_zero
from dts_tools.doctor.history.reader import BATCH, TaskRecordsReader
from dts_tools.doctor.scanning import scan_members

LISTS = ("failed", "paused", "schedule-paused", "undone", "waiting", "blocked", "settled")
ALWAYS_KEPT = 400
"""A job drops no record of done or closed work until it has so many."""
_DECIDE_THE_WORK = ("once", "repair", "params", "timezone", "after", "workflow")

Record = Mapping[str, Any]


@dataclass(frozen=True, slots=True)
class StoredWork:
    """The keys below `work:<id>`. They are not read at one moment, so they can disagree while the job is busy."""

    job_id: str
    fields: Mapping[str, str]
    rule: Mapping[str, Any]
    since: float
    """Since when the job has certainly had this rule, in seconds since 1970."""
    records: Mapping[str, Record]
    lists: Mapping[str, set[str]]
    listed_in: set[str]
    """The lists whose index of jobs has this one."""
    periods: set[str]
    unfinished: Mapping[str, str]
    """The work id of each run in `works:unfinished`, by the run's name."""

    @property
    def mode(self) -> str:
        return self.fields.get("mode", "last")

    def may_have_dropped(self, period: str) -> bool:
        """Return whether a record of this period, which can be '', may be gone for a good reason."""
        is_forgotten = "" < period <= self.fields.get("horizon", "")
        return is_forgotten or "dropped" in self.fields or len(self.lists["settled"]) >= ALWAYS_KEPT


def read_owner_ids(redis: Redis, keys: Keys) -> list[str]:
    """Return the jobs and schedules that can have records, also removed ones with open work. Raises Unavailable."""
    space = keys.namespace
    with redis_errors():
        found = set(map(str, redis.smembers(f"{space}jobs:all")))
    for index in (keys.schedules, f"{space}works:unfinished", *(f"{space}works:listed:{name}" for name in LISTS)):
        for members in scan_members(redis, index, BATCH):
            found.update(member.partition(" ")[0] for member in members)
    return sorted(found)


def read_work(redis: Redis, keys: Keys, job_id: str) -> StoredWork:
    """Raises Unavailable."""
    space = keys.namespace
    key = f"{space}work:{job_id}"
    with redis_errors(), redis.pipeline(transaction=True) as pipe:
        pipe.hgetall(key)
        pipe.zrangebylex(f"{space}works:unfinished", f"[{job_id} ", f"({job_id}!")
        for name in LISTS:
            pipe.zscore(f"{space}works:listed:{name}", job_id)
        fields, entries, *scores = pipe.execute()
        texts = dict(redis.hscan_iter(f"{key}:records", count=BATCH))
    rule = json_object(fields.get("rule", ""))
    changed = _last_change(TaskRecordsReader(redis, keys), job_id, rule.get("sources", ()))
    return StoredWork(
        job_id,
        fields,
        rule,
        since=max(changed, to_seconds_or_zero(fields.get("since", ""))),
        records={work_id: json_object(text) for work_id, text in texts.items()},
        lists={name: _members(redis, f"{key}:list:{name}") for name in LISTS},
        listed_in={name for name, score in zip(LISTS, scores, strict=True) if score is not None},
        periods=_members(redis, f"{key}:periods"),
        unfinished={run: work_id for _, work_id, run in map(str.split, entries)},
    )


def items_of(values: Iterable[Any]) -> list[Any]:
    """Return the values of parameters, with each item of those that are lists. Empty values are left out."""
    return [item for value in values for item in (value if isinstance(value, list) else [value]) if item]


def _members(redis: Redis, key: str) -> set[str]:
    return {member for members in scan_members(redis, key, BATCH) for member in members}


def _last_change(reader: TaskRecordsReader, job_id: str, sources: Sequence[str]) -> float:
    """Return when a definition last changed in a way that can change the rule, as far as its revisions are kept."""
    spec, revision, since = reader.fields(f"job:{job_id}", "spec", "revision", "updatedAt")
    present = json_object(spec)
    for number in range(int(revision or 0) - 1, 0, -1):
        spec, about = reader.fields(f"job:{job_id}:revisions", str(number), f"{number}:about")
        earlier = json_object(spec)
        if not earlier or any(earlier.get(name) != present.get(name) for name in _DECIDE_THE_WORK):
            break
        since = json_object(about).get("updatedAt", since)
    others = [reader.fields(f"job:{source}", "updatedAt")[0] for source in sources]
    return max(map(to_seconds_or_zero, [since, *others]))
