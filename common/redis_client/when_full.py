"""Small writes without which nobody could make room in a full Redis, like those of a start or a cancel."""

from redis import Redis
from redis.exceptions import OutOfMemoryError

from common.redis_client.connect import redis_errors

ALLOW_WHEN_FULL = "redis.call('DEL', KEYS[1] .. ':nothing')"
"""Like `allow_when_full` in lib/tools.lua, for the start of a script that is not linked."""


def write_nothing(redis: Redis, namespace: str) -> None:
    """Send a write that changes nothing. A full Redis accepts it, and a replica refuses it. Raises Unavailable."""
    # Unlike the plain command, a pipeline does not wait for the replicas.
    with redis_errors(), redis.pipeline(transaction=False) as pipe:
        pipe.delete(f"{namespace}nothing")
        pipe.execute()


def write_when_full(redis: Redis, command: str, key: str, *values: str) -> None:
    """Send a command, also if Redis is at `maxmemory`. Raises Unavailable."""
    with redis_errors():
        try:
            # Unlike EVAL, the plain command waits for the replicas.
            redis.execute_command(command, key, *values)  # type: ignore[no-untyped-call]
        except OutOfMemoryError:
            redis.eval(f"{ALLOW_WHEN_FULL} redis.call(ARGV[1], KEYS[1], unpack(ARGV, 2))", 1, key, command, *values)
