"""Follows docs/zookeeper-kafka.md: a cluster switches, gets a direct agent, loses a machine, and switches back."""

from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path

import pytest
from kafka import KafkaConsumer, TopicPartition

from dts_tools.lab.until import until
from tests.conftest import OwnServers
from tests.stage5.deploy.brokers import Broker, Node, ZooKeeperNode, addresses, wait_until_serving
from tests.stage5.deploy.ladder import SERVERS, Site, commands_by_machine, site_in_memory
from tests.support.doc_pages import ROOT
from tests.support.networks import inside

pytestmark = [pytest.mark.needs("root", "ip", "openssl"), pytest.mark.timed(alone=True), pytest.mark.timeout(1800)]


@pytest.fixture
def there(own_servers: OwnServers, tmp_path: Path) -> Iterator[Site]:
    """The cluster of docs/deployment.md, with the joined agent-1."""
    with site_in_memory(tmp_path) as found:
        found.offer_archive(own_servers("postgres", "s3").environment)
        for step in (1, 2, 3):
            found.follow(step)
        yield found


@contextmanager
def on_each_server(there: Site, kind: type[Node]) -> Iterator[list[Node]]:
    nodes = {server: kind(number, there.top, "10.0.0.") for number, server in enumerate(SERVERS, 1)}
    with ExitStack() as cleanup:
        for server, node in nodes.items():
            cleanup.callback(node.kill)
            with inside(there.running[server].network):
                node.start()
        for server, node in nodes.items():
            with inside(there.running[server].network):
                wait_until_serving([node])
                assert {host for host, _ in node.listening()} == {node.host}
        yield list(nodes.values())


def follow(there: Site, heading: str) -> None:
    page = (ROOT / "docs/zookeeper-kafka.md").read_text()
    section = page.split(f"\n## {heading}\n")[1].partition("\n## ")[0]
    keys = there.top / "server-1/agent-keys"
    for machine, typed in commands_by_machine(section):
        if machine == "agent-2" and keys.exists():
            keys.rename(there.top / machine / keys.name)
        there.type(machine, typed)


def eventually(there: Site, command: str) -> str:
    """Repeat a command while no server answers, and return its output."""
    return until(lambda: there.run("server-1", command), within=180, every=1)


@contextmanager
def work_goes_on(there: Site, name: str) -> Iterator[None]:
    """One task runs on the joined agent during the block, and one comes after it. Each must start only once."""
    starts = there.top / f"{name}.starts"
    gate = there.top / f"{name}.gate"
    submit = "dts submit --label dts.agent=agent-1 --on-agent-lost wait --timeout 900"
    script = f"echo $TASK_ID >>{starts}; until [ -e {gate} ]; do sleep 0.2; done"
    eventually(there, f"{submit} --task-id during-{name} '{script}'")
    until(starts.exists, within=90, what="the task to start")
    yield
    gate.touch()
    eventually(there, f"{submit} --task-id after-{name} --wait '{script}'")
    until(lambda: "SUCCESS" in there.run("server-1", f"dts get during-{name}"), within=90, every=1)
    assert starts.read_text().split() == [f"during-{name}", f"after-{name}"]


def assert_in_topic(there: Site, brokers: list[Node], topic: str, text: bytes) -> None:
    options = {"auto_offset_reset": "earliest", "consumer_timeout_ms": 60_000}
    with (
        inside(there.running["agent-2"].network),
        closing(KafkaConsumer(bootstrap_servers=addresses(brokers).split(","), **options)) as consumer,
    ):
        consumer.assign([TopicPartition(topic, number) for number in consumer.partitions_for_topic(topic)])
        assert any(text in message.value for message in consumer), topic


def switch(there: Site, heading: str) -> None:
    follow(there, heading)
    for server in SERVERS:
        there.await_ready(server)


@contextmanager
def switched_to_kafka(there: Site) -> Iterator[None]:
    """Follow the page until a task has run on the direct agent. ZooKeeper and Kafka stop after the block."""
    with on_each_server(there, ZooKeeperNode), on_each_server(there, Broker) as brokers:
        with work_goes_on(there, "switch"):
            switch(there, "Switch the servers")

        follow(there, "Add direct agents")
        for topic in ("task-dispatch-topic.agent-2", "task-status-update-topic"):
            assert_in_topic(there, brokers, topic, b"through-kafka")
        yield


def assert_history_is_whole(there: Site) -> None:
    for task in ("first", "through-kafka"):
        assert there.run("server-1", f"dts logs {task}") == "hello\n"
    there.run("server-1", "dts doctor --history")


def doctor_finds_all_nodes_and_replicas(there: Site) -> bool:
    report = there.run("server-1", "dts doctor")
    return "all 3 in DTS_ZOOKEEPER serve" in report and "Kafka has 3 brokers, and no topic" in report


def test_a_cluster_with_kafka_loses_a_machine_and_switches_back(there: Site) -> None:
    with switched_to_kafka(there):
        assert_history_is_whole(there)
        until(lambda: doctor_finds_all_nodes_and_replicas(there), within=120, every=2)
        there.set_link("server-3", up=False)
        assert "SUCCESS" in eventually(there, "dts submit --wait --task-id on-two --label dts.agent=agent-2 true")
        there.set_link("server-3", up=True)
        until(lambda: "Any one machine may fail" in there.run("server-1", "dts server list"), within=120, every=2)

        with work_goes_on(there, "return"):
            switch(there, "Go back")

    assert "SUCCESS" in eventually(there, "dts submit --wait --task-id without-kafka true")
    assert_history_is_whole(there)
