"""The connections that a client keeps for its quick path."""

from collections.abc import Callable
from contextlib import ExitStack, closing
from typing import Any

import pytest

from common.domain.errors import Unready
from common.redis_client.connect import connect
from common.redis_client.direct import DirectExecutor, run_alone
from common.redis_client.errors import redis_errors


def test_after_a_burst_the_pool_has_connections_for_its_other_users(own_redis: Callable[..., Any]) -> None:
    with closing(connect(own_redis().url)) as redis:
        pool = redis.connection_pool
        pool.max_connections = 100
        direct = DirectExecutor(pool)
        with ExitStack() as burst:
            for _ in range(pool.max_connections):
                burst.enter_context(direct.connection())
        assert run_alone(pool, ["ECHO", "free"]) == "free"


def test_only_the_url_limits_the_connections_of_a_burst(own_redis: Callable[..., Any]) -> None:
    def burst(url: str) -> Any:
        with closing(connect(url)) as redis, redis_errors():
            for _ in range(150):
                redis.connection_pool.get_connection()
            return redis.echo("free")

    url = own_redis().url
    assert burst(url) == "free"
    with pytest.raises(Unready, match="raise max_connections in DTS_REDIS_URL"):
        burst(f"{url}?max_connections=100")
