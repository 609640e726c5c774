"""Without a task-manager for a long time, updates wait, no task counts as lost, and one manager applies all updates."""

import threading
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from dataclasses import replace
from pathlib import Path

import pytest

from common.clock import SystemClock
from common.contracts import Bus
from common.domain.status import Status
from common.queues.kafka.bus import STATUS_TOPIC, KafkaBus
from common.queues.kafka.client.connections import KafkaConnections
from common.registries.zookeeper.registry import ZooKeeperRegistry
from common.store.leases import Leases
from dts_tools.lab.stages import RoleCounts
from dts_tools.lab.until import until
from tests.stage2.client import Client
from tests.stage3.backlog import AGENTS, BOOT, TYPE, Backlog, make_backlog
from tests.stage3.conftest import QUIET
from tests.stage3.test_faults import SETTINGS, WITHIN
from tests.support.journal import Journal
from tests.support.shared_stage import on_shared_servers

pytestmark = pytest.mark.long

TASKS = 2_800
"""A start and an end are reported for each."""
TOGETHER = 10
"""How many updates one message contains."""


@pytest.fixture
def client(binary_of: Callable[[str], Path], server_address: Callable[[str], str], tmp_path: Path) -> Iterator[Client]:
    binary_of("real")
    sizes = RoleCounts(agents=2, schedulers=1, managers=1)
    with on_shared_servers(server_address, tmp_path / "home", "3", sizes, SETTINGS) as cluster:
        client = Client(cluster)
        yield client
        client.redis.close()


@pytest.fixture
def bus(client: Client) -> Iterator[KafkaBus]:
    link = KafkaConnections(client.cluster.environment["DTS_KAFKA"], "test")
    with closing(KafkaBus(link, client.store.keys.namespace, 10.0)) as bus:
        yield bus


def test_thousands_of_waiting_updates_are_applied_once(client: Client, bus: KafkaBus, tmp_path: Path) -> None:
    journal, store, cluster = Journal(tmp_path), client.store, client.cluster
    for name in ("scheduler-1", "manager-1"):
        cluster.fault("stop", name)
    with present(client):
        epoch = int(str(client.redis.get(store.keys.epoch) or 1))
        leases = Leases(client.redis, store.keys)
        made = make_backlog(store, leases, bus.status(), TASKS, together=TOGETHER, epoch=epoch, starts=True)
        assert waiting(bus) == made.messages >= 2 * TASKS / TOGETHER
        with beating(bus, made):
            cluster.start("scheduler-1")
            # As many as the two agents have slots: the updates about their ends come after all waiting ones.
            newer = client.submit(*[journal.task()] * 8)
            until(lambda: len(journal.starts()) == 8, WITHIN, what="newer tasks to run")
            assert waiting(bus) >= made.messages

            cluster.start("manager-1")

            until(lambda: store.counts()[Status.SUCCESS] == len(made.tasks) + len(newer), WITHIN, what="all results")
            until(lambda: waiting(bus) == 0, WITHIN, what="all updates to be applied")
    assert store.refused() == {}, "none came twice, and none was taken from its agent meanwhile"
    for at in range(0, len(made.tasks), 1000):
        assert {task.attempt for task in client.tasks(made.tasks[at : at + 1000])} == {1}
    for task_id in made.tasks[::500]:
        assert [entry["verb"] for entry in store.history(task_id)] == [
            *("submit", "assign", "dispatched", "start", "report")
        ]


@contextmanager
def present(client: Client) -> Iterator[None]:
    """Register the simulated agents, for tasks that no other test creates."""
    clock = SystemClock()
    with closing(ZooKeeperRegistry(client.cluster.environment["DTS_ZOOKEEPER"], 60, clock)) as registry:
        for agent in AGENTS:
            registry.register("live-agents", agent, {"boot": BOOT, "slots": 1, "types": [TYPE]})
        until(lambda: registry.members("live-agents").keys() >= set(AGENTS), WITHIN)
        yield


@contextmanager
def beating(bus: Bus, made: Backlog) -> Iterator[None]:
    """Send heartbeats of the simulated agents: they hold no tasks, and have reported everything."""
    over = threading.Event()

    def beat() -> None:
        number = 0
        while not over.wait(1):
            number += 1
            for agent in AGENTS:
                bus.beat(replace(QUIET, agent=agent, boot=BOOT, number=number, told=made.told[agent]))

    thread = threading.Thread(target=beat)
    thread.start()
    try:
        yield
    finally:
        over.set()
        thread.join()


def waiting(bus: Bus) -> int:
    """Return how many messages wait for a manager."""
    return sum(one.waiting for one in bus.traffic() if one.name.endswith(STATUS_TOPIC))
