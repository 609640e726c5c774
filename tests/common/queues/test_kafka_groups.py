"""Consumers that share a Kafka topic: each receives its partitions and settles its messages, even during rebalances."""

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from typing import Any

import pytest
from kafka.errors import KafkaTimeoutError
from kafka.future import Future

from common.domain.errors import Unavailable
from common.queues.kafka.client.connections import KafkaConnections, Topic
from common.queues.kafka.queue import Codec, KafkaQueue
from common.queues.kafka.traffic import traffic
from dts_tools.lab.cluster.cluster import Cluster
from dts_tools.lab.until import until

WITHIN = 90.0
"""Members that are lost while they join, on a busy machine, hold up the others for ten seconds each."""


@pytest.fixture
def link(kafka: Cluster) -> Iterator[KafkaConnections]:
    link = KafkaConnections(kafka.environment["DTS_KAFKA"], "test")
    yield link
    link.close()


FORM: Codec[str] = Codec(str, bytes.decode, lambda word: word)


@pytest.mark.long
def test_messages_that_could_not_be_settled_during_a_rebalance_are_settled_afterwards(link: KafkaConnections) -> None:
    topic = Topic("settled-late", 4, 60.0)
    group = [KafkaQueue(link, topic, "settlers", FORM, shared=True) for _ in range(3)]
    first, second, third = group
    words = [f"word-{number}" for number in range(40)]
    first.put(words)
    heard: set[str] = set()

    def take(*queues: KafkaQueue[str], within: float = 0.1) -> bool:
        for queue in queues:
            heard.update(message.body for message in queue.take(100, within))
        return heard == set(words) and all(queue._open_consumer().assignment() for queue in queues)

    def shared_by_two() -> bool:
        # Both go on reading: a member that stops holds up the next rebalance.
        consumers = first._open_consumer(), second._open_consumer()
        return take(first, second) and not any(one._coordinator.need_rejoin() for one in consumers)

    until(lambda: take(first), WITHIN, what="the first member to read all messages")
    until(shared_by_two, WITHIN, what="two members with partitions")
    with ThreadPoolExecutor(1) as beside:
        # A third member joins just before the first one settles, and the second one is slow to confirm.
        joins = beside.submit(until, lambda: take(third), WITHIN)
        until(first._open_consumer()._coordinator.need_rejoin, WITHIN, what="the first member to see the third")
        take(first)
        with pytest.raises(Unavailable, match="assigns the partitions of the topic again"):
            first.ack()
        until(lambda: take(first, second) and joins.done(), WITHIN)

    def settled() -> bool:
        take(*group)
        for queue in group:
            with suppress(Unavailable):
                queue.ack()
        (seen,) = traffic(link, [topic.name], {topic.name: "settlers"})
        return seen.waiting == 0

    until(settled, WITHIN, what="all received messages to be settled")
    for queue in group:
        queue.close()


@pytest.mark.long
def test_a_member_that_is_alive_but_stuck_holds_up_the_others_only_for_seconds(link: KafkaConnections) -> None:
    stuck, other = (
        KafkaQueue(link, Topic("held-up", 4, 60.0), "held", FORM, shared=True, session_timeout=3) for _ in range(2)
    )
    words = {f"word-{number}" for number in range(40)}
    heard: dict[KafkaQueue[str], set[str]] = {stuck: set(), other: set()}

    def hears(queue: KafkaQueue[str]) -> set[str]:
        heard[queue].update(message.body for message in queue.take(100, 0.2))
        return heard[queue]

    stuck.put(words)
    until(lambda: hears(stuck) == words, WITHIN, what="the first member to read all messages")
    # It still sends heartbeats, like a manager that can't reach Redis. Kafka's default waits five minutes for it.
    until(lambda: hears(other) == words, WITHIN, what="the other member to take over")
    other.ack()
    with suppress(Unavailable):
        stuck.ack()
    other.close()
    stuck.put(["later"])
    until(lambda: "later" in hears(stuck), WITHIN, what="the first member to come back")
    stuck.close()


def _answered_after_its_poll(queue: KafkaQueue[str]) -> Any:
    """Let the queue join its group again, and return its member when the answer is there but not used yet."""
    consumer = queue._open_consumer()
    member = consumer._coordinator
    until(lambda: queue.take(1, 0.2) or consumer.assignment(), WITHIN, what="the first assignment of partitions")
    member.request_rejoin()
    consumer.poll(1)
    until(lambda: member._join_task.is_done, WITHIN, what="the group to answer")
    return member


@pytest.mark.long
def test_partitions_assigned_after_a_timeout_are_used_without_another_rebalance(link: KafkaConnections) -> None:
    queue = KafkaQueue(link, Topic("asked-once", 4, 60.0), "askers", FORM, shared=True)
    member = _answered_after_its_poll(queue)
    answered = member._generation
    queue.take(1, 0)
    # Another request would cause another rebalance for all members, and a group under load would never be stable.
    assert (member._generation, member._join_task, member.need_rejoin()) == (answered, None, False)
    queue.close()


def test_an_answer_just_after_the_end_of_a_poll_is_used(
    link: KafkaConnections, monkeypatch: pytest.MonkeyPatch
) -> None:
    queue = KafkaQueue(link, Topic("just-late", 4, 60.0), "latecomers", FORM, shared=True)
    member = _answered_after_its_poll(queue)
    answered = member._generation

    async def just_too_late(**_: int) -> bool:
        monkeypatch.undo()
        await member._join_task
        return False

    monkeypatch.setattr(member, "join_group_async", just_too_late)
    until(lambda: not (queue.take(1, 0.2) or member.need_rejoin()), WITHIN, what="the member to use an answer")
    assert member._generation == answered
    queue.close()


def test_a_join_that_has_timed_out_is_repeated(link: KafkaConnections) -> None:
    queue = KafkaQueue(link, Topic("timed-out", 4, 60.0), "repeaters", FORM, shared=True)
    consumer = queue._open_consumer()
    consumer._coordinator._join_task = Future().failure(KafkaTimeoutError("no connection"))
    until(lambda: queue.take(1, 0.2) or consumer.assignment(), WITHIN, what="an assignment of partitions")
    queue.close()


@pytest.mark.long
def test_a_consumer_whose_partitions_come_after_a_timeout_still_receives_messages(link: KafkaConnections) -> None:
    queue = KafkaQueue(link, Topic("late-shares", 4, 60.0), "readers", FORM, shared=True)
    heard: list[str] = []

    def hears(*words: str) -> bool:
        heard.extend(message.body for message in queue.take(10, 0.2))
        return heard == [*words]

    queue.put(["one"])
    until(lambda: hears("one"), WITHIN)
    queue.ack()
    consumer = queue._open_consumer()
    member = consumer._coordinator
    # Simulates a group that was assigned before it knew any partition. The member requests a new assignment, but
    # the poll returns at once, and the member considers the change as handled.
    consumer._subscription.assign_from_subscribed([])
    member._assignment_snapshot = {}
    consumer.poll(1)
    until(
        lambda: member._assignment_snapshot and member._join_task.is_done,
        WITHIN,
        what="the new assignment of partitions",
    )
    queue.put(["two"])
    until(lambda: hears("one", "two"), WITHIN)
    queue.close()
