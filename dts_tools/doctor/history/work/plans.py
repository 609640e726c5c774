"""Checks that a plan holds back followers only while its work waits: I60."""

import json
from collections.abc import Iterator
from typing import Any

from redis import Redis

from common.redis_client.connect import redis_errors
from common.store.keys import Keys
from dts_tools.doctor.history.invariants import I60, Violation


def check_planned_work(job_id: str, redis: Redis, keys: Keys) -> Iterator[Violation]:
    """Yield each piece of a job's work whose followers would wait for ever. Raises Unavailable."""
    with redis_errors():
        planned = sorted(map(str, redis.smembers(f"{keys.namespace}work:{job_id}:planned")))
        waiting = set(_waiting_work(redis, keys.namespace)) if planned else set()
    for work_id in planned:
        if (job_id, work_id) not in waiting:
            yield Violation(I60, "", f"the work {work_id} of {job_id} counts as planned, but waits in no repair")


def _waiting_work(redis: Redis, space: str) -> Iterator[tuple[str, str]]:
    for repair_id in map(str, redis.hvals(f"{space}repairs:running")):
        fields: dict[Any, Any] = redis.hgetall(f"{space}repair:{repair_id}")
        for position in range(int(fields.get("count", 0))):
            if json.loads(fields[f"progress:{position}"])["state"] == "waiting":
                item = json.loads(fields[f"item:{position}"])
                yield item["job_id"], item["work_id"]
