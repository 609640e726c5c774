"""Reads many hashes in one round trip."""

from collections.abc import Sequence
from typing import Any

from redis import Redis

from common.domain.output import as_bytes
from common.transports.redis.errors import redis_errors
from common.transports.redis.replication import ReplicatedClient


def read_hashes(redis: Redis, keys: Sequence[str]) -> list[Any]:
    """Return the fields of each hash, or the ResponseError with which Redis refuses it. Raises Unavailable."""
    if not keys:
        return []
    with redis_errors():
        if isinstance(redis, ReplicatedClient):
            replies = redis.execute_all([(b"HGETALL", as_bytes(key)) for key in keys])
            # A client of the caller may use the older protocol, in which a hash is a list.
            return [
                dict(zip(reply[::2], reply[1::2], strict=True)) if type(reply) is list else reply for reply in replies
            ]
        with redis.pipeline(transaction=False) as pipe:
            for key in keys:
                pipe.hgetall(key)
            return pipe.execute(raise_on_error=False)
