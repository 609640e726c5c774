"""Counts dead letters, tasks that were given up, and ended tasks that should have been deleted."""

from collections.abc import Iterator

from redis import Redis

from common.domain.status import FINAL
from common.redis_client.connect import redis_errors
from common.store.keys import Keys
from dts_tools.doctor.rules import GIVEN_UP, LETTERS, RETENTION, Finding

LATE = 600.0
"""How many seconds after its retention an ended task may still exist."""


def count_findings(redis: Redis, keys: Keys, retention: float) -> Iterator[Finding]:
    """Yield a finding for each. `retention` is in seconds. Raises Unavailable."""
    queues = (keys.tasks_queue, keys.status_queue, keys.logs_queue)
    for rule, key, what in (
        *((LETTERS, keys.dead_letters(queue), "unreadable") for queue in queues),
        (GIVEN_UP, keys.dead, "given up"),
    ):
        with redis_errors():
            count = redis.llen(key) if redis.type(key) == "list" else 0
        if count:
            yield Finding(rule, key, f"{count} {what}")
    with redis_errors():
        if redis.exists(keys.archive_id):
            # Tasks then stay until they are archived, and the archive has its own checks.
            return
        now, _ = redis.time()
        for status in sorted(FINAL):
            before = (now - retention - LATE) * 1000
            if count := redis.zcount(keys.index(status), "-inf", before):
                yield Finding(RETENTION, keys.index(status), f"{count} ended longer ago than {retention:g} s")
