"""Clusters of real processes: start, failures, restart and removal."""

import os
import re
import signal
import socket
import threading
from itertools import chain
from pathlib import Path

import pytest

from common.redis_client.connect import connect
from dts_tools.lab import processes
from dts_tools.lab.cluster import cluster as module
from dts_tools.lab.cluster import launch, starter
from dts_tools.lab.cluster.cluster import Cluster
from dts_tools.lab.errors import AlreadyUp, NoFreePort, NoSuchMember, StartFailed, StopTimeout, WrongState
from dts_tools.lab.home import MARK
from dts_tools.lab.ports import LOOPBACK, free_ports
from dts_tools.lab.processes import marked
from dts_tools.lab.stages import REDIS, SERVERS_ONLY, MemberSpec, RoleCounts
from dts_tools.lab.until import until
from tests.tools.lab.members import SERVER_AND_SLEEPER, SLEEPERS, nothing_left_of, python, shell, stage_of, states

pytestmark = pytest.mark.long

LEASE = """
import os, sys, time, redis
client = redis.Redis.from_url(os.environ["DTS_REDIS_URL"])
client.hset("agent:agent-1", mapping={"pid": os.getpid() + OFF})
time.sleep(1000)
"""


def test_a_private_server_answers_and_stores_its_data(profile: str) -> None:
    with Cluster.temporary(SERVERS_ONLY, profile) as cluster, connect(cluster.redis_url) as redis:
        config = redis.config_get("*")
        assert {name: config[name] for name in ("appendonly", "appendfsync", "save", "maxmemory-policy")} == {
            "appendonly": "yes",
            "appendfsync": "everysec",
            "save": "",
            "maxmemory-policy": "noeviction",
        }
        assert config["bind"] == "127.0.0.1"
        assert states(cluster) == {"redis": "running"}


@pytest.mark.parametrize("end", ["kill", "stop"])
def test_a_restarted_server_has_its_port_and_data(profile: str, end: str) -> None:
    with Cluster.temporary(SERVERS_ONLY, profile) as cluster, connect(cluster.redis_url) as redis:
        url = cluster.redis_url
        redis.set("kept", "yes")
        cluster.fault(end, "redis")
        assert states(cluster) == {"redis": "dead" if end == "kill" else "stopped"}
        cluster.start("redis")
        assert cluster.redis_url == url
        assert redis.get("kept") == "yes"


def test_a_server_can_be_restarted_without_its_data(embedded: str) -> None:
    with Cluster.temporary(SERVERS_ONLY, embedded) as cluster, connect(cluster.redis_url) as redis:
        redis.set("kept", "no")
        cluster.fault("stop", "redis")
        cluster.start("redis", fresh=True)
        assert redis.get("kept") is None


def test_a_temporary_cluster_leaves_nothing_behind(embedded: str) -> None:
    with Cluster.temporary(SERVER_AND_SLEEPER, embedded) as cluster:
        home = cluster.log("redis").parents[1]
        assert home.is_dir()
        until(lambda: len(marked(MARK, str(home))) == 2)
    assert nothing_left_of(home)


def test_after_an_error_in_the_block_nothing_is_left() -> None:
    def fail() -> None:
        with Cluster.temporary(SLEEPERS) as cluster:
            homes.append(cluster.log("sleeper-1").parents[1])
            raise ZeroDivisionError

    homes: list[Path] = []
    with pytest.raises(ZeroDivisionError):
        fail()
    assert nothing_left_of(homes[0])


def test_if_another_program_takes_a_port_another_port_is_used(embedded: str, monkeypatch: pytest.MonkeyPatch) -> None:
    free = free_ports()
    with socket.create_server((LOOPBACK, next(free))) as taken:
        ports = chain([taken.getsockname()[1]], free)
        monkeypatch.setattr(starter, "free_ports", lambda: ports)
        with Cluster.temporary(SERVERS_ONLY, embedded) as cluster:
            assert cluster.member("redis").port != taken.getsockname()[1]
            assert states(cluster) == {"redis": "running"}


def test_without_a_free_port_nothing_is_left(home: Path, embedded: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("dts_tools.lab.ports.is_free", lambda _: False)
    with pytest.raises(NoFreePort):
        Cluster.up(home, SERVER_AND_SLEEPER, embedded)
    assert nothing_left_of(home)


def test_a_server_whose_port_was_taken_meanwhile_reports_it(embedded: str) -> None:
    with Cluster.temporary(SERVERS_ONLY, embedded) as cluster:
        cluster.fault("kill", "redis")
        port = cluster.member("redis").port
        with (
            socket.create_server((LOOPBACK, port)),
            pytest.raises(StartFailed, match=f"redis can't restart: another program listens on its port {port}"),
        ):
            cluster.start("redis")
        cluster.start("redis")
        assert states(cluster) == {"redis": "running"}


def test_an_agent_is_ready_when_it_holds_its_lease(embedded: str) -> None:
    stage = stage_of(REDIS, python("agent-1", LEASE.replace("OFF", "0")))
    with Cluster.temporary(stage, embedded) as cluster, connect(cluster.redis_url) as redis:
        assert redis.hget("agent:agent-1", "pid") == str(cluster.member("agent-1").pid)


def test_an_agent_is_not_ready_if_another_one_holds_its_lease(
    home: Path, embedded: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(launch, "AGENT_WITHIN", 0.2)
    stage = stage_of(REDIS, python("agent-1", LEASE.replace("OFF", "1")))
    with pytest.raises(StartFailed, match=r"agent-1 runs, but is not ready after [\d.]+ s"):
        Cluster.up(home, stage, embedded, env={"DTS_LEASE": "0.5"})
    assert nothing_left_of(home)


def test_an_agent_that_ends_at_once_is_reported_with_its_log(home: Path, embedded: str) -> None:
    stage = stage_of(REDIS, shell("agent-1", "echo first; echo no such queue; exit 3", role="agent"))
    with pytest.raises(StartFailed) as failed:
        Cluster.up(home, stage, embedded)
    assert failed.value.what == "agent-1 ended as soon as it was started"
    assert failed.value.log == "first\nno such queue"
    assert nothing_left_of(home)


def test_an_agent_can_be_started_while_its_server_is_unavailable(embedded: str) -> None:
    with Cluster.temporary(stage_of(REDIS, python("agent-1", LEASE.replace("OFF", "0"))), embedded) as cluster:
        cluster.fault("kill", "agent-1")
        cluster.fault("kill", "redis")
        cluster.start("agent-1")


def test_a_missing_command_is_reported(home: Path) -> None:
    with pytest.raises(StartFailed, match=r"can't start odd-1: .*No such file or directory: '/nowhere/odd'"):
        Cluster.up(home, stage_of(MemberSpec("odd-1", "odd", ("/nowhere/odd",))))
    assert nothing_left_of(home)


def test_members_get_the_same_settings_when_they_are_restarted(home: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("DTS_SLOTS", "7")
    monkeypatch.setenv("DTS_ENV_PASSTHROUGH", "EDITOR")
    told = "echo $DTS_SLOTS $DTS_GRACE $DTS_HOME $DTS_ENV_PASSTHROUGH >> told; exec sleep 1000"
    monkeypatch.chdir(home.parent)
    cluster = Cluster.up(home, stage_of(shell("odd-1", told)), env={"DTS_GRACE": "2"})
    monkeypatch.undo()
    line = f"7 2 {home}/cluster.data/odd-1 EDITOR,{MARK}\n"
    until(lambda: (home.parent / "told").exists() and (home.parent / "told").read_text() == line)
    cluster.fault("kill", "odd-1")
    cluster.start("odd-1")
    until(lambda: (home.parent / "told").read_text() == 2 * line)
    cluster.down()


def test_a_member_can_be_frozen_thawed_killed_stopped_and_started(sleepers: Cluster) -> None:
    sleepers.fault("freeze", "sleeper-1")
    assert states(sleepers) == {"sleeper-1": "frozen", "sleeper-2": "running"}
    sleepers.fault("thaw", "sleeper-1")
    sleepers.fault("kill", "sleeper-1")
    sleepers.fault("stop", "sleeper-2")
    assert states(sleepers) == {"sleeper-1": "dead", "sleeper-2": "stopped"}
    sleepers.fault("start", "sleeper-1")
    sleepers.fault("start", "sleeper-2")
    assert states(sleepers) == {"sleeper-1": "running", "sleeper-2": "running"}


def test_a_member_hidden_by_proc_can_be_frozen_and_thawed(sleepers: Cluster, monkeypatch: pytest.MonkeyPatch) -> None:
    with monkeypatch.context() as hiding:
        hiding.setattr(processes, "_stat", lambda _: (processes.HIDDEN, processes.UNSEEN))
        sleepers.fault("freeze", "sleeper-1")
        assert states(sleepers) == {"sleeper-1": "frozen", "sleeper-2": "running"}
    until(lambda: states(sleepers) == {"sleeper-1": "frozen", "sleeper-2": "running"}, what="it to be really frozen")
    with monkeypatch.context() as hiding:
        hiding.setattr(processes, "_stat", lambda _: (processes.HIDDEN, processes.UNSEEN))
        sleepers.fault("thaw", "sleeper-1")
    assert states(sleepers) == {"sleeper-1": "running", "sleeper-2": "running"}


@pytest.mark.parametrize(
    ("first", "then", "message"),
    [
        ("freeze", "freeze", "can't freeze sleeper-1: it is frozen, not running"),
        ("freeze", "stop", "can't stop sleeper-1: it is frozen, not running"),
        ("freeze", "start", "can't start sleeper-1: it is frozen"),
        ("kill", "kill", "can't kill sleeper-1: it is dead, not running or frozen"),
        ("stop", "thaw", "can't thaw sleeper-1: it is stopped, not frozen"),
    ],
)
def test_impossible_faults_are_refused(sleepers: Cluster, first: str, then: str, message: str) -> None:
    sleepers.fault(first, "sleeper-1")
    with pytest.raises(WrongState, match=f"^{re.escape(message)}$"):
        sleepers.fault(then, "sleeper-1")


def test_an_unknown_name_is_answered_with_the_existing_ones(sleepers: Cluster) -> None:
    with pytest.raises(NoSuchMember, match="there is no 'agent-9' in this cluster; members: sleeper-1, sleeper-2"):
        sleepers.fault("kill", "agent-9")


def test_if_many_start_a_member_at_once_it_is_started_once(sleepers: Cluster, home: Path) -> None:
    refused: list[str] = []
    clusters = [Cluster.at(home) for _ in range(4)]

    def start(cluster: Cluster) -> None:
        try:
            cluster.start("sleeper-1")
        except WrongState as error:
            refused.append(str(error))

    sleepers.fault("kill", "sleeper-1")
    threads = [threading.Thread(target=start, args=(cluster,)) for cluster in clusters]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert refused == ["can't start sleeper-1: it is running"] * 3
    until(lambda: len(marked(MARK, str(home))) == 2)
    for cluster in clusters:
        cluster.down()


def test_a_member_that_ends_by_itself_is_dead(sleepers: Cluster) -> None:
    os.kill(sleepers.member("sleeper-2").pid, signal.SIGTERM)
    until(lambda: states(sleepers) == {"sleeper-1": "running", "sleeper-2": "dead"})


def test_a_member_that_does_not_stop_in_time_is_reported(home: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(module, "STOP_MARGIN", 0.2)
    deaf = stage_of(shell("deaf-1", f"trap '' TERM; touch {home}/deaf; while :; do sleep 0.1; done"))
    cluster = Cluster.up(home, deaf, env={"DTS_DRAIN": "0", "DTS_GRACE": "0"})
    until((home / "deaf").exists)
    with pytest.raises(StopTimeout, match=r"deaf-1 \(pid \d+\) is still running 0\.2 s after SIGTERM"):
        cluster.fault("stop", "deaf-1")
    cluster.fault("kill", "deaf-1")
    assert states(cluster) == {"deaf-1": "dead"}


def test_a_second_cluster_in_a_home_is_refused_and_the_first_one_continues(sleepers: Cluster, home: Path) -> None:
    before = sleepers.members()
    with pytest.raises(AlreadyUp):
        Cluster.up(home, SLEEPERS)
    with pytest.raises(AlreadyUp), Cluster.owned(home, SLEEPERS):
        pytest.fail("it should be refused")
    assert sleepers.members() == before
    assert set(states(sleepers).values()) == {"running"}


def test_clusters_in_different_homes_are_independent(sleepers: Cluster, embedded: str) -> None:
    with (
        Cluster.temporary(SERVER_AND_SLEEPER, embedded) as one,
        Cluster.temporary(SERVER_AND_SLEEPER, embedded) as other,
    ):
        assert one.redis_url != other.redis_url
        one.fault("kill", "sleeper-1")
        one.down()
        assert states(other) == {"redis": "running", "sleeper-1": "running"}
    assert set(states(sleepers).values()) == {"running"}


def test_a_home_can_have_special_characters(tmp_path: Path, embedded: str) -> None:
    home = tmp_path / 'it\'s a "home" = ü'
    with Cluster.owned(home, SERVERS_ONLY, embedded) as cluster, connect(cluster.redis_url) as redis:
        assert redis.ping()
    assert nothing_left_of(home)


def test_the_file_with_addresses_exists_while_the_cluster_runs(home: Path, embedded: str) -> None:
    with Cluster.owned(home, SERVERS_ONLY, embedded) as cluster:
        assert (home / "cluster.run" / "env").read_text().startswith(f"export DTS_REDIS_URL='{cluster.redis_url}'\n")


def test_progress_is_reported(home: Path, embedded: str) -> None:
    told: list[str] = []
    with Cluster.owned(home, SERVER_AND_SLEEPER, embedded, sizes=RoleCounts(), progress=told.append):
        assert told == ["redis", "sleeper-1"]
