"""Step 4 of docs/deployment.md: servers switch to three ZooKeepers and brokers, lose machines, and switch back."""

import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, closing, contextmanager
from itertools import chain
from pathlib import Path
from typing import Any

import pytest
from kafka import KafkaAdminClient

from dts_client import Client, Status
from dts_tools.lab.errors import MissingServer
from dts_tools.lab.until import until
from stage5_ops.hosting.server.shared_keys import SharedKeys
from tests.conftest import OwnRedis
from tests.stage5.agents.joined.servers import Site
from tests.stage5.deploy.brokers import Broker, ZooKeeperNode, on_loopback, three
from tests.stage5.hosting.server.running import ServerProcess
from tests.stage5.processes import start
from tests.support.doc_pages import ROOT
from tests.support.needs import skip_or_fail

pytestmark = [pytest.mark.long, pytest.mark.timeout(600)]

ORDERS = "task-dispatch-topic.direct"


class Work:
    """Tasks that write each of their starts into one file."""

    def __init__(self, client: Client, home: Path) -> None:
        self._client, self._home = client, home
        self._starts = home / "starts"
        self._starts.touch()
        self._ids: list[str] = []

    def submit(self, agent: str, then: str = "true") -> str:
        name = f"task-{len(self._ids)}"
        command = f"echo {name} >>{self._starts}; {then}; echo {name}"
        self._client.submit(command, task_id=name, labels={"dts.agent": agent})
        self._ids.append(name)
        return name

    @contextmanager
    def going_on(self, *agents: str) -> Iterator[None]:
        """Tasks run and wait during the block, and more come after it. Each must succeed, and start only once."""
        gate = self._home / f"gate-{len(self._ids)}"
        running = {self.submit(agent, f"until [ -e {gate} ]; do sleep 0.2; done") for agent in agents}
        until(lambda: running <= set(self._starts.read_text().split()), within=90, what="running tasks")
        for agent in agents * 10:
            self.submit(agent, "sleep 0.2")
        yield
        gate.touch()
        for agent in agents * 3:
            self.submit(agent)
        for name in self._ids:
            task = self._client.wait(name, 120)
            assert (task.status, task.result and task.result.output) == (Status.SUCCESS, f"{name}\n")
        assert sorted(self._starts.read_text().split()) == sorted(self._ids)


@pytest.fixture
def machines(tmp_path: Path) -> Iterator[list[tuple[ZooKeeperNode, Broker]]]:
    try:
        with three(ZooKeeperNode, tmp_path) as nodes, three(Broker, tmp_path) as brokers:
            yield list(zip(nodes, brokers, strict=True))
    except MissingServer as error:
        skip_or_fail(error)


def documented_settings() -> dict[str, str]:
    step = (ROOT / "docs/deployment.md").read_text().partition("\n## Step 4")[2].partition("\n## ")[0]
    return dict(re.findall(r"^(DTS_\w+)=(.+)$", on_loopback(step), re.MULTILINE))


def switch(servers: Sequence[ServerProcess], settings: Mapping[str, str]) -> None:
    """Restart one server after the other. Each waits for the last one; the long leases of tests outlast that."""
    for server in servers:
        server.stop()
        server.env |= settings
        server.launch("--no-agent")
        if server is not servers[-1]:
            until(lambda: "waiting: this server is set to use" in server.log, within=60)  # noqa: B023
    for server in servers:
        server.wait_until_ready()


@contextmanager
def direct_agent(server: ServerProcess, home: Path) -> Iterator[None]:
    """Only the messages of such an agent pass through Kafka."""
    own = {"DTS_RPC_SECRET": SharedKeys(server.data / "keys").rpc_secret(), "DTS_HOME": str(home / "direct")}
    agent = start(["stage5_ops", "agent", "--id", "direct"], server.env | own, home, home / "direct.log")
    try:
        yield
        agent.terminate()
        assert agent.wait(90) == 0
    finally:
        if agent.poll() is None:
            agent.kill()


def replicated_topics(brokers: str) -> dict[str, list[dict[str, Any]]]:
    """Wait until all three machines have all messages. Returns the partitions of each topic."""
    with closing(KafkaAdminClient(bootstrap_servers=brokers.split(","))) as admin:

        def replicated() -> dict[str, list[dict[str, Any]]]:
            topics = {topic["name"]: topic["partitions"] for topic in admin.describe_topics()}
            assert {ORDERS, "task-status-update-topic", "task-log-topic", "__consumer_offsets"} <= set(topics)
            for name, partitions in topics.items():
                assert {len(partition["isr_nodes"]) for partition in partitions} == {3}, name
            return topics

        return until(replicated, within=120, every=0.5)


def test_no_task_is_lost_or_doubled_by_the_switch_or_by_the_death_of_a_machine(
    machines: list[tuple[ZooKeeperNode, Broker]], own_redis: OwnRedis, tmp_path: Path
) -> None:
    for machine in chain(*machines):
        assert {host for host, _ in machine.listening()} == {machine.host}
    settings = documented_settings()
    env = {"DTS_REDIS_URL": own_redis().url, "DTS_API_DRAIN": "0", "DTS_SESSION": "20", "DTS_SLOTS": "2"}
    with ExitStack() as stack:
        site = stack.enter_context(Site(tmp_path, env)).start()
        second = stack.enter_context(ServerProcess(tmp_path / "second", env=env))
        keys = site.dts("server", "keys", "export", "--data", site.server.data).stdout
        second.succeeds("server", "keys", "import", "--data", second.data, given=keys)
        servers = [site.server, second.start("--no-agent")]
        site.join("joined", env={"DTS_SLOTS": "2"})
        work = Work(stack.enter_context(site.client()), tmp_path)

        with work.going_on("joined"):
            switch(servers, settings)

        with direct_agent(second, tmp_path):
            replicated_topics(settings["DTS_KAFKA"])
            with work.going_on("joined", "direct"):
                (leader,) = until(lambda: [machine for machine in machines if machine[0].leads()], within=60)
                for node in leader:
                    node.kill()
            for node in leader:
                node.start()
            # The first machine may have led no partition that the agent uses.
            (orders,) = replicated_topics(settings["DTS_KAFKA"])[ORDERS]
            with work.going_on("joined", "direct"):
                for node in machines[orders["leader_id"] - 1]:
                    node.kill()

        with work.going_on("joined"):
            switch(servers, dict.fromkeys(settings, ""))
            for machine in chain(*machines):
                machine.kill()
        second.succeeds("doctor", "--history")
