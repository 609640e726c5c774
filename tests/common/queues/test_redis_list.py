"""The queue on a Redis list with broken connections, and how it looks in redis-cli."""

import hashlib
import json
import threading
from collections.abc import Iterator
from typing import Any

import pytest
from redis import Redis

from common.clock import SystemClock
from common.domain.errors import BadMessage, CorruptTask, Unanswered, Unavailable
from common.domain.ids import IdGenerator
from common.queues.redis.list import RedisListQueue
from common.store.keys import Keys
from common.store.scripts import Scripts, source
from dts_tools.lab.until import until
from tests.support.lossy_proxy import LossyProxy, lossy_proxy
from tests.support.servers import USUAL, RedisProcess

IDS = IdGenerator(SystemClock())
TAKE, BURY = (hashlib.sha1(source(name).encode()).hexdigest().encode() for name in ("take", "dead_letter"))


def decode(raw: bytes) -> str:
    if raw.startswith(b"bad"):
        raise BadMessage("it is bad")
    return raw.decode()


def queue_on(client: Redis, keys: Keys | None = None) -> RedisListQueue[str]:
    keys = keys or Keys()
    return RedisListQueue(client, keys, keys.tasks_queue, "agent-1", ids=IDS, encode=str.encode, decode=decode)


def bodies(messages: Any) -> list[str]:
    return [message.body for message in messages]


def names(redis: Redis) -> set[str]:
    return set(map(str, redis.scan_iter()))


@pytest.fixture
def server(shared_servers: Any) -> Iterator[RedisProcess]:
    server: RedisProcess = shared_servers(USUAL)
    server.empty()
    yield server
    server.empty()


@pytest.fixture
def proxy(server: RedisProcess) -> Iterator[LossyProxy]:
    # Load the scripts first, so that no call has to be sent again.
    for name in ("take", "dead_letter"):
        server.client().script_load(source(name))
    with lossy_proxy(server) as proxy:
        yield proxy


@pytest.fixture
def queue(proxy: LossyProxy) -> RedisListQueue[str]:
    return queue_on(proxy.client(blocking=True))


def test_a_take_with_a_lost_answer_is_delivered_again(queue: RedisListQueue[str], proxy: LossyProxy) -> None:
    queue.put(["1", "2", "3"])
    assert bodies(queue.take(1, 0)) == ["1"]
    proxy.lose_the_answer_to(TAKE)
    with pytest.raises(Unanswered):
        queue.take(10, 0)
    assert bodies(queue.take(10, 0)) == ["1", "2", "3"]


def test_a_message_moved_during_a_lost_wait_is_delivered(queue: RedisListQueue[str], proxy: LossyProxy) -> None:
    queue.put(["1"])
    assert bodies(queue.take(1, 0)) == ["1"]
    queue.ack()
    # After an empty answer, the next `take` begins with the wait.
    assert queue.take(1, 0) == []
    queue.put(["2"])
    proxy.lose_the_answer_to(b"BRPOPLPUSH")
    with pytest.raises(Unanswered):
        queue.take(1, 2)
    assert proxy.lost == 1
    assert bodies(queue.take(10, 0)) == ["2"]


def test_a_client_killed_during_a_wait_continues(server: RedisProcess, queue: RedisListQueue[str]) -> None:
    killer = server.client()

    def kill() -> None:
        waiting = until(
            lambda: [
                one
                for one in killer.client_list()
                if (one["cmd"], one["db"]) == ("brpoplpush", str(server.database)) and "b" in one["flags"]
            ],
            what="a waiting client",
        )
        killer.client_kill_filter(_id=waiting[0]["id"])

    killing = threading.Thread(target=kill)
    killing.start()
    with pytest.raises(Unavailable):
        until(lambda: queue.take(1, 2))
    killing.join()
    queue.put(["here"])
    assert bodies(queue.take(1, 0)) == ["here"]


def test_an_ack_with_a_lost_answer_can_be_repeated(queue: RedisListQueue[str], proxy: LossyProxy) -> None:
    queue.put(["1", "2"])
    queue.take(1, 0)
    proxy.lose_the_answer_to(b"HDEL")
    with pytest.raises(Unanswered):
        queue.ack()
    queue.ack()
    assert bodies(queue.take(10, 0)) == ["2"]


def test_a_put_with_a_lost_answer_is_stored_once(queue: RedisListQueue[str], proxy: LossyProxy) -> None:
    proxy.lose_the_answer_to(b"LPUSH")
    with pytest.raises(Unanswered) as raised:
        queue.put(["1"])
    assert raised.value.may_have_happened
    assert bodies(queue.take(10, 0)) == ["1"]


def test_an_ack_after_a_failed_take_settles_no_unknown_message(queue: RedisListQueue[str], proxy: LossyProxy) -> None:
    queue.put(["1"])
    queue.take(1, 0)
    queue.put(["bad", "2"])
    proxy.lose_the_answer_to(BURY)
    with pytest.raises(Unanswered):
        queue.take(10, 0)
    queue.ack()
    assert bodies(queue.take(10, 0)) == ["2"]


def test_a_late_take_after_a_timeout_is_found_at_the_next_ack(redis: Redis, keys: Keys) -> None:
    queue = queue_on(redis)
    queue.put(["1", "2", "3"])
    assert bodies(queue.take(1, 0)) == ["1"]
    moving, held = keys.moving(keys.tasks_queue, "agent-1"), keys.in_flight_messages(keys.tasks_queue, "agent-1")
    Scripts(redis, keys).call("take", "agent-1", [keys.tasks_queue, moving, held], [IDS.new()])
    queue.ack()
    assert bodies(queue.take(1, 0)) == ["2"]
    assert bodies(queue.take(1, 0)) == ["3"]


def test_a_message_can_be_rejected_before_its_redelivery(queue: RedisListQueue[str], proxy: LossyProxy) -> None:
    queue.put(["1", "2"])
    messages = queue.take(2, 0)
    proxy.lose_the_answer_to(TAKE)
    with pytest.raises(Unanswered):
        queue.take(1, 0)
    assert bodies(queue.take(1, 0)) == ["1"]
    queue.reject(messages[1], "no")
    assert queue.take(10, 0) == []


def test_a_dead_letter_is_readable_in_redis_cli(redis: Redis) -> None:
    queue = queue_on(redis)
    redis.lpush("queue:tasks", 'bad: "你好"', b"bad: \xff\x00")
    assert queue.take(10, 0) == []
    broken, chinese = (str(letter) for letter in redis.lrange("queue:tasks:dead", 0, -1))
    assert '"reason": "it is bad", "body": "bad: \\"你好\\""' in chinese
    assert broken.isascii()
    letter = json.loads(broken)
    assert letter.keys() == {"id", "at", "reason", "body"}
    assert letter["body"].encode(errors="surrogateescape") == b"bad: \xff\x00"
    assert queue.rejected == 2


def test_the_number_of_dead_letters_is_limited(redis: Redis, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("common.queues.redis.list.MAX_DEAD_LETTERS", 2)
    queue = queue_on(redis)
    for number in range(3):
        redis.lpush("queue:tasks", f"bad {number}")
        queue.take(1, 0)
    assert [json.loads(letter)["body"] for letter in redis.lrange("queue:tasks:dead", 0, -1)] == ["bad 2", "bad 1"]


def test_settled_messages_leave_nothing_behind(redis: Redis) -> None:
    queue = queue_on(redis)
    queue.put(["1", "2", "3"])
    queue.take(10, 0)
    assert queue.take(1, 0.01) == []
    queue.ack()
    assert names(redis) == set()


def test_every_key_begins_with_the_namespace(redis: Redis) -> None:
    queue = queue_on(redis, Keys("{s1}:"))
    queue.put(["1", "bad"])
    queue.take(1, 0)
    assert names(redis) == {"{s1}:queue:tasks", "{s1}:queue:tasks:held:agent-1"}
    queue.take(1, 0)
    queue.ack()
    assert names(redis) == {"{s1}:queue:tasks:dead"}


def test_a_queue_key_of_another_type_is_reported_and_waited_for(redis: Redis) -> None:
    queue = queue_on(redis)
    redis.set("queue:tasks", "somebody's text")
    with pytest.raises(CorruptTask, match="queue:tasks: another program changed the type of this key"):
        queue.take(1, 0)
    redis.delete("queue:tasks")
    queue.put(["1"])
    assert bodies(queue.take(1, 0)) == ["1"]
