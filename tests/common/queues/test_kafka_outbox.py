"""The leader's outbox, step by step."""

import secrets
import socket
from collections.abc import Iterator
from contextlib import closing, suppress

import pytest

from common.domain.errors import Unavailable
from common.domain.messages import Cancel, ControlMessage, Dispatch, Drain
from common.queues.kafka.bus import KafkaBus
from common.queues.kafka.client.connections import KafkaConnections
from common.queues.kafka.outbox import UNREACHABLE_AFTER
from dts_tools.lab.cluster.cluster import Cluster
from dts_tools.lab.ports import LOOPBACK
from dts_tools.lab.until import until
from tests.stage2.conftest import StoppedClock


@pytest.fixture
def silent_bus() -> Iterator[KafkaBus]:
    with socket.create_server((LOOPBACK, 0)) as listener:
        yield KafkaBus(KafkaConnections(f"{LOOPBACK}:{listener.getsockname()[1]}", "test"), "", 10)


def test_a_probe_finds_idle_agents_and_gone_ones_are_forgotten(silent_bus: KafkaBus) -> None:
    clock = StoppedClock()
    outbox = silent_bus.outbox(clock)
    outbox.warm(["busy", "idle"])
    outbox.publish([Dispatch("busy", "b", [("a", 1)])])
    assert not outbox.unreachable()
    clock.ahead += UNREACHABLE_AFTER
    outbox.publish([Dispatch("busy", "b", [("a", 1)])])
    outbox.probe()
    assert outbox.unreachable() == {"busy"}
    clock.ahead += UNREACHABLE_AFTER
    assert outbox.unreachable() == {"busy", "idle"}
    outbox.retain(["idle"])
    assert outbox.unreachable() == {"idle"}


@pytest.mark.long
def test_a_topic_that_kafka_refuses_holds_back_no_message_for_another_agent(kafka: Cluster) -> None:
    clock = StoppedClock()
    link = KafkaConnections(kafka.environment["DTS_KAFKA"], "test")
    with closing(KafkaBus(link, secrets.token_hex(4), 10)) as bus, closing(bus.outbox(clock)) as outbox:
        inbox = bus.inbox("good")
        inbox.open()
        too_long = "x" * 250
        orders = [Dispatch("good", "b", [("a", 1)]), Cancel("good", "b", [("a", 1)]), Drain("good", "b", [])]
        outbox.publish([Drain(too_long, "b"), *orders])
        clock.ahead += UNREACHABLE_AFTER
        received: list[ControlMessage] = []

        def delivered() -> bool:
            with suppress(Unavailable):
                outbox.step()
            received.extend(message.body for message in inbox.take(10, 0.1))
            return all(order in received for order in orders) and outbox.unreachable() == {too_long}

        until(delivered, 60)
        with pytest.raises(Unavailable, match="the name of the topic is invalid"):
            outbox.step()
