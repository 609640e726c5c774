"""The metrics don't fetch the topics of other programs again and again."""

from collections.abc import Sequence
from contextlib import closing
from typing import Any
from uuid import uuid4

import pytest
from redis import Redis

from common.clock import SystemClock
from common.queues.kafka.bus import DISPATCH_TOPIC, KafkaBus
from common.queues.kafka.client.connections import KafkaConnections
from common.queues.kafka.client.internals import Admin
from common.queues.kafka.queue import dead_letter_topic
from common.store.keys import Keys
from common.store.leases import Leases
from common.store.tasks import TaskStore
from dts_tools.lab.cluster.cluster import Cluster
from dts_tools.lab.until import until
from stage5_ops.system.metrics.manager import traffic_poller
from tests.support.patience import PATIENCE


def read_topics(bus: KafkaBus, store: TaskStore) -> list[str]:
    """Return the topics that the metrics show."""
    poller = traffic_poller(bus, store, SystemClock())

    def read() -> list[str]:
        poller.step()
        topics, _ = poller.latest()
        return [topic.name for topic in topics or ()]

    # A poller reads only after a request, and a new topic has no leader at first.
    return until(read, PATIENCE)


@pytest.mark.long
def test_only_our_topics_are_fetched_and_none_of_them_is_missed(
    kafka: Cluster, redis: Redis, monkeypatch: pytest.MonkeyPatch
) -> None:
    namespace, store = f"{uuid4().hex}-", TaskStore(redis, Keys())
    link = KafkaConnections(kafka.environment["DTS_KAFKA"], "test")
    inbox = f"{namespace}{DISPATCH_TOPIC}."
    asked: list[str] = []
    describe_topics = Admin.describe_topics

    def recorded(admin: Admin, names: Sequence[str] | None = None) -> Any:
        asked.extend(["all topics"] if names is None else names)
        return describe_topics(admin, names)

    with closing(KafkaBus(link, namespace, 60)) as bus:
        link.ensure_topics([dead_letter_topic(f"{inbox}forgotten")])
        read_topics(bus, store)

        bus.orders().warm(["new"])
        link.ensure_topics([dead_letter_topic(f"{inbox}new")])
        for agent in ("new", "without-a-topic"):
            assert Leases(redis, store.keys).take(agent, "boot", 60, {})
        monkeypatch.setattr(Admin, "describe_topics", recorded)
        counted = [name.removeprefix(inbox) for name in read_topics(bus, store)]
    assert counted == ["forgotten.dlq", "new", "new.dlq"]
    assert asked
    assert [name for name in asked if not name.startswith(namespace)] == []
