"""The Kafka broker of a real stage 4 freezes, or dies of a full disk. Tasks are accepted, and none is lost."""

import os
import re
import shutil
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import closing
from functools import partial
from itertools import count
from pathlib import Path

import pytest
from kafka.producer.sender import Sender

from common.domain.errors import Unavailable
from common.domain.status import Status
from common.queues.kafka.client.connections import KafkaConnections
from dts_tools.lab.cluster.cluster import Cluster
from dts_tools.lab.errors import StartFailed
from dts_tools.lab.stages import RoleCounts, stage
from dts_tools.lab.until import until
from tests.stage4.clients import WITHIN, ClusterApis, assert_consistent, load
from tests.stage4.test_outages import SETTINGS
from tests.support.journal import Journal
from tests.support.small_disk import PAGE, SmallDisk, small_disk

pytestmark = [pytest.mark.long, pytest.mark.timeout(300)]

MB = 1_048_576


@pytest.fixture(scope="module")
def disk(tmp_path_factory: pytest.TempPathFactory) -> Iterator[SmallDisk]:
    with small_disk(tmp_path_factory.mktemp("broker") / "disk", 24 * MB) as disk:
        yield disk


@pytest.fixture(scope="module")
def apis(binary_of: Callable[[str], Path], disk: SmallDisk) -> Iterator[ClusterApis]:
    """Of its three agents, the last one is stopped."""
    binary_of("real")
    home = disk.path.with_name("home")
    data = home / "cluster.data" / "kafka"
    data.mkdir(parents=True)
    (data / "log").symlink_to(disk.path)
    # Longer than a stall, and shorter than the freeze below, which must not count as silence of the agents.
    env = {**SETTINGS, "DTS_LEASE": "15"}
    with Cluster.owned(home, stage("4"), "real", sizes=RoleCounts(agents=3, schedulers=1), env=env) as cluster:
        cluster.fault("stop", "agent-3")
        apis = ClusterApis(cluster)
        yield apis
        apis.redis.close()


def test_a_frozen_broker_is_waited_for(apis: ClusterApis, tmp_path: Path) -> None:
    journal = Journal(tmp_path)
    with load(apis, journal, every=2) as loaded:
        apis.cluster.fault("freeze", "kafka")
        try:
            # The load has one task a second, so this takes longer than a lease.
            loaded.goes_on(tasks=24, within=2 * WITHIN)
        finally:
            apis.cluster.fault("thaw", "kafka")
        loaded.goes_on(tasks=1)
    assert Counter(item.status for item in loaded.first).keys() <= {200, 201}
    assert [task.task_id for task in assert_consistent(apis, journal, loaded) if task.lost] == []


def test_a_broker_with_a_full_disk_is_waited_for_also_by_processes_that_start_meanwhile(
    apis: ClusterApis, disk: SmallDisk, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    journal, cluster = Journal(tmp_path), apis.cluster
    message = ("agent-heartbeat-topic", None, b"", [])
    with closing(KafkaConnections(cluster.environment["DTS_KAFKA"], "test")) as link:
        link.send([message])
        with load(apis, journal, every=1) as loaded:
            reserve_indexes(disk.path)
            disk.fill(room=4 * PAGE)
            until(lambda: cluster.member("kafka").state == "dead", WITHIN, what="Kafka to end because its disk is full")
            full_at = len(loaded.made)
            for name in ("agent-1", "agent-2", cluster.meant("leader"), "manager-1", "manager-2"):
                until(partial(waits, cluster, name), WITHIN, every=0.2, what=f"{name} to log that it waits for Kafka")
            until(lambda: len(loaded.made) > full_at, WITHIN, what="tasks to be accepted")
        assert Counter(item.status for item in loaded.first).keys() <= {200, 201}

        rounds, usual = count(), Sender.run_once
        monkeypatch.setattr(Sender, "run_once", lambda sender: (next(rounds), usual(sender)))
        with pytest.raises(Unavailable):
            link.send([message])
        assert next(rounds) < 500, "kafka-python alone would check thousands of times"

    again = [member.name for member in cluster.members() if member.role in ("scheduler", "manager")]
    for name in again:
        cluster.fault("kill", name)
    for name in (*again, "agent-3"):
        cluster.start(name)
    with pytest.raises(StartFailed, match=r"the disk of .*kafka.* is full"):
        cluster.start("kafka")
    disk.free()
    cluster.start("kafka")

    assert [task.task_id for task in assert_consistent(apis, journal, loaded) if task.lost] == []
    until(lambda: apis.ended([apis.submit().body["taskId"]])[0].agent == "agent-3", WITHIN, what="agent-3 to work")


def test_managers_say_that_the_broker_has_damaged_its_groups_and_the_manual_helps(
    apis: ClusterApis, disk: SmallDisk, tmp_path: Path
) -> None:
    cluster, managers = apis.cluster, ("manager-1", "manager-2")
    (before,) = apis.ended([apis.submit().body["taskId"]])
    for name in ("kafka", *managers):
        cluster.fault("kill", name)
    for segment in disk.path.glob("__consumer_offsets-*/*.log"):
        repeat_last_batch(segment)
    for name in (*managers, "kafka"):
        cluster.start(name)
    # `start` did not wait for the managers, because Kafka was down.
    stuck = until(lambda: apis.submit(requestId="stuck").body.get("taskId"), WITHIN, every=0.2, what="a manager")

    complaint = "does not form the consumer group task-manager;"
    until(lambda: complaint in cluster.log("manager-1").read_text(), WITHIN, every=0.2, what="a manager to say why")
    assert [task and task.status for task in apis.store.get_many([stuck])] == [Status.RUNNING]

    cluster.fault("kill", "kafka")
    damaged = re.findall(r"Failed to load metadata from (__consumer_offsets-\d+)", cluster.log("kafka").read_text())
    for name in set(damaged):
        shutil.move(disk.path / name, tmp_path)
    cluster.start("kafka")
    after, ended = apis.ended([before.task_id, stuck])
    assert (after, ended.attempt) == (before, 1)


def reserve_indexes(log: Path) -> None:
    """Give Kafka's sparse indexes room for their next entries.

    If the disk is full when an index needs a page, Kafka may store an offset twice. Another test is about that.
    """
    for index in log.glob("*/*index"):
        with index.open("r+b") as file:
            if size := min(PAGE, index.stat().st_size):
                os.posix_fallocate(file.fileno(), 0, size)


def repeat_last_batch(segment: Path) -> None:
    """Damage a file of Kafka as a full disk can. Each batch begins with its offset and its length."""
    data, last, end = segment.read_bytes(), 0, 0
    while end < len(data):
        last, end = end, end + 12 + int.from_bytes(data[end + 8 : end + 12])
    segment.write_bytes(data + 2 * data[last:])


def waits(cluster: Cluster, name: str) -> bool:
    """Return whether the last line about the connection says that the process waits."""
    item = cluster.log(name).read_text().splitlines()
    kafka_lines = [line for line in item if "Kafka" in line or "working again" in line]
    return bool(kafka_lines) and "Kafka" in kafka_lines[-1]
