"""The topics of the message bus with their backlog and readers, in one form for Kafka and for Redis."""

from collections.abc import Sequence
from typing import TYPE_CHECKING

from common.contracts import QueueStats
from common.domain.errors import Unavailable
from common.redis_client.connect import redis_errors
from common.store.keys import Keys
from dts_tools.demo.engine.snapshot import MessageSnapshot, PartitionSnapshot, TopicSnapshot
from dts_tools.demo.engine.worlds import World
from dts_tools.lab.cluster.bus_tap import BusTap

if TYPE_CHECKING:
    from dts_tools.lab.kafka_view.reader import Partition


def read_topics(world: World, keys: Keys, agents: Sequence[str]) -> Sequence[TopicSnapshot]:
    """Return each agent's topic, then those that all agents write. Empty without a bus, or while it is unavailable."""
    if world.tap is None:
        return ()
    try:
        return _in_kafka(world.tap, agents) if world.kafka else _in_redis(world, world.tap, keys, agents)
    except Unavailable:
        return ()


def _in_kafka(tap: BusTap, agents: Sequence[str]) -> list[TopicSnapshot]:
    # Imported here, because the other profile does not need the Kafka client.
    from common.queues.kafka.bus import DISPATCH_TOPIC, HEARTBEAT_TOPIC, LOG_TOPIC, STATUS_TOPIC, agent_of
    from common.queues.kafka.queue import DEAD_LETTER_SUFFIX

    partitions = tap.partitions()
    if partitions is None:
        return []
    by_topic: dict[str, list[Partition]] = {}
    for partition in partitions:
        by_topic.setdefault(partition.topic, []).append(partition)

    def topic(kind: str, name: str, readers: Sequence[str]) -> TopicSnapshot:
        own = by_topic.get(name, [])
        group = own[0].group if own else ""
        dead = f"{name}{DEAD_LETTER_SUFFIX}"
        return TopicSnapshot(
            kind,
            name,
            # Agents and the leader read without a consumer group, so Kafka does not know their backlog.
            waiting=sum(partition.lag or 0 for partition in own) if group else None,
            sent=sum(partition.end for partition in own),
            readers=readers,
            dead_letters=_find(tap.traffic(), dead).waiting if dead in by_topic else 0,
            group=group,
            partitions=[_snapshot(partition) for partition in own],
        )

    inboxes = {agent: f"{DISPATCH_TOPIC}.{agent}" for agent in agents}
    for name in by_topic:
        if name.startswith(DISPATCH_TOPIC) and not name.endswith(DEAD_LETTER_SUFFIX):
            inboxes[agent_of(name.removeprefix(f"{DISPATCH_TOPIC}."))] = name
    managers = tap.readers() if partitions else {}
    return [
        *(topic("orders", name, (agent,)) for agent, name in inboxes.items()),
        topic("heartbeats", HEARTBEAT_TOPIC, ()),
        topic("status", STATUS_TOPIC, managers.get("status", ())),
        topic("logs", LOG_TOPIC, managers.get("logs", ())),
    ]


def _snapshot(partition: Partition) -> PartitionSnapshot:
    # The summary of an update about no task has only the sender, like "(agent-1)".
    messages = [
        MessageSnapshot(offset, summary, is_empty_update=summary.startswith("("))
        for offset, summary in sorted(partition.summaries.items())
    ]
    return PartitionSnapshot(partition.number, partition.end, partition.committed, partition.lag, messages)


def _in_redis(world: World, tap: BusTap, keys: Keys, agents: Sequence[str]) -> list[TopicSnapshot]:
    with redis_errors(), world.redis.pipeline(transaction=False) as pipe:
        for agent in agents:
            pipe.llen(keys.agent_queue(agent))
        lengths = pipe.execute()
    traffic, readers = tap.traffic(), tap.readers()

    def shared(kind: str, name: str) -> TopicSnapshot:
        waiting, dead = _find(traffic, name).waiting, _find(traffic, keys.dead_letters(name)).waiting
        return TopicSnapshot(kind, name, waiting, None, readers.get(kind, ()), dead)

    return [
        *(
            TopicSnapshot("orders", keys.agent_queue(agent), length, None, (agent,))
            for agent, length in zip(agents, lengths, strict=True)
        ),
        TopicSnapshot("heartbeats", keys.heartbeats),
        shared("status", keys.status_queue),
        shared("logs", keys.logs_queue),
    ]


def _find(traffic: Sequence[QueueStats], name: str) -> QueueStats:
    """Return a topic's counts; zeros if it was not created yet. Its full name may begin with a namespace."""
    return next((destination for destination in traffic if destination.name.endswith(name)), QueueStats(name, 0))
