"""Stopping a cluster in any state leaves nothing behind."""

import os
import shutil
import signal
import sys
from pathlib import Path

import pytest

from common.redis_client.connect import connect
from dts_tools.lab.cluster import teardown
from dts_tools.lab.cluster.cluster import Cluster
from dts_tools.lab.errors import NotUp
from dts_tools.lab.home import MARK, Home
from dts_tools.lab.processes import KILL, end, marked
from dts_tools.lab.stages import SERVERS_ONLY, MemberSpec
from dts_tools.lab.until import until
from tests.tools.lab.members import SERVER_AND_SLEEPER, asleep, nothing_left_of, settled, shell, stage_of, states

pytestmark = pytest.mark.long

FENCED = """
import os, sys, time
from pathlib import Path
from stage1_mvp.agent.safety import fence

fence.set_process_name(fence.FENCE_PROCESS_NAME)
parent = os.getpid()
if os.fork():
    time.sleep(1000)
fence.set_process_name(fence.AGENT_PROCESS_NAME)
Path(sys.argv[1], "there").touch()
while os.getppid() == parent or sys.argv[2:]:
    time.sleep(0.01)
time.sleep(0.5)
"""
"""A fence, and an agent that ends half a second after its fence has died, or never."""


def test_members_stop_in_reverse_order(home: Path, tmp_path: Path) -> None:
    text = f"trap 'echo {{}} >> {tmp_path}/order; exit' TERM; touch {tmp_path}/{{}}; while :; do sleep 0.01; done"
    names = ("first", "second", "third")
    cluster = Cluster.up(home, stage_of(*(shell(name, text.format(name, name), role=name) for name in names)))
    until(lambda: all((tmp_path / name).exists() for name in names))
    assert cluster.down().members == ["third", "second", "first"]
    assert (tmp_path / "order").read_text() == "third\nsecond\nfirst\n"


def test_down_ends_frozen_members_and_ignores_killed_ones(sleepers: Cluster, home: Path) -> None:
    os.kill(sleepers.member("sleeper-1").pid, signal.SIGKILL)
    sleepers.fault("freeze", "sleeper-2")
    until(lambda: states(sleepers) == {"sleeper-1": "dead", "sleeper-2": "frozen"})
    assert Cluster.at(home).down().members == ["sleeper-2"]
    assert nothing_left_of(home)


def test_down_ends_the_children_of_a_killed_member(home: Path) -> None:
    leaves = shell("agent-1", "setsid sleep 1000 & setsid sh -c 'cd /; sleep 1000' & wait")
    cluster = Cluster.up(home, stage_of(leaves))
    until(lambda: sorted(asleep(process.pid) for process in marked(MARK, str(home))) == [False, False, True, True])
    cluster.fault("kill", "agent-1")
    taken = cluster.down()
    assert (taken.members, taken.strays) == ([], 3)
    assert nothing_left_of(home)


def test_down_works_with_a_damaged_state(sleepers: Cluster, home: Path) -> None:
    (home / "cluster.run" / "state.json").write_text('{"half":')
    assert sleepers.down().strays == 2
    assert nothing_left_of(home)


def test_down_finds_processes_after_the_home_was_deleted(home: Path, profile: str) -> None:
    cluster = settled(Cluster.up(home, SERVER_AND_SLEEPER, profile))
    shutil.rmtree(home)
    assert cluster.down().strays == 2
    assert nothing_left_of(home)


def test_down_without_a_cluster_does_nothing(home: Path) -> None:
    taken = Cluster(Home(home)).down()
    assert (taken.members, taken.strays) == ([], 0)
    with pytest.raises(NotUp):
        Cluster.at(home)


def test_a_process_with_a_reused_pid_survives_down(sleepers: Cluster, home: Path) -> None:
    innocent = os.getpid()
    with Home(home).change() as state:
        state.members[0].pid, state.members[0].started = innocent, 1
    assert states(sleepers)["sleeper-1"] == "dead"
    taken = sleepers.down()
    assert (taken.members, taken.strays) == (["sleeper-2"], 1)


def test_kept_data_is_used_by_the_next_cluster(home: Path, embedded: str) -> None:
    first = Cluster.up(home, SERVERS_ONLY, embedded)
    with connect(first.redis_url) as redis:
        redis.set("kept", "yes")
    first.down(keep_data=True)
    assert first.down().members == [], "a second down finds nothing up, and leaves the data"
    second = Cluster.up(home, SERVERS_ONLY, embedded)
    with connect(second.redis_url) as redis:
        assert redis.get("kept") == "yes"
    second.down()
    assert nothing_left_of(home)


@pytest.fixture
def _fences_have_to_be_killed(monkeypatch: pytest.MonkeyPatch) -> None:
    usual = end
    monkeypatch.setattr(teardown, "end", lambda processes, steps=KILL: usual(processes, steps))


@pytest.mark.usefixtures("_fences_have_to_be_killed")
@pytest.mark.parametrize(("more", "left"), [((), 0), (("goes on",), 1)])
@pytest.mark.timed
def test_an_agent_whose_fence_was_killed_can_end_by_itself(
    home: Path, tmp_path: Path, more: tuple[str, ...], left: int
) -> None:
    command = (sys.executable, "-c", FENCED, str(tmp_path), *more)
    cluster = Cluster.up(home, stage_of(MemberSpec("agent-1", "sleeper", command)))
    until((tmp_path / "there").exists)
    assert cluster.down() == teardown.TeardownResult(["agent-1"], left)
    assert nothing_left_of(home)
