"""Reads some of the fields that fields.py declares, from one hash or from many."""

from collections.abc import Iterable, Sequence

from redis import Redis

from common.domain.output import as_bytes
from common.redis_client.connect import redis_errors
from common.redis_client.fields import Field, decode_row, names_of
from common.redis_client.replication import ReplicatedClient


def read_row(redis: Redis, key: str, fields: Sequence[Field[object]]) -> dict[str, str]:
    """Return some fields of one hash, without the cost of a pipeline. Raises Unavailable and CorruptTask."""
    with redis_errors():
        return decode_row(fields, redis.hmget(key, names_of(fields)))


def read_fields(
    redis: Redis, keys: Iterable[str], fields: Sequence[Field[object]], *, strict: bool = True
) -> list[dict[str, str]]:
    """Return some fields of each hash, in one round trip. Raises Unavailable.

    A key of another type raises CorruptTask if `strict` is true, and otherwise counts as missing.
    """
    names, keys = names_of(fields), list(keys)
    if isinstance(redis, ReplicatedClient):
        # A pipeline takes more processor time, but only its errors name the key.
        with redis_errors():
            rows = redis.execute_all([("HMGET", as_bytes(key), *names) for key in keys]) if keys else []
        if not (strict and any(isinstance(row, Exception) for row in rows)):
            return [decode_row(fields, row) for row in rows]
    with redis_errors(), redis.pipeline(transaction=False) as pipe:
        for key in keys:
            pipe.hmget(key, names)
        return [decode_row(fields, row) for row in pipe.execute(raise_on_error=strict)]
