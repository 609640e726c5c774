"""Reads the records of work."""

import json
from collections import defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import replace

from common.domain.batches import batches
from common.features.schedules.stage5 import stored_calendars
from common.redis_client.connect import redis_errors
from common.store.scripts import Scripts
from common.store.tasks import TaskStore
from stage5_ops.automation.open_work.keys import BATCH, UNFINISHED, listed_key, work_key
from stage5_ops.automation.open_work.owed.other_values import meant_series, series_asking
from stage5_ops.automation.open_work.records import Record
from stage5_ops.automation.open_work.rules.periods import start_in_utc
from stage5_ops.automation.open_work.rules.pieces import Piece
from stage5_ops.automation.open_work.rules.rule import Rule

Listed = list[tuple[str, float]]
"""Work ids, each with its planned time in ms."""
WorkKey = tuple[str, str]
"""The ids of a job and of its work."""


class RecordStore:
    """Thread-safe; raises Unavailable. It does not check who may see a job."""

    def __init__(self, store: TaskStore) -> None:
        self._redis = store.redis
        self._keys = store.keys
        self._reads = Scripts(store.redis, store.keys, f"{__package__}.scripts", only_read=True)

    def read(self, keys: Iterable[WorkKey]) -> dict[WorkKey, Record]:
        """Return those of these records that exist, in the same order."""
        found = {}
        for batch in batches(list(keys), BATCH):
            rows = self._reads.call("read_records", "", [], [part for key in batch for part in key])
            for key, (text, running, is_planned) in zip(batch, rows, strict=True):
                if text:
                    found[key] = Record(json.loads(text), json.loads(running or "{}"), is_planned=bool(is_planned))
        return found

    def of_job(self, job_id: str, work_ids: Iterable[str]) -> list[Record]:
        return list(self.read((job_id, work_id) for work_id in work_ids).values())

    def all_ids(self, job_id: str) -> list[str]:
        with redis_errors():
            return [str(work_id) for work_id, _ in self._redis.hscan_iter(self._key(job_id, "records"), count=1000)]

    def has_any(self, job_id: str) -> bool:
        with redis_errors():
            return bool(self._redis.exists(self._key(job_id, "records")))

    def users(self, job_id: str) -> list[str]:
        """Return the jobs and schedules that run this job as a step, or follow it."""
        with redis_errors():
            return sorted(map(str, self._redis.smembers(self._key(job_id, "users"))))

    def between(self, job_id: str, first: str, last: str) -> list[Record]:
        """Return the records whose periods are from `first` to `last`."""
        with redis_errors():
            bounds = start_in_utc(first) * 1000, start_in_utc(last) * 1000
            work_ids = self._redis.zrangebyscore(self._key(job_id, "periods"), *bounds)
        return self.of_job(job_id, map(str, work_ids))

    def planned(self, job_id: str, work_ids: Sequence[str]) -> set[str]:
        """Return those of these ids whose work waits in a plan."""
        with redis_errors():
            are_planned = self._redis.smismember(self._key(job_id, "planned"), list(work_ids)) if work_ids else []
        return {work_id for work_id, is_planned in zip(work_ids, are_planned, strict=True) if is_planned}

    def has_planned(self, job_id: str) -> bool:
        """Return whether any work of a job waits in a plan."""
        with redis_errors():
            return bool(self._redis.exists(self._key(job_id, "planned")))

    def under_way(self, job_id: str) -> set[str]:
        """Return the ids of a job's work that waits in a plan, or has a run in progress."""
        with redis_errors():
            planned = self._redis.smembers(self._key(job_id, "planned"))
            running = self._redis.zrangebylex(self._keys.namespace + UNFINISHED, f"[{job_id} ", f"({job_id}!")
        return {*map(str, planned), *(str(entry).split()[1] for entry in running)}

    def horizon(self, job_id: str) -> str:
        """Return the last period whose work may have been done without a record, or ''."""
        with redis_errors():
            return str(self._redis.hget(self._key(job_id), "horizon") or "")

    def listed(self, job_ids: Sequence[str], lists: Sequence[str], limit: int) -> list[dict[str, Listed]]:
        """Return for each job and list the oldest work ids."""
        with redis_errors(), self._redis.pipeline(transaction=False) as pipe:
            for job_id in job_ids:
                for name in lists:
                    pipe.zrange(self._key(job_id, "list", name), 0, limit - 1, withscores=True)
            found = iter(pipe.execute())
        return [{name: next(found) for name in lists} for _ in job_ids]

    def counts(self, job_ids: Sequence[str], lists: Sequence[str]) -> list[int]:
        """Return for each job how many records these lists have together."""
        with redis_errors(), self._redis.pipeline(transaction=False) as pipe:
            for job_id in job_ids:
                for name in lists:
                    pipe.zcard(self._key(job_id, "list", name))
            found = iter(pipe.execute())
        return [sum(next(found) for _ in lists) for _ in job_ids]

    def job_ids(self, lists: Sequence[str]) -> list[str]:
        """Return the jobs that have records in these lists. Of one list, those with the oldest come first."""
        with redis_errors(), self._redis.pipeline(transaction=False) as pipe:
            for name in lists:
                pipe.zrange(listed_key(self._keys, name), 0, -1)
            return list(dict.fromkeys(str(job_id) for found in pipe.execute() for job_id in found))

    def with_other_successes(self, rule: Rule, records: Sequence[Record]) -> list[Record]:
        """Return these records, and mark the open ones whose period was done with values that no schedule has."""
        successes = self.other_successes(rule, [record.piece for record in records if record.reason])
        marked = []
        for record in records:
            # Work that a schedule has asked for is certainly other work.
            manual = [other for other in successes.get(record.piece.work_id, ()) if not other.fields.get("owed")]
            marked.append(replace(record, other_success=manual[0]) if manual else record)
        return marked

    def other_successes(self, rule: Rule, pieces: Sequence[Piece]) -> dict[str, list[Record]]:
        """Return by their work ids the successes that may have done these pieces with other values.

        Without `once`, only a person knows whether a run with `batch=50` has done the same work.
        """
        has_values = rule.defaults.keys() - rule.days
        if rule.mode != "all" or not has_values or (rule.leader and not rule.schedules):
            return {}
        by_period = defaultdict(list)
        for piece in pieces:
            # The schedule that has asked for it may have been removed.
            if rule.schedules or piece.schedule_id:
                by_period[piece.period].append(piece)
        calendars = stored_calendars(self._redis, self._keys)
        found = {}
        for period, wanted in by_period.items():
            records = self.between(rule.job_id, period.label, period.label) if period.label else []
            done = [record for record in records if record.status == "done" and record.piece.period == period]
            scheduled = series_asking(rule, period, calendars) if done else set()
            unusual = [(record, meant_series(rule, record.piece, scheduled)) for record in done]
            unusual = [(record, series) for record, series in unusual if series != record.piece.series]
            by_series = defaultdict(list)
            for record, series in unusual:
                by_series[series].append(record)
            for piece in wanted:
                alike = (*by_series[piece.series], *by_series[None])
                found[piece.work_id] = [record for record in alike if record.piece.work_id != piece.work_id]
        return found

    def _key(self, job_id: str, *parts: str) -> str:
        return work_key(self._keys, job_id, *parts)
