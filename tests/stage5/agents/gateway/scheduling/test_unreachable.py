"""A fault of Kafka holds back only the agents whose dispatches it can't store."""

from contextlib import closing
from pathlib import Path

import pytest

from common.queues.kafka.bus import DISPATCH_TOPIC
from common.queues.kafka.client.connections import KafkaConnections
from dts_tools.lab.until import until
from tests.common.queues.test_kafka_brokers import second_broker
from tests.conftest import OwnServers
from tests.stage5.agents.joined.by_hand import AgentByHand
from tests.stage5.roles import WITHIN, Roles, roles
from tests.support import patience
from tests.upgrade.conftest import SETTINGS

pytestmark = [pytest.mark.long, pytest.mark.timeout(600)]


def submit(system: Roles, task_id: str, agent: str = "", content: str = "true") -> None:
    labels = {"dts.agent": agent} if agent else {}
    status, answer = system.ask("POST", "/tasks", {"taskId": task_id, "content": content, "labels": labels})
    assert 200 <= status < 300, answer


def wait_for(system: Roles, task_id: str, status: str) -> None:
    def has_status() -> bool:
        assert system.ask("GET", f"/tasks/{task_id}")[1].get("status") == status, system.log("scheduler-1")
        return True

    until(has_status, WITHIN, every=0.2, what=f"{task_id} to be {status}")


def create_on_second_broker(link: KafkaConnections, topic: str) -> bool:
    with link.admin() as admin:
        admin.create_topics({topic: {"assignments": {0: [2]}}}, raise_errors=False)
        # Kafka names a random broker as its controller. The client must not depend on it when that broker is gone.
        admin._controller_id = 2
    return topic in link.topics()


@pytest.mark.usefixtures("kafka")
def test_other_agents_work_while_a_partition_is_offline_and_joined_ones_without_kafka(
    own_servers: OwnServers, tmp_path: Path
) -> None:
    servers = own_servers("redis", "kafka")
    broker = next(member for member in servers.members() if member.role == "kafka")
    addresses = {name: servers.environment[name] for name in ("DTS_REDIS_URL", "DTS_KAFKA")}
    topic = f"{DISPATCH_TOPIC}.agent-2"
    with (
        roles(tmp_path, SETTINGS | patience.SETTINGS | addresses) as system,
        closing(KafkaConnections(addresses["DTS_KAFKA"], "test")) as link,
    ):
        system.start("manager-1", "scheduler-1", "api-1", "agent-1")
        submit(system, "long", content="sleep 600")
        wait_for(system, "long", "RUNNING")
        with second_broker(link, broker.ports[1], tmp_path):
            until(lambda: create_on_second_broker(link, topic), WITHIN, every=0.5)
            system.start("agent-2")
            until(lambda: "agent-2" in str(system.ask("GET", "/agents")), WITHIN, every=0.2)

        submit(system, "pinned", "agent-2")
        for task_id in "abcd":
            submit(system, task_id)
        for task_id in "abcd":
            wait_for(system, task_id, "SUCCESS")
        until(lambda: "1 agent is unready" in str(system.ask("GET", "/tasks/pinned")), WITHIN, every=0.2)
        assert system.ask("DELETE", "/tasks/long")[0] in (200, 202)
        wait_for(system, "long", "CANCELLED")

        # The leader creates the topic again, on the broker that is left.
        link.remove([topic])
        wait_for(system, "pinned", "SUCCESS")

        stopped = tmp_path / "stopped"
        submit(system, "unwanted", "agent-1", f"trap 'touch {stopped}' TERM; touch {tmp_path}/began; sleep 600 & wait")
        until((tmp_path / "began").exists, WITHIN)
        servers.fault("kill", broker.name)
        submit(system, "last")
        until(lambda: system.ask("GET", "/tasks/last")[1].get("attempt"), WITHIN, every=0.2)
        joined = AgentByHand(system, "joined")
        assert joined.finish(joined.start_next()) == "OK"
        assert system.ended_well("last")
        assert system.ask("DELETE", "/tasks/unwanted")[0] == 202
        until(stopped.exists, WITHIN, what="a cancel without Kafka")
