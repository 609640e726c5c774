"""Scripts run on kept connections, and fail or reconnect like all other commands."""

import os
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest
from redis import ConnectionPool, Redis
from redis.exceptions import ResponseError

from common.domain.errors import Unanswered
from common.redis_client.connect import ReplicatedClient, redis_errors
from common.redis_client.direct import run_alone
from dts_tools.lab.until import until
from tests.conftest import OwnRedis
from tests.support.lossy_proxy import lossy_proxy
from tests.support.servers import RedisServer

ECHO = "redis.call('INCR', 'asked') return ARGV[1]"


def ask(client: ReplicatedClient, sha: str, word: object = "here") -> Any:
    with redis_errors():
        return client.execute_command("EVALSHA", sha, 0, word)


def test_a_connection_that_the_server_closed_while_idle_is_replaced(own_redis: OwnRedis) -> None:
    server = own_redis()
    client, other = server.client(blocking=True), server.client()
    sha = other.script_load(ECHO)
    assert ask(client, sha) == "here"
    other.client_kill_filter(_type="normal", skipme=True)
    assert ask(client, sha) == "here"
    assert other.get("asked") == "2"


def test_a_lost_answer_of_a_script_is_asked_for_again_only_by_a_normal_client(own_redis: OwnRedis) -> None:
    server = own_redis()
    sha = server.client().script_load(ECHO)
    with lossy_proxy(server) as way:
        way.lose_the_answer_to(b"EVALSHA")
        assert ask(way.client(), sha) == "here"
        way.lose_the_answer_to(b"EVALSHA")
        with pytest.raises(Unanswered):
            ask(way.client(blocking=True), sha)
    assert server.client().get("asked") == "3"


def test_common_commands_answer_as_in_redis_py(redis_at: RedisServer) -> None:
    client = redis_at.client()
    client.hset("hash", mapping={"a": 1.5, "b": b"\xff"})
    client.sadd("set", "a")
    client.zadd("sorted", {"a": 1, "b": 2})
    client.xadd("stream", {"a": "b"})

    def answers(redis: Redis) -> list[object]:
        return [
            *(redis.hget("hash", "b"), redis.hgetall("hash"), redis.hmget("hash", ["a", "c"]), redis.get("none")),
            *(redis.smembers("set"), redis.zcard("sorted"), redis.zrange("sorted", 0, -1, withscores=True)),
            *(redis.xread({"stream": "0"}), redis.xread({"none": "0"}), [type(part) for part in redis.time()]),
        ]

    assert answers(client) == answers(Redis(connection_pool=client.connection_pool))
    with pytest.raises(ResponseError, match="WRONGTYPE"):
        client.hgetall("set")


def test_each_thread_gets_its_own_answer(redis_at: RedisServer) -> None:
    client = redis_at.client()
    sha = client.script_load(ECHO)
    words = [str(number) for number in range(500)]
    with ThreadPoolExecutor(8) as threads:
        assert list(threads.map(lambda word: ask(client, sha, word), words)) == words


def test_a_forked_process_connects_by_itself(own_redis: OwnRedis, monkeypatch: pytest.MonkeyPatch) -> None:
    server = own_redis()
    client, other = server.client(), server.client()
    sha = client.script_load(ECHO)
    ask(client, sha)
    before = {one["id"] for one in other.client_list()}
    own = os.getpid()
    with monkeypatch.context() as forked:
        forked.setattr("os.getpid", lambda: own + 1)
        ask(client, sha)
    assert {one["id"] for one in other.client_list()} - before


def test_a_command_can_borrow_a_connection_of_a_pool(own_redis: OwnRedis) -> None:
    pool = ConnectionPool.from_url(own_redis().url, decode_responses=True)
    assert {run_alone(pool, ("ECHO", "hi")) for _ in range(3)} == {"hi"}
    assert len(pool._available_connections) == 1
    pool.disconnect()


def test_a_script_runs_as_soon_as_the_command_in_front_of_it_is_done(own_redis: OwnRedis) -> None:
    server = own_redis()
    client, other = server.client(blocking=True, answer_within=20), server.client()
    sha = other.script_load(ECHO)
    with ThreadPoolExecutor(1) as threads:
        asked = threads.submit(client.execute_command, "EVALSHA", sha, 0, "here", after=("BRPOP", "bell", 60))
        until(lambda: any(one["cmd"] == "brpop" for one in other.client_list()))
        assert not other.exists("asked")
        other.lpush("bell", 1)
        assert asked.result() == "here"
    assert client.execute_command("EVALSHA", sha, 0, "again", after=("BRPOP", "bell", 0.01)) == "again"


def test_after_a_refused_command_in_front_the_next_answer_is_the_right_one(own_redis: OwnRedis) -> None:
    client = own_redis().client(blocking=True)
    sha = client.script_load(ECHO)
    client.set("bell", "no list")
    with pytest.raises(ResponseError):
        client.execute_command("EVALSHA", sha, 0, "here", after=("BRPOP", "bell", 1))
    assert ask(client, sha, "again") == "again"


def test_the_caller_can_work_while_the_server_does(own_redis: OwnRedis) -> None:
    client, done = own_redis().client(), []
    sha = client.script_load(ECHO)
    assert client.execute_command("EVALSHA", sha, 0, "here", meanwhile=lambda: done.append(1)) == "here"
    assert done == [1]
    with pytest.raises(ZeroDivisionError):
        client.execute_command("EVALSHA", sha, 0, "lost", meanwhile=lambda: 1 // 0)
    assert ask(client, sha, "again") == "again"
