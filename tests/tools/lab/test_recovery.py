"""Only `dts down` deletes the data of `dts up`: crashes, reboots and failed starts don't."""

import json
import os
import signal
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from common.redis_client.connect import connect
from dts_tools.lab.cluster.cluster import Cluster
from dts_tools.lab.cluster.teardown import tear_down
from dts_tools.lab.errors import AlreadyUp, StartFailed
from dts_tools.lab.home import MARK, ClusterMember, Home, LocalClusterState
from dts_tools.lab.processes import KILL, end, find, marked
from dts_tools.lab.stages import REDIS, SERVERS_ONLY
from dts_tools.lab.until import until
from dts_tools.output.exit_codes import ExitCode
from tests.conftest import BinaryOf
from tests.tools.demo.terminal.screen import Screen
from tests.tools.lab.members import SERVER_AND_SLEEPER, Run, asleep, nothing_left_of, settled, shell, stage_of, states
from tests.tools.lab.test_commands import COMMAND, run_dts

pytestmark = pytest.mark.long


@pytest.fixture
def first(home: Path, embedded: str) -> Iterator[Cluster]:
    """A running cluster with a key and a schedule."""
    cluster = settled(Cluster.up(home, SERVER_AND_SLEEPER, embedded))
    with connect(cluster.redis_url) as redis:
        redis.set("kept", "yes")
        redis.zadd("shop:schedules:next", {"nightly": 1})
    yield cluster
    cluster.down()


@contextmanager
def started_again(home: Path, profile: str) -> Iterator[Cluster]:
    """Start the cluster `first` again, and check that it has its data."""
    with Cluster.owned(home, SERVER_AND_SLEEPER, profile) as cluster:
        with connect(cluster.redis_url) as redis:
            assert redis.get("kept") == "yes"
        assert set(states(cluster).values()) == {"running"}
        yield cluster


def crash(home: Path) -> None:
    assert end(marked(MARK, str(home)), KILL) == []


def dts(home: Path, *args: str, **env: str) -> str:
    done = run_dts(home, *args, **env)
    assert done.returncode == ExitCode.OK, done.stderr
    return done.stdout


def test_after_a_crash_the_next_cluster_has_the_data_and_the_addresses(
    home: Path, first: Cluster, embedded: str
) -> None:
    before = first.environment
    crash(home)
    with started_again(home, embedded) as cluster:
        assert cluster.environment == before


@pytest.mark.parametrize(("killed", "survivor"), [("redis", "sleeper-1"), ("sleeper-1", "redis")])
def test_after_a_partial_crash_the_survivors_are_stopped_first(
    home: Path, first: Cluster, embedded: str, killed: str, survivor: str
) -> None:
    old = first.member(survivor).process
    first.fault("kill", killed)
    with started_again(home, embedded) as cluster:
        assert cluster.cleared.members == [survivor]
        assert not old.alive()


def test_survivors_are_not_replaced_by_another_stage(home: Path, first: Cluster, embedded: str) -> None:
    first.fault("kill", "sleeper-1")
    with pytest.raises(AlreadyUp, match=r"`dts fault start sleeper-1` restarts .* `dts down --keep-data` stops it"):
        Cluster.up(home, SERVERS_ONLY, embedded)
    assert states(first)["redis"] == "running"


def test_a_cluster_whose_owner_lives_is_not_taken_over(home: Path, embedded: str) -> None:
    with Cluster.owned(home, SERVER_AND_SLEEPER, embedded):
        crash(home)
        with pytest.raises(AlreadyUp):
            Cluster.up(home, SERVER_AND_SLEEPER, embedded)


def test_the_guard_of_a_killed_owner_leaves_the_next_cluster_alone(home: Path, first: Cluster) -> None:
    assert tear_down(Home(home), owner=os.getppid()).members == []
    assert set(states(first).values()) == {"running"}


@pytest.mark.usefixtures("first")
def test_after_a_reboot_programs_with_the_pids_of_members_are_left_alone(home: Path, embedded: str, run: Run) -> None:
    crash(home)
    innocent = find(run("sleep", "1000").pid)
    assert innocent
    until(lambda: asleep(innocent.pid))
    with Home(home).change() as state:
        for member in state.members:
            member.pid, member.started = innocent.pid, innocent.started
    with started_again(home, embedded):
        assert innocent.alive()


def test_a_member_whose_mark_cannot_be_seen_is_known_by_its_command_line(tmp_path: Path, run: Run) -> None:
    argv = ["sleep", "1000"]
    unmarked = find(run(*argv).pid)
    assert unmarked
    until(lambda: unmarked.lacks(MARK))
    member = ClusterMember("redis", "redis", argv, pid=unmarked.pid, started=unmarked.started, stopped=False)
    home = Home(tmp_path)
    home.claim(LocalClusterState(1, "one", "embedded", str(tmp_path), {}, [member]))
    assert home.read().named("redis").state == "running"


@pytest.mark.parametrize("text", ["", '{"half":', None])
@pytest.mark.usefixtures("first")
def test_a_state_that_a_power_failure_damaged_costs_no_data(home: Path, embedded: str, text: str | None) -> None:
    crash(home)
    state = Home(home).run / "state.json"
    state.unlink()
    if text is not None:
        state.write_text(text)
    with started_again(home, embedded) as cluster:
        assert cluster.cleared.members == []


def test_a_failed_start_keeps_the_data_that_was_there(home: Path, first: Cluster, embedded: str) -> None:
    first.down(keep_data=True)
    failing = stage_of(REDIS, shell("agent-1", "exit 3", role="agent"))
    with pytest.raises(StartFailed):
        Cluster.up(home, failing, embedded)
    with pytest.raises(StartFailed), Cluster.owned(home, failing, embedded):
        pytest.fail("it should not start")
    with started_again(home, embedded) as cluster:
        assert cluster.cleared.members == []


def test_data_that_redis_can_not_read_is_explained_and_kept(home: Path, first: Cluster, embedded: str) -> None:
    first.down(keep_data=True)
    (snapshot,) = Home(home).data.glob("redis/appendonlydir/*.base.rdb")
    whole = snapshot.read_bytes()
    snapshot.write_bytes(b"VALKEY999" + whole[9:] if whole.startswith(b"VALKEY") else b"REDIS0999" + whole[9:])
    done = run_dts(home, "up", "1", "-d")
    assert done.returncode == ExitCode.FAILED
    assert "Use the same --profile as before" in done.stderr
    snapshot.write_bytes(whole)
    with started_again(home, embedded) as cluster:
        assert cluster.cleared.members == []


@pytest.mark.timed
def test_a_stage_that_was_killed_continues_with_its_schedules_and_tasks(home: Path, binary_of: BinaryOf) -> None:
    binary_of("real")
    up = ("up", "1", "-d", "--profile", "real")
    dts(home, *up, DTS_LEASE="2")
    dts(home, "schedule", "add", "nightly", "--cron", "0 3 * * *", "true")
    dts(home, "submit", "--task-id", "slow", "echo started; test $TASK_ATTEMPT = 2 || sleep 600")
    until(lambda: dts(home, "logs", "slow") == "started\n")
    with connect(Cluster.at(home).redis_url) as redis:
        # While its disk is busy, Redis confirms changes up to two seconds before it writes them.
        until(lambda: redis.info("persistence")["aof_buffer_length"] == 0)
    for member in Home(home).members():
        end([member.body, member.process], KILL)
    assert "`dts up 1 -d --profile real` starts it again" in run_dts(home, "ps").stderr
    dts(home, *up)
    assert dts(home, "schedule", "list").startswith("nightly\t")
    until(lambda: json.loads(dts(home, "get", "slow", "--json"))["status"] == "SUCCESS")
    assert run_dts(home, "down").stderr.endswith(f"data in {home}/cluster.data, with 1 task and 1 schedule.\n")
    assert nothing_left_of(home)


@pytest.mark.usefixtures("zookeeper")
def test_tasks_run_after_a_change_of_the_profile(home: Path, binary_of: BinaryOf) -> None:
    binary_of("embedded")
    # The epochs of leaders come from Redis' clock in one profile, and are much smaller in the other.
    for profile in ("real", "embedded", "real"):
        dts(home, "up", "2", "-d", "--agents", "1", "--schedulers", "1", "--profile", profile)
        assert dts(home, "submit", "--wait", "echo hi") == "hi\n"
        dts(home, "down", "--keep-data")


@pytest.mark.usefixtures("embedded")
def test_the_end_of_the_foreground_leaves_only_the_data_with_the_schedules(home: Path) -> None:
    environment, pipe = {**os.environ, "DTS_HOME": str(home)}, subprocess.PIPE
    # tests/tools/demo/terminal/test_ctrl_c.py presses Ctrl-C.
    signals = (signal.SIGTERM, signal.SIGHUP, signal.SIGKILL)
    for sign in signals:
        with subprocess.Popen([*COMMAND, "up", "1"], env=environment, stdout=pipe, stderr=pipe, text=True) as up:
            assert up.stdout
            assert up.stdout.readline().startswith("redis\t")
            dts(home, "schedule", "add", sign.name, "--cron", "0 3 * * *", "true")
            up.send_signal(sign)
            _, said = up.communicate()
        assert sign == signal.SIGKILL or (up.returncode, "Stopped agent-1, redis." in said) == (ExitCode.OK, True)
        until(lambda: not Home(home).run.exists())
        assert [path.name for path in home.iterdir()] == ["cluster.data"]
        assert marked(MARK, str(home)) == []
        dts(home, "down")
    Cluster.up(home, SERVERS_ONLY, "embedded")
    assert {line.split()[0] for line in dts(home, "schedule", "list").splitlines()} == {sign.name for sign in signals}
    dts(home, "down")


def on_terminal(home: Path, *args: str) -> Screen:
    return Screen(args, {**os.environ, "DTS_HOME": str(home)}, size=(40, 400))


def test_on_a_terminal_down_asks_before_it_deletes_schedules(home: Path, first: Cluster) -> None:
    with on_terminal(home, "down") as screen:
        screen.shows("with 0 tasks and 1 schedule.\nDelete it? [y/N]")
        screen.press("\n")
        screen.shows("`dts down --keep-data`")
        assert screen.ends() == ExitCode.FAILED
    assert set(states(first).values()) == {"running"}
    with on_terminal(home, "down") as screen:
        screen.shows("Delete it?")
        screen.press("y\n")
        screen.shows("Deleted the data in")
        assert screen.ends() == ExitCode.OK
    assert nothing_left_of(home)


@pytest.mark.usefixtures("first")
def test_on_a_terminal_down_asks_after_a_crash(home: Path, embedded: str) -> None:
    crash(home)
    with on_terminal(home, "down") as screen:
        screen.shows("Redis does not answer")
        screen.press("n\n")
        assert screen.ends() == ExitCode.FAILED
    with started_again(home, embedded) as cluster:
        assert cluster.cleared.members == []


def test_on_a_terminal_down_does_not_ask_without_schedules(home: Path, embedded: str) -> None:
    Cluster.up(home, SERVERS_ONLY, embedded)
    with on_terminal(home, "down") as screen:
        assert screen.ends() == ExitCode.OK
    assert nothing_left_of(home)


def test_kept_data_is_deleted_only_on_request(home: Path, first: Cluster) -> None:
    first.down(keep_data=True)
    assert "`dts down --delete-data` deletes it" in run_dts(home, "down").stderr
    assert run_dts(home, "down", "--delete-data", "--keep-data").returncode == ExitCode.USAGE
    assert "Deleted the data in" in run_dts(home, "down", "--delete-data").stderr
    assert nothing_left_of(home)


def test_infra_continues_with_its_data_after_a_crash(home: Path, binary_of: BinaryOf) -> None:
    binary_of("real")
    addresses = dts(home, "infra", "up", "-d", "--only", "redis")
    dts(home / "infra", "redis", "SET", "kept", "yes")
    crash(home / "infra")
    try:
        assert dts(home, "infra", "up", "-d", "--only", "redis") == addresses
        assert dts(home / "infra", "redis", "GET", "kept") == "yes\n"
    finally:
        dts(home, "infra", "down")
