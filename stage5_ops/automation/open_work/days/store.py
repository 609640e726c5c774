"""Reads what the table of days is made from."""

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import date, timedelta
from typing import Any

from common.features.schedules.decision import ON_TIME
from common.redis_client.connect import redis_errors
from common.store.scripts import Scripts
from common.store.tasks import TaskStore
from stage5_ops.automation.open_work.keys import CERTAIN_LISTS, DATED, OPEN_LISTS, work_key
from stage5_ops.automation.open_work.record_store import RecordStore
from stage5_ops.automation.open_work.records import Record
from stage5_ops.automation.open_work.rules.periods import start_in_utc
from stage5_ops.automation.open_work.rules.rule import Rule
from stage5_ops.automation.open_work.rules.rule_store import RuleStore
from stage5_ops.automation.open_work.updates import ALL
from stage5_ops.base.job_keys import JobKeys

MARGIN = timedelta(days=3)
"""Records are found by their period. A period that is a time in UTC can be up to this far from its day."""
MOST_DUE_STARTS = 200

WorkOfRun = Mapping[str, Any]
"""The `run`, `number` and `createdAt` of a run, and the id of its `work`."""


@dataclass(frozen=True, slots=True)
class Index:
    """The jobs whose days count."""

    leaders: Mapping[str, Sequence[str]]
    """Each of them, with the jobs that it follows."""
    scheduled: frozenset[str]
    """The jobs that have a schedule."""
    owing: frozenset[str]
    """The jobs that have open work."""
    failed: frozenset[str]
    """Those of `owing` with work that a repair takes by itself."""
    overdue: frozenset[str]
    """The jobs with a time that no scheduler has handled."""


class DayStore:
    """Thread-safe; raises Unavailable. It does not check who may see a job."""

    def __init__(self, store: TaskStore) -> None:
        self._store = store
        self._redis = store.redis
        self._keys = store.keys
        self._records = RecordStore(store)

    def index(self, now: float) -> Index:
        with redis_errors():
            leaders: dict[Any, Any] = self._redis.hgetall(self._keys.namespace + DATED)
        return Index(
            {job_id: named.split() for job_id, named in leaders.items()},
            self._scheduled([job_id for job_id, leader in leaders.items() if not leader]),
            frozenset(self._records.job_ids(OPEN_LISTS)),
            frozenset(self._records.job_ids(CERTAIN_LISTS)),
            self._overdue(now),
        )

    def records(self, rule: Rule, first: date, last: date) -> list[Record]:
        """Return the records of these days, and some of the days around them."""
        found = self._records.between(rule.job_id, str(_first_read(rule, first)), str(last + MARGIN))
        return self._records.with_other_successes(rule, found)

    def count_open_before(self, rule: Rule, first: date) -> int:
        """Return how much open work is too old for `records` to return it, or has no day."""
        job_id = rule.job_id
        (lists,) = self._records.listed([job_id], OPEN_LISTS, ALL)
        work_ids = [work_id for listed in lists.values() for work_id, _ in listed]
        with redis_errors():
            positions = self._redis.zmscore(work_key(self._keys, job_id, "periods"), work_ids) if work_ids else []
        border = start_in_utc(str(_first_read(rule, first))) * 1000
        return sum(position is None or position < border for position in positions)

    def due_starts(self) -> dict[tuple[str, str], bool]:
        """Return each follower that is about to start with the run that it follows, and whether a try has failed."""
        keys = JobKeys(self._keys)
        with redis_errors():
            members = list(map(str, self._redis.zrange(keys.after_due, 0, MOST_DUE_STARTS - 1)))
            troubles = self._redis.hmget(keys.after_troubles, members) if members else []
        starts = {}
        for member, trouble in zip(members, troubles, strict=True):
            follower, run, _ = member.split()
            starts[follower, run] = trouble is not None
        return starts

    def runs_of(self, job_id: str, work_ids: Sequence[str], since: float) -> list[WorkOfRun]:
        """Return the runs of this work from `since` on that are still in Redis, the oldest first."""
        reads = Scripts(self._redis, self._keys, f"{__package__}.scripts", only_read=True)
        wanted = json.dumps(dict.fromkeys(work_ids, True))
        return list(json.loads(reads.call("runs_of_work", "", [], [job_id, int(since * 1000), wanted])))

    def _scheduled(self, job_ids: Sequence[str]) -> frozenset[str]:
        with redis_errors(), self._redis.pipeline(transaction=False) as pipe:
            checks = self._redis.zmscore(self._keys.schedules, list(job_ids)) if job_ids else []
            without_own = [job_id for job_id, check in zip(job_ids, checks, strict=True) if check is None]
            for job_id in without_own:
                pipe.exists(work_key(self._keys, job_id, "schedules"))
            has_separate = pipe.execute()
        manual = (job_id for job_id, found in zip(without_own, has_separate, strict=True) if not found)
        return frozenset(job_ids).difference(manual)

    def _overdue(self, now: float) -> frozenset[str]:
        with redis_errors():
            late = set(self._redis.zrangebyscore(self._keys.schedules, "-inf", (now - ON_TIME) * 1000))
        waiting = RuleStore(self._store).read(self._records.job_ids(["waiting"])) if late else []
        rules = (stored.rule for stored in waiting)
        return frozenset(rule.job_id for rule in rules if any(each.schedule_id in late for each in rule.schedules))


def _first_read(rule: Rule, first: date) -> date:
    return (first.replace(day=1) if rule.period_type == "month" else first) - MARGIN
