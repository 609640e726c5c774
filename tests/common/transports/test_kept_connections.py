"""The connections that a client keeps for its quick path."""

from collections.abc import Callable
from contextlib import ExitStack, closing
from typing import Any

from common.transports.redis.client import connect
from common.transports.redis.direct import DirectExecutor, run_alone


def test_after_a_burst_the_pool_has_connections_for_its_other_users(own_redis: Callable[..., Any]) -> None:
    with closing(connect(own_redis().url)) as redis:
        pool = redis.connection_pool
        pool.max_connections = 100
        direct = DirectExecutor(pool)
        with ExitStack() as burst:
            for _ in range(pool.max_connections):
                burst.enter_context(direct.connection())
        assert run_alone(pool, ["ECHO", "free"]) == "free"
