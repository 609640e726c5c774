"""Long waits for Redis can be interrupted, and lose no message."""

from concurrent.futures import ThreadPoolExecutor

import pytest
from redis import Redis, exceptions

from common.clock import SystemClock
from common.domain.ids import IdGenerator
from common.queues.redis.list import RedisListQueue
from common.redis_client.blocking import BlockingCommands
from common.store.keys import Keys
from dts_tools.lab.until import until
from tests.support.servers import RedisServer


@pytest.fixture
def blocking(redis_at: RedisServer) -> Redis:
    return redis_at.client(blocking=True, answer_within=600)


def blocked(redis: Redis) -> list[str]:
    """Return the ids of the clients that wait in this database."""
    database = str(redis.client_info()["db"])
    return [one["id"] for one in redis.client_list() if "b" in one["flags"] and one["db"] == database]


def test_an_interrupted_command_returns_nothing_and_the_next_one_works(blocking: Redis) -> None:
    commands = BlockingCommands(blocking)
    assert commands.interrupt
    with ThreadPoolExecutor(1) as pool:
        waiting = pool.submit(commands.pop, "bell", 500)
        until(lambda: blocked(blocking))
        commands.interrupt()
        assert waiting.result(60) is None
    until(lambda: not blocked(blocking))
    commands.interrupt()
    blocking.lpush("bell", "1")
    assert commands.pop("bell", 500) == ["bell", "1"]


def test_a_connection_that_breaks_is_still_an_error(blocking: Redis) -> None:
    with ThreadPoolExecutor(1) as pool:
        waiting = pool.submit(BlockingCommands(blocking).pop, "bell", 500)
        (client,) = until(lambda: blocked(blocking))
        blocking.client_kill_filter(_id=client)
        assert isinstance(waiting.exception(60), exceptions.ConnectionError)


def test_a_message_that_the_last_wait_of_an_earlier_reader_moved_is_found(blocking: Redis) -> None:
    keys, ids = Keys(), IdGenerator(SystemClock())
    queue = RedisListQueue[str](blocking, keys, "queue", "reader", ids=ids, encode=str, decode=bytes.decode)
    assert not queue.take(1, 0)
    blocking.lpush(keys.moving("queue", "reader"), "late")
    assert [one.body for one in queue.take(1, 0.51)] == ["late"]
