"""Many hashes are read at once, with any kind of client."""

import pytest
from redis import Redis
from redis.exceptions import ResponseError

from common.redis_client.hashes import read_hashes
from tests.support.servers import USUAL


@pytest.mark.parametrize("redis_at", ["fake", USUAL], indirect=True)
def test_each_key_has_its_own_answer(redis: Redis) -> None:
    redis.hset("odd", "name", b"\xfe")
    redis.set("text", "no hash")
    refused, missing, odd = read_hashes(redis, ["text", "missing", "odd"])
    assert isinstance(refused, ResponseError)
    assert (missing, odd) == ({}, {"name": "\udcfe"})
