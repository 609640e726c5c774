"""The queue of an agent is deleted a day after the agent has gone, whichever scheduler leads."""

import json
from collections.abc import Iterator
from contextlib import closing
from datetime import UTC, datetime, timedelta
from uuid import uuid4

import pytest

from common.queues.kafka.bus import DAY, KafkaBus
from common.queues.kafka.client.connections import KafkaConnections
from common.text.timestamps import from_datetime
from dts_tools.lab.cluster.cluster import Cluster
from dts_tools.lab.until import until
from stage3_kafka.scheduler.scans.agent_queues import QueueJanitor
from tests.stage3.conftest import BusLeaderHarness
from tests.support.patience import PATIENCE


@pytest.fixture
def bus(kafka: Cluster) -> Iterator[KafkaBus]:
    link = KafkaConnections(kafka.environment["DTS_KAFKA"], "test")
    with closing(KafkaBus(link, f"{uuid4().hex}-", 10)) as bus:
        yield bus
        bus.forget(bus.destinations())


def test_a_new_leader_counts_the_day_from_the_last_renewal(harness: BusLeaderHarness, bus: KafkaBus) -> None:
    for agent, hours in {"gone": 25, "returns": 25, "recent": 23, "clock-set-back": -100}.items():
        renewed_at = from_datetime(datetime.now(UTC) - timedelta(hours=hours))
        harness.redis.hset(harness.keys.seen_agents, agent, json.dumps({"at": renewed_at}))
    kept = {"returns", "recent", "clock-set-back", "never-seen"}
    for agent in ("gone", *kept):
        bus.inbox(agent).open()
    janitor = QueueJanitor(bus, harness.store, agents=harness.live.agents, delete_after=DAY, clock=harness.clock)

    harness.clock.ahead += janitor.step()
    harness.agent("returns", lease=600)
    janitor.step()
    until(lambda: set(bus.destinations()) == kept, PATIENCE)

    harness.clock.ahead += DAY
    janitor.step()
    until(lambda: bus.destinations() == ["returns"], PATIENCE)
