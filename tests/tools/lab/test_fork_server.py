"""Members that are forked from the nursery behave as if they had been started separately."""

import os
import shlex
import sys
from collections.abc import Iterator
from importlib.util import find_spec
from pathlib import Path

import psutil
import pytest

from dts_tools.lab.cluster import fork_server, launch
from dts_tools.lab.cluster.cluster import Cluster
from dts_tools.lab.cluster.teardown import TeardownResult
from dts_tools.lab.errors import StartFailed
from dts_tools.lab.home import MARK, ClusterMember, Home, LocalClusterState
from dts_tools.lab.processes import command_line_of, marked
from dts_tools.lab.stages import USUAL, MemberSpec, StageSpec, stage
from dts_tools.lab.until import until
from tests.tools.lab.members import nothing_left_of

pytestmark = pytest.mark.long

PROGRAM = """
import os, signal, sys, time

def main(words, prog_name):
    usual = signal.getsignal(signal.SIGCHLD) is signal.SIG_DFL
    print(*words, prog_name, os.environ.get("DTS_COLOUR"), os.getsid(0) == os.getpid(), usual, flush=True)
    time.sleep(1000)

if __name__ == "__main__":
    main(sys.argv[1:], "by itself")
"""

WORKS = """
import time

def main(words, prog_name):
    while time.process_time() < 0.2:
        pass
    time.sleep(1000)
"""

ENDS_SOON = """
import os, time

def main(words, prog_name):
    while not os.path.exists(os.path.dirname(__file__) + "/end"):
        time.sleep(0.01)
    raise SystemExit("a " + "reason")
"""


@pytest.fixture
def package(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Creates a package whose roles can be started."""
    folder = tmp_path / "code" / "a_stage"
    folder.mkdir(parents=True)
    (folder / "__init__.py").touch()
    (folder / "__main__.py").write_text(PROGRAM)
    monkeypatch.setenv("PYTHONPATH", os.pathsep.join([str(folder.parent), os.environ.get("PYTHONPATH", "")]))
    return folder


def roles_of(package: Path, *names: str) -> StageSpec:
    members = [MemberSpec(name, "sleeper", (sys.executable, "-m", package.name, "be", name)) for name in names]
    return StageSpec(9, "a stage of a test", lambda _: members, secrets=("DTS_SECRET",))


@pytest.fixture
def pair(home: Path, package: Path) -> Iterator[Cluster]:
    cluster = Cluster.up(home, roles_of(package, "one", "two"), env={"DTS_COLOUR": "green"})
    yield cluster
    cluster.down()
    assert nothing_left_of(home)


def command_line(member: ClusterMember) -> list[str]:
    text = Path(f"/proc/{member.pid}/cmdline").read_text()
    return text.rstrip("\0").split("\0")


def fork_servers() -> list[psutil.Process]:
    children = psutil.Process().children()
    return [child for child in children if "dts_tools.lab.cluster.fork_server" in command_line_of(child.pid)]


def test_a_forked_role_has_its_own_command_line_arguments_environment_session_and_log(pair: Cluster) -> None:
    for member in pair.members():
        until(lambda member=member: command_line(member) == [shlex.join(member.argv)])  # type: ignore[misc]
        expected_line = f"be {member.name} python -m a_stage green True True\n"
        until(lambda expected_line=expected_line, member=member: pair.log(member.name).read_text() == expected_line)  # type: ignore[misc]


def test_a_restarted_role_loads_its_modules_itself(pair: Cluster) -> None:
    pair.fault("kill", "two")
    assert pair.member("two").state == "dead"
    pair.start("two")
    until(lambda: "by itself" in pair.log("two").read_text())
    assert command_line(pair.member("two")) == list(pair.member("two").argv)


def test_the_nursery_ends_after_the_start_and_its_members_keep_the_mark(pair: Cluster, home: Path) -> None:
    assert not fork_servers()
    found = {process.pid for process in marked(MARK, str(Home(home).path))}
    assert found == {member.pid for member in pair.members()}


@pytest.fixture
def damaged(home: Path, package: Path) -> Iterator[Cluster]:
    with Cluster.owned(home, roles_of(package, "one", "two"), env={"DTS_COLOUR": "green"}) as cluster:
        yield cluster
    assert nothing_left_of(home)


def test_if_members_will_be_killed_the_nursery_stays_and_forks_them_again(damaged: Cluster) -> None:
    first, line = damaged.member("two"), "be two python -m a_stage green True True\n"
    until(lambda: damaged.log("two").is_file() and damaged.log("two").read_text() == line)
    damaged.fault("kill", "two")
    damaged.start("two")
    second = damaged.member("two")
    assert second.pid != first.pid
    until(lambda: damaged.log("two").read_text() == 2 * line)
    assert command_line(second) == [shlex.join(second.argv)]


def test_the_processor_time_of_an_ended_member_still_counts_for_its_owner(home: Path, package: Path) -> None:
    (package / "__main__.py").write_text(WORKS)
    with Cluster.owned(home, roles_of(package, "one", "two")) as cluster:
        member = psutil.Process(cluster.member("one").pid)
        until(lambda: sum(member.cpu_times()[:2]) >= 0.1)
        (parent,) = fork_servers()
        before = sum(parent.cpu_times()[2:4])
        cluster.fault("kill", "one")
        # Otherwise `dts bench` takes its own agents for other programs, and calls a quiet machine busy.
        until(lambda: sum(parent.cpu_times()[2:4]) >= before + 0.05)


def test_a_killed_nursery_is_replaced_by_normal_starts(damaged: Cluster) -> None:
    (server_process,) = fork_servers()
    server_process.kill()
    damaged.fault("kill", "two")
    damaged.start("two")
    until(lambda: "by itself" in damaged.log("two").read_text())


def test_the_nursery_survives_the_cluster_and_does_not_count_as_a_leftover(damaged: Cluster) -> None:
    before = fork_servers()
    assert damaged.down() == TeardownResult(["two", "one"], 0)
    assert len(before) == 1
    assert fork_servers() == before


def test_clusters_share_the_nursery_and_see_only_their_own_settings(
    damaged: Cluster, package: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    with Cluster.owned(tmp_path / "second", roles_of(package, "three"), env={"DTS_SHAPE": "round"}) as second:
        until(lambda: second.log("three").read_text() == "be three python -m a_stage None True True\n")
        first, third = (psutil.Process(cluster.members()[0].pid) for cluster in (damaged, second))
        assert [first.parent(), third.parent()] == fork_servers() * 2
        assert third.cwd() == str(tmp_path) != first.cwd()
        assert third.environ()["DTS_SHAPE"] == "round"
        assert "DTS_COLOUR" not in third.environ()
    assert [member.state for member in damaged.members()] == ["running", "running"]


def test_its_visible_environment_has_no_secrets(pair: Cluster) -> None:
    for member in pair.members():
        shown = Path(f"/proc/{member.pid}/environ").read_text()
        assert "DTS_COLOUR=green" in shown
        assert "DTS_SECRET" not in shown


def test_roles_that_can_not_be_loaded_are_reported_and_nothing_is_left(home: Path, package: Path) -> None:
    (package / "__main__.py").write_text("import nothing_of_this_name\n")
    with pytest.raises(StartFailed, match="the roles can't be loaded") as caught:
        Cluster.up(home, roles_of(package, "one", "two"))
    assert "No module named 'nothing_of_this_name'" in caught.value.log
    assert nothing_left_of(home)


def test_loading_has_a_time_limit(home: Path, package: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(fork_server, "WITHIN", 0.5)
    (package / "__main__.py").write_text("import threading\nthreading.Event().wait()\n")
    with pytest.raises(StartFailed, match="the roles can't be loaded"):
        Cluster.up(home, roles_of(package, "one", "two"))
    assert nothing_left_of(home)


def test_a_role_that_ends_soon_is_dead_and_its_log_has_the_reason(home: Path, package: Path) -> None:
    (package / "__main__.py").write_text(ENDS_SOON)
    cluster = Cluster.up(home, roles_of(package, "one", "two"))
    try:
        (package / "end").touch()
        until(lambda: [member.state for member in cluster.members()] == ["dead", "dead"])
        assert cluster.log("one").read_text() == "a reason\n"
    finally:
        cluster.down()


def test_a_single_role_is_started_without_a_nursery(home: Path, package: Path) -> None:
    cluster = Cluster.up(home, roles_of(package, "one"))
    try:
        until(lambda: "by itself" in cluster.log("one").read_text())
    finally:
        cluster.down()


@pytest.mark.parametrize("real", [False, True])
def test_modules_that_roles_import_later_are_loaded_too(real: bool) -> None:
    specs = [spec for spec in stage("5").members(USUAL) if real or not spec.real]
    members = [ClusterMember(spec.name, spec.role, list(spec.argv)) for spec in specs]
    modules = launch.preloaded(LocalClusterState(5, "", "", "", {}, members))
    if real:
        assert modules == ["stage5_ops.__main__", "common.registries.zookeeper.registry", "common.queues.kafka.bus"]
    else:
        assert modules == ["stage5_ops.__main__", "common.registries.redis_lease", "common.queues.redis.bus"]
    for name in modules:
        assert find_spec(name)
