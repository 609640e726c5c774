"""Trouble with ZooKeeper and agents in a real stage 2: nothing is lost, and running tasks continue."""

import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import closing
from pathlib import Path

import pytest
from kazoo.client import KazooClient
from kazoo.exceptions import NoNodeError, NotEmptyError

from common.clock import SystemClock
from common.domain.ids import IdGenerator
from common.domain.status import Status
from common.domain.task import Submission
from common.registries.zookeeper.registry import ZooKeeperRegistry
from common.store.leases import Leases
from dts_tools.doctor.roles import role_checks
from dts_tools.lab.cluster.cluster import Cluster
from dts_tools.lab.stages import RoleCounts, stage
from dts_tools.lab.until import until
from tests.stage2.client import SETTINGS, WITHIN, Client
from tests.support.journal import Journal

pytestmark = pytest.mark.long

T = float(SETTINGS["DTS_SESSION"])


@pytest.fixture(scope="module")
def client(binary_of: Callable[[str], Path], tmp_path_factory: pytest.TempPathFactory) -> Iterator[Client]:
    binary_of("real")
    home = tmp_path_factory.mktemp("trouble") / "home"
    with Cluster.owned(home, stage("2"), "real", sizes=RoleCounts(agents=2), env=SETTINGS) as cluster:
        client = Client(cluster)
        yield client
        client.redis.close()


@pytest.fixture(autouse=True)
def _works_before_and_after(client: Client) -> Iterator[None]:
    yield
    for member in client.cluster.members():
        if member.state in ("dead", "stopped"):
            client.cluster.start(member.name)
    both = until(lambda: set(client.store.agents()) >= {"agent-1", "agent-2"}, WITHIN)
    assert both
    client.succeeded(client.submit(*["true"] * 4))


@pytest.fixture
def zookeeper(client: Client) -> Iterator[KazooClient]:
    real_client = KazooClient(hosts=client.cluster.environment["DTS_ZOOKEEPER"])
    real_client.start(timeout=WITHIN)
    yield real_client
    real_client.stop()
    real_client.close()


def delete_tree(zookeeper: KazooClient, path: str) -> None:
    """Delete a node with all its children, even if others create new ones meanwhile."""

    def deleted() -> bool:
        try:
            zookeeper.delete(path, recursive=True)
        except NotEmptyError:
            return False
        return True

    until(deleted, WITHIN, every=0)


def children(zookeeper: KazooClient, path: str) -> set[str]:
    try:
        return set(zookeeper.get_children(path))
    except NoNodeError:
        return set()


def test_running_tasks_survive_an_outage_of_zookeeper_and_new_ones_run_afterwards(
    client: Client, tmp_path: Path
) -> None:
    journal, two_sessions_later = Journal(tmp_path), tmp_path / "later"
    task = client.running(f"{journal.gate}; sleep {2 * T}; touch {two_sessions_later}; sleep 1")
    client.cluster.fault("kill", "zookeeper")
    journal.open_gate()
    until(two_sessions_later.exists, WITHIN)
    client.cluster.start("zookeeper")
    waiting = client.submit(*["true"] * 4)
    client.succeeded(waiting)
    (ended,) = client.succeeded([task.task_id])
    assert (ended.attempt, ended.lost) == (1, 0)


def test_work_goes_on_by_itself_after_zookeeper_has_lost_its_data(
    client: Client, zookeeper: KazooClient, tmp_path: Path
) -> None:
    # An old ZooKeeper has counted more transactions than a new one reaches in this test.
    for change in [zookeeper.set_async("/", b"") for _ in range(1000)]:
        change.get()
    delete_tree(zookeeper, "/scheduler")
    zookeeper.stop()
    until(lambda: client.leader() and client.store.epoch_conflict(1000), WITHIN, what="a large epoch")
    task = client.running(f"until [ -e {tmp_path}/go ]; do sleep 0.2; done")
    client.store.announce("scheduler elsewhere", [], 600)

    client.cluster.fault("kill", "zookeeper")
    client.cluster.start("zookeeper", fresh=True)

    logs = [client.cluster.log(name) for name in ("scheduler-1", "scheduler-2")]
    until(lambda: any("Not in this ZooKeeper: elsewhere" in log.read_text() for log in logs), WITHIN)
    with closing(ZooKeeperRegistry(client.cluster.environment["DTS_ZOOKEEPER"], 60, SystemClock())) as registry:
        until(lambda: "stop the schedulers that have" in next(role_checks(client.store, registry)).advice, WITHIN)
    # That scheduler is killed, and its announcement expires.
    client.store.announce("scheduler elsewhere", [], 0.001)
    client.succeeded(client.submit(*["true"] * 4))
    (tmp_path / "go").touch()
    (ended,) = client.succeeded([task.task_id])
    assert (ended.attempt, ended.lost) == (1, 0)
    command = [
        str(Path(sys.executable).with_name("dts")),
        "doctor",
        "--history",
        "--redis-url",
        client.cluster.redis_url,
    ]
    doctor = subprocess.run(command, capture_output=True, text=True, check=False)
    assert doctor.returncode == 0, doctor.stdout + doctor.stderr


def test_processes_started_during_an_outage_of_zookeeper_wait_for_it(client: Client) -> None:
    for name in ("zookeeper", "scheduler-1", "scheduler-2", "agent-1"):
        client.kill(name)
    for name in ("scheduler-1", "scheduler-2", "agent-1"):
        client.cluster.start(name)
    waiting = client.submit(*["sleep 0.2"] * 8)
    client.cluster.start("zookeeper")
    client.succeeded(waiting)


def test_all_processes_stop_normally_without_zookeeper(client: Client, tmp_path: Path) -> None:
    task = client.running(f"until [ -e {tmp_path}/go ]; do sleep 0.05; done; sleep 1")
    client.cluster.fault("kill", "zookeeper")
    (tmp_path / "go").touch()
    for name in ("scheduler-1", "scheduler-2", task.agent):
        client.cluster.fault("stop", name)
    (ended,) = client.tasks([task.task_id])
    assert ended.status is Status.SUCCESS


def test_a_deleted_parent_node_is_created_again(client: Client, zookeeper: KazooClient) -> None:
    delete_tree(zookeeper, "/live-agents")
    until(lambda: children(zookeeper, "/live-agents") == {"agent-1", "agent-2"}, WITHIN)
    delete_tree(zookeeper, "/scheduler")
    client.succeeded(client.submit(*["true"] * 4))


def test_an_invalid_node_hides_no_agents(client: Client, zookeeper: KazooClient) -> None:
    for name, text in (("x", b"\xff\xfe"), ("agent-9", b"{}"), ("agent-8", b"[1]")):
        zookeeper.create(f"/live-agents/{name}", text)
    try:
        client.succeeded(client.submit(*["true"] * 4))
    finally:
        for name in ("x", "agent-9", "agent-8"):
            zookeeper.delete(f"/live-agents/{name}")


def test_a_second_agent_with_the_same_id_ends_with_the_reason_and_the_first_continues(client: Client) -> None:
    ended = subprocess.run(
        [sys.executable, "-m", "stage2_zk", "agent", "--id", "agent-1", "--no-fence", "--lease", "2"],
        env={"PATH": "/usr/bin:/bin", **client.cluster.environment}, cwd=Path(__file__).parents[2],
        capture_output=True, text=True, timeout=WITHIN, check=False,
    )  # fmt: skip
    assert ended.returncode == 1
    assert "another live process is agent 'agent-1'" in ended.stderr


AN_HOUR_AHEAD = """
import time
true_time = time.time
time.time = lambda: true_time() + 3600
"""


def test_an_agent_whose_clock_is_an_hour_ahead_works_normally(
    client: Client, zookeeper: KazooClient, tmp_path: Path
) -> None:
    (tmp_path / "sitecustomize.py").write_text(AN_HOUR_AHEAD)
    own = {"DTS_HOME": str(tmp_path), "DTS_LABELS": "clock=ahead", "PYTHONPATH": str(tmp_path), "PATH": "/usr/bin:/bin"}
    agent = subprocess.Popen(
        [sys.executable, "-m", "stage2_zk", "agent", "--id", "ahead"],
        env={**SETTINGS, **own, **client.cluster.environment}, cwd=Path(__file__).parents[2], start_new_session=True,
    )  # fmt: skip
    try:
        # Tasks that no agent can run are looked at more and more rarely.
        until(lambda: "ahead" in children(zookeeper, "/live-agents"), 4 * WITHIN)
        body = Submission.of(content="sleep 0.1", labels={"clock": "ahead"})
        tasks = [one.task_id for one in client.store.submit([body] * 4, "client", IdGenerator(SystemClock()))]
        for task in client.succeeded(tasks):
            assert (task.agent, task.attempt) == ("ahead", 1)
            stamps = [entry["at"] for entry in client.store.history(task.task_id)]
            assert stamps == sorted(stamps), "all times are those of the store's clock"
    finally:
        agent.terminate()
        agent.wait(WITHIN)


def test_an_agent_that_receives_nothing_is_skipped_and_its_tasks_run_elsewhere(client: Client) -> None:
    registry = ZooKeeperRegistry(client.cluster.environment["DTS_ZOOKEEPER"], 10, SystemClock())
    leases = Leases(client.redis, client.store.keys)
    registry.register("live-agents", "deaf", {"boot": "b", "slots": 100, "types": ["SHELL"]})
    assert leases.take("deaf", "b", 60, {"slots": 100})
    tasks: list[str] = []

    def has_tasks() -> bool:
        # The leader may assign the first ones before it knows this agent.
        found = client.tasks(tasks)
        if all(task.status.final for task in found):
            tasks.extend(client.submit(*["true"] * 8))
        return any(task.agent == "deaf" for task in found)

    try:
        until(has_tasks, WITHIN)
        client.succeeded(tasks)
        assert client.store.cordoned_agents() == {"deaf": "quarantined"}
    finally:
        registry.close()
        leases.release("deaf", "b")
        client.store.resume("deaf", "test")
