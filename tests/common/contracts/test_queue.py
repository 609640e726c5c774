"""The contract of Queue, for every implementation."""

import threading
import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest

from common.contracts import Message, Queue
from common.domain.errors import Unavailable
from common.messaging.kafka.queue import KafkaQueue
from dts_tools.lab.until import until
from tests.common.contracts.conftest import KEPT_ELSEWHERE, SHARED, QueueHarness
from tests.support.background import in_background

SOON = 30.0
"""The time limit in seconds for calls that don't wait."""


def bodies(messages: Sequence[Message[Any]]) -> list[Any]:
    return [message.body for message in messages]


def connected(queue: Queue[Any]) -> Queue[Any]:
    """Do now what the first `take` would: Kafka takes a while to create a topic and a group."""
    if isinstance(queue, KafkaQueue):
        queue.open()
    return queue


def take_all(queue: Queue[Any]) -> list[Any]:
    found: list[Any] = []
    while messages := queue.take(10, 0):
        found += bodies(messages)
    return found


def test_messages_come_oldest_first_and_never_more_than_the_limit(harness: QueueHarness) -> None:
    queue = harness.handle()
    queue.put([1, 2])
    queue.put([])
    queue.put([3, 4, 5])
    assert bodies(queue.take(2, 0)) == [1, 2]
    assert bodies(queue.take(10, 0)) == [3, 4, 5]
    assert queue.take(10, 0) == []


def test_any_json_value_is_returned_unchanged(harness: QueueHarness) -> None:
    queue = harness.handle()
    body = {"text": '日本語 \x00 " \\ \n 🙂', "list": [1, None, True, 2.5], "long": "x" * 100_000}
    queue.put([body])
    assert bodies(queue.take(1, 0)) == [body]


@pytest.mark.long
def test_take_waits_for_a_message_up_to_its_timeout(harness: QueueHarness) -> None:
    queue = connected(harness.handle())
    assert in_background(lambda: queue.take(1, 0)).result(SOON) == []
    began = time.monotonic()
    assert in_background(lambda: queue.take(1, 1.0)).result(SOON) == []
    assert time.monotonic() - began > 0.15


def test_a_message_that_arrives_during_the_wait_is_returned_at_once(harness: QueueHarness) -> None:
    queue, producer = harness.handle(), harness.handle("producer")
    with ThreadPoolExecutor(1) as waiting:
        taken = waiting.submit(queue.take, 10, 2 * SOON)
        # The result must be the same whether it arrives before or during the wait.
        producer.put(["here"])
        assert bodies(taken.result(timeout=SOON)) == ["here"]


def test_take_returns_what_there_is_without_waiting_for_more(harness: QueueHarness) -> None:
    queue = connected(harness.handle())
    queue.put([1])
    assert bodies(in_background(lambda: queue.take(10, 3600)).result(SOON)) == [1]


def test_unsettled_messages_are_delivered_again_to_the_next_handle_before_new_ones(harness: QueueHarness) -> None:
    first = harness.handle()
    first.put([1, 2, 3, 4])
    taken = [*first.take(2, 0), *first.take(1, 0)]
    first.close()
    second = harness.handle()
    second.put([5])
    again = second.take(2, 0)
    assert list(again) == taken[:2]
    assert list(second.take(1, 0)) == taken[2:]
    assert take_all(second) == [4, 5]
    second.ack()
    assert take_all(harness.handle()) == []


def test_a_handle_does_not_receive_its_own_messages_again(harness: QueueHarness) -> None:
    queue = harness.handle()
    queue.put([1, 2])
    assert bodies(queue.take(1, 0)) == [1]
    assert take_all(queue) == [2]


def test_ack_settles_all_taken_messages_and_no_others(harness: QueueHarness) -> None:
    queue = harness.handle()
    queue.put([1, 2, 3, 4])
    queue.take(1, 0)
    queue.take(1, 0)
    queue.ack()
    queue.take(1, 0)
    assert take_all(harness.handle()) == [3, 4]


def test_a_repeated_ack_is_harmless(harness: QueueHarness) -> None:
    queue = harness.handle()
    queue.ack()
    queue.put([1, 2])
    queue.take(1, 0)
    queue.ack()
    queue.ack()
    assert take_all(harness.handle()) == [2]


def test_ack_after_a_redelivery_settles_only_what_was_taken_again(harness: QueueHarness) -> None:
    harness.handle().put([1, 2, 3])
    harness.handle().take(3, 0)
    queue = harness.handle()
    assert bodies(queue.take(1, 0)) == [1]
    queue.ack()
    assert take_all(harness.handle()) == [2, 3]


@pytest.mark.parametrize("harness", SHARED, indirect=True)
def test_two_consumers_never_receive_the_same_message(harness: QueueHarness) -> None:
    queues = [harness.handle("agent-1"), harness.handle("agent-2")]
    queues[0].put(range(200))
    with ThreadPoolExecutor(2) as threads:
        taken = list(threads.map(take_all, queues))
    assert sorted(taken[0] + taken[1]) == list(range(200))
    # Messages held by one consumer don't affect the next handle of the other.
    assert take_all(harness.handle("agent-1")) == taken[0]


def test_invalid_messages_become_dead_letters_and_the_others_are_delivered(harness: QueueHarness) -> None:
    deep, every_byte = b"[" * 100_000, bytes(range(256))
    invalid = [b"no json", b"", b'{"name": "\xff\xfe"}', b'{"name": "\\" \'', b"x" * 100 * 1024, deep, every_byte]
    queue = harness.handle()
    queue.put([1])
    for body in invalid:
        harness.push(body)
    queue.put([2])

    assert take_all(queue) == [1, 2]
    assert [(kept, "not JSON" in reason) for kept, reason in harness.dead()] == [(body, True) for body in invalid]
    queue.ack()
    assert take_all(harness.handle()) == []


def test_a_dead_letter_is_removed_from_the_queue_without_an_ack(harness: QueueHarness) -> None:
    harness.push(b"no json")
    assert take_all(harness.handle()) == []
    assert take_all(harness.handle()) == []
    assert len(harness.dead()) == 1


def test_any_error_in_decode_causes_a_dead_letter(harness: QueueHarness, monkeypatch: pytest.MonkeyPatch) -> None:
    def broken(_: bytes) -> Any:
        raise ZeroDivisionError("nobody thought of this")

    queue = harness.handle()
    monkeypatch.setattr(queue, "_decode", broken)
    queue.put([1])
    assert take_all(queue) == []
    assert "nobody thought of this" in harness.dead()[0][1]


@pytest.mark.parametrize("harness", KEPT_ELSEWHERE, indirect=True)
def test_if_a_dead_letter_can_not_be_stored_all_taken_messages_are_delivered_again(
    harness: QueueHarness, monkeypatch: pytest.MonkeyPatch
) -> None:
    def away(*_: Any) -> None:
        raise Unavailable("just now")

    queue = harness.handle()
    queue.put([1])
    harness.push(b"no json")
    queue.put([2])
    with monkeypatch.context() as patched:
        patched.setattr(queue, "_dead_letter", away)
        until(lambda: not _takes(queue), SOON, what="the unreadable message to be found")
    queue.ack()
    assert take_all(queue) == [1, 2]
    queue.ack()
    assert [body for body, _ in harness.dead()] == [b"no json"]
    assert take_all(harness.handle()) == []


def _takes(queue: Queue[Any]) -> bool:
    try:
        queue.take(10, 0)
    except Unavailable:
        return False
    return True


def test_a_rejected_message_becomes_a_dead_letter_and_the_others_stay(harness: QueueHarness) -> None:
    queue = harness.handle()
    queue.put([{"n": 1}, {"n": "“二”"}, {"n": 3}])
    messages = queue.take(3, 0)
    queue.reject(messages[1], 'it "never" runs: “不”')
    queue.reject(messages[1], "again")
    assert [reason for _, reason in harness.dead()] == ['it "never" runs: “不”']
    assert b'{"n": "\\u201c' in harness.dead()[0][0]
    assert take_all(harness.handle()) == [{"n": 1}, {"n": 3}]


def test_a_settled_message_can_not_be_rejected(harness: QueueHarness) -> None:
    queue = harness.handle()
    queue.put([1])
    (message,) = queue.take(1, 0)
    queue.ack()
    queue.reject(message, "too late")
    assert harness.dead() == []


@pytest.mark.long
def test_nothing_is_lost_or_duplicated_with_many_producers_and_a_replaced_consumer(harness: QueueHarness) -> None:
    count, producers = 100, 4
    producing = [
        threading.Thread(target=produce, args=(harness.handle(f"producer-{number}"), number, count))
        for number in range(producers)
    ]
    for thread in producing:
        thread.start()
    settled: list[Any] = []
    for life in range(10_000):
        queue = harness.handle()
        for _ in range(3):
            taken = bodies(queue.take(37, 0.2))
            if life % 3:
                queue.ack()
                settled += taken
        if len(settled) >= count * producers and not taken:
            break
    for thread in producing:
        thread.join()
    by_producer = {number: [n for who, n in settled if who == number] for number in range(producers)}
    assert by_producer == {number: list(range(count)) for number in range(producers)}


def produce(queue: Queue[Any], number: int, count: int) -> None:
    for first in range(0, count, 5):
        queue.put([[number, n] for n in range(first, first + 5)])
