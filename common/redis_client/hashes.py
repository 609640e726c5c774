"""Reads many hashes in one round trip."""

from collections.abc import Sequence
from typing import Any

from redis import Redis

from common.domain.output import as_bytes
from common.redis_client.errors import redis_errors
from common.redis_client.replication import ReplicatedClient


def read_hashes(redis: Redis, keys: Sequence[str]) -> list[Any]:
    """Return the fields of each hash, or the ResponseError with which Redis refuses it. Raises Unavailable."""
    if not keys:
        return []
    with redis_errors():
        if isinstance(redis, ReplicatedClient):
            # Our own client can send the commands directly, which is faster than a pipeline of redis-py.
            replies = redis.execute_all([(b"HGETALL", as_bytes(key)) for key in keys])
            # With the older protocol RESP2, a hash arrives as a flat list: [field, value, field, value, ...].
            return [
                dict(zip(reply[::2], reply[1::2], strict=True)) if type(reply) is list else reply for reply in replies
            ]
        with redis.pipeline(transaction=False) as pipe:
            for key in keys:
                pipe.hgetall(key)
            return pipe.execute(raise_on_error=False)
