"""Reads many keys or members in small steps, so that Redis can serve other clients in between."""

from collections.abc import Iterator

from redis import Redis

from common.domain.batches import batches
from common.redis_client.connect import redis_errors

STEP = 500
"""How many elements Redis reads in one step."""


def scan_keys(redis: Redis, pattern: str) -> Iterator[list[str]]:
    """Yield lists of all keys that match. Keys that are created or deleted meanwhile can be missed or repeated."""
    cursor = -1
    while cursor != 0:
        with redis_errors():
            cursor, found = redis.scan(max(cursor, 0), match=pattern, count=STEP)
        yield [str(name) for name in found]


def scan_members(redis: Redis, key: str, size: int) -> Iterator[list[str]]:
    """Yield lists of at most `size` members of a sorted set. Concurrent changes act as for `scan_keys`."""
    cursor = -1
    while cursor != 0:
        with redis_errors():
            cursor, found = redis.zscan(key, max(cursor, 0), count=STEP)
        yield from batches((str(member) for member, _ in found), size)
