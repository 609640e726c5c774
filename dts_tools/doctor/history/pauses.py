"""Checks that only people and workflows start a paused job, and that a paused schedule starts nothing: I53.

It sees the last pauses of each job, the history of each schedule, and the runs that are still in Redis.
"""

import json
import math
import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, NamedTuple

from redis import Redis

from common.redis_client.connect import redis_errors
from common.store.keys import Keys
from common.store.tasks import TaskStore
from common.text.formatting import json_object
from common.text.timestamps import to_seconds_or_zero
from dts_tools.doctor.history.invariants import I53, Violation
from dts_tools.doctor.history.reader import TaskRecordsReader

_BY_WEBHOOK = re.compile(r"/hook:[^/]*$")


class _Period(NamedTuple):
    pause_id: str
    start_ms: float
    end_ms: float

    def contains(self, stamp: str) -> bool:
        """Within one millisecond, the order of a start and a pause is unknown."""
        return self.start_ms < round(to_seconds_or_zero(stamp) * 1000) < self.end_ms


def check_pauses(redis: Redis, keys: Keys) -> Iterator[Violation]:
    """Yield each run that a pause should have left out. Raises Unavailable."""
    with redis_errors():
        stored: dict[Any, Any] = redis.hgetall(f"{keys.namespace}pauses:periods")
    periods = {job_id: list(map(_decode_period, json.loads(text))) for job_id, text in stored.items()}
    if periods:
        yield from _scheduled_runs(TaskStore(redis, keys), periods)
    for job_id, of_job in periods.items():
        for period in of_job:
            yield from _other_runs(redis, keys, job_id, period)


def _decode_period(period: Mapping[str, Any]) -> _Period:
    return _Period(period["id"], period["starts"], period.get("ends", math.inf))


def _scheduled_runs(store: TaskStore, periods: Mapping[str, Sequence[_Period]]) -> Iterator[Violation]:
    for stored in filter(None, store.schedules(store.schedule_ids())):
        job_id = json_object(stored.spec_json).get("job") or stored.schedule_id
        covering = [*periods.get(job_id, ()), *periods.get(f"schedule:{stored.schedule_id}", ())]
        for entry in store.schedule_history(stored.schedule_id) if covering else ():
            is_own_time = entry.get("outcome") == "fired" and not (entry.get("manual") or entry.get("backfill"))
            # Before its last change, the schedule may have had another job.
            if not is_own_time or entry["at"] < stored.updated_at:
                continue
            for period in covering:
                if period.contains(entry["at"]) or period.contains(entry["time"]):
                    seen = f"its schedule started it in spite of the pause {period.pause_id}"
                    yield Violation(I53, entry.get("taskId") or entry["workflowId"], seen)


def _other_runs(redis: Redis, keys: Keys, job_id: str, period: _Period) -> Iterator[Violation]:
    reader = TaskRecordsReader(redis, keys)
    with redis_errors():
        names = redis.zrangebyscore(f"{keys.namespace}job:{job_id}:runs", period.start_ms, period.end_ms)
    for name in map(str, names):
        fields = ("createdAt", "follows", "repair", "jobStartedBy", "workflow", "parent", "rerunOf")
        run = dict(zip(fields, reader.fields(name, *fields), strict=True))
        is_allowed = run["workflow"] or run["parent"] or run["rerunOf"]
        is_automatic = run["follows"] or run["repair"] or _BY_WEBHOOK.search(run["jobStartedBy"])
        if is_automatic and not is_allowed and period.contains(run["createdAt"]):
            seen = f"another run, a webhook or a repair started it during the pause {period.pause_id}"
            yield Violation(I53, name.partition(":")[2], seen)
