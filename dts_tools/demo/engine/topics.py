"""Internal. The topics of the message bus with their backlog and readers, in one form for Kafka and for Redis."""

from collections.abc import Sequence

from common.contracts import Traffic
from common.domain.errors import Unavailable
from common.store.keys import Keys
from common.transports.redis.client import redis_errors
from dts_tools.demo.engine.snapshot import TopicSnapshot
from dts_tools.demo.engine.worlds import World
from dts_tools.lab.cluster.bus_tap import BusTap


def read_topics(world: World, keys: Keys, agents: Sequence[str]) -> Sequence[TopicSnapshot]:
    """Return each agent's topic, then those that all agents write. Empty without a bus, or while Redis is away."""
    if world.tap is None:
        return ()
    try:
        return _in_kafka(world.tap, agents) if world.kafka else _in_redis(world, world.tap, keys, agents)
    except Unavailable:
        return ()


def _in_kafka(tap: BusTap, agents: Sequence[str]) -> list[TopicSnapshot]:
    # Imported here, because the other profile does not need the Kafka client.
    from common.messaging.kafka.bus import DISPATCH, HEARTBEATS, LOGS, STATUS

    traffic, readers = tap.traffic(), tap.readers()

    def sent(name: str) -> int:
        return _find(traffic, name).sent or 0

    def shared(kind: str, name: str) -> TopicSnapshot:
        waiting, dead = _find(traffic, name).waiting, _find(traffic, f"{name}.dlq").waiting
        return TopicSnapshot(kind, name, waiting, sent(name), readers.get(kind, ()), dead)

    # Agents and the leader read without a consumer group, so Kafka does not know their backlog.
    return [
        *(TopicSnapshot("orders", f"{DISPATCH}.{one}", None, sent(f"{DISPATCH}.{one}"), (one,)) for one in agents),
        TopicSnapshot("heartbeats", HEARTBEATS, None, sent(HEARTBEATS)),
        shared("status", STATUS),
        shared("logs", LOGS),
    ]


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


def _find(traffic: Sequence[Traffic], name: str) -> Traffic:
    """Return a topic's counts; zeros if it was not created yet. Its full name may begin with a namespace."""
    return next((one for one in traffic if one.name.endswith(name)), Traffic(name, 0))
