"""A direct agent that can't reach Kafka loses only the tasks that it has not started."""

from contextlib import closing

from common.domain.messages import CANT_SEND
from common.domain.status import Status
from common.queues.kafka.bus import KafkaBus
from common.queues.kafka.client.connections import KafkaConnections
from stage5_ops.agents.gateway.scheduling.unreachable import UnreachableScan
from tests.stage3.conftest import BusLeaderHarness, harness

__all__ = ["harness"]


def test_only_unstarted_tasks_are_taken_back(harness: BusLeaderHarness) -> None:
    running = harness.given(running=True)
    unstarted = harness.given(running=False)
    harness.leases.set_unready("agent-1", "b", CANT_SEND)
    harness.live.step()

    # The outbox never connects, because it makes no step.
    with closing(KafkaBus(KafkaConnections("unused.invalid:9092", "test"), "", 60)) as bus:
        UnreachableScan(harness.store, harness.term, bus.outbox(harness.clock), agents=harness.live.agents).step()

    assert harness.statuses(running) == {Status.RUNNING}
    assert harness.statuses(unstarted) == {Status.PENDING}
