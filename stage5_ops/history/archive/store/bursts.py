"""Decides whether archiving waits for a burst of new tasks. Internal.

Accepting a burst takes about as much processor time as archiving. If archiving waits, tasks keep their speed.
"""

from redis import Redis

from common.domain.status import Status
from common.store.keys import Keys
from common.transports.redis.client import redis_errors
from stage5_ops.history.archive.store.backlog import read_backlog

WINDOW = 5.0
BURST = 1000
"""In a burst, so many more tasks arrive within WINDOW seconds than end."""
LONGEST_WAIT = 180.0
"""Seconds. This is less than the wait that counts as a problem."""
MOST_OUTPUT = 64 * 2**20
"""Bytes. Output takes the store's memory until it is archived."""


def may_wait_for_burst(redis: Redis, keys: Keys) -> bool:
    """Return whether a burst goes on, and the archive's backlog is neither old nor large. Raises Unavailable."""
    if _growth(redis, keys) < BURST:
        return False
    backlog = read_backlog(redis, keys)
    return backlog is not None and backlog.oldest_seconds < LONGEST_WAIT and backlog.output_bytes < MOST_OUTPUT


def _growth(redis: Redis, keys: Keys) -> int:
    with redis_errors(), redis.pipeline(transaction=False) as pipe:
        seconds, micros = redis.time()
        now_ms = 1000 * seconds + micros / 1000
        for index in (keys.all, keys.index(Status.SUCCESS), keys.index(Status.FAILED)):
            pipe.zcount(index, now_ms - 1000 * WINDOW, now_ms)
        submitted, succeeded, failed = pipe.execute()
    return int(submitted - succeeded - failed)
