"""Small stages for tests, and a check that a cluster has left nothing behind."""

import os
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import psutil

from dts_tools.lab.cluster.cluster import Cluster
from dts_tools.lab.home import MARK, Home
from dts_tools.lab.processes import command_line_of, environment_of, marked
from dts_tools.lab.stages import REDIS, MemberSpec, StageSpec
from dts_tools.lab.until import until

Run = Callable[..., "subprocess.Popen[bytes]"]


def stage_of(*specs: MemberSpec) -> StageSpec:
    """Return a stage with only these members."""
    return StageSpec(9, "a stage of a test", lambda _: specs)


def shell(name: str, text: str, role: str = "sleeper") -> MemberSpec:
    """Return a member that runs a shell script."""
    return MemberSpec(name, role, ("sh", "-c", text))


def python(name: str, text: str, role: str = "agent") -> MemberSpec:
    """Return a member that runs a Python script."""
    return MemberSpec(name, role, (sys.executable, "-c", text))


SLEEPERS = stage_of(shell("sleeper-1", "exec sleep 1000"), shell("sleeper-2", "exec sleep 1000"))
SERVER_AND_SLEEPER = stage_of(REDIS, shell("sleeper-1", "exec sleep 1000"))


def asleep(pid: int) -> bool:
    """Return whether a process has become `sleep`. During an exec on the way, it can't be found by its mark."""
    return command_line_of(pid)[:1] == ["sleep"] and bool(environment_of(pid))


def settled(cluster: Cluster) -> Cluster:
    """Wait until the members that end with `exec sleep` have got there."""
    until(lambda: all(asleep(member.pid) for member in cluster.members() if member.role == "sleeper"))
    return cluster


def states(cluster: Cluster) -> dict[str, str]:
    """Return the states of all members by name."""
    return {member.name: member.state for member in cluster.members()}


def only_data_left_of(home: Path) -> bool:
    """Return whether a stopped cluster has kept its data, and nothing else. The data is then deleted."""
    assert [path.name for path in home.iterdir()] == ["cluster.data"]
    Home(home).remove(keep_data=False)
    return nothing_left_of(home)


def nothing_left_of(home: Path) -> bool:
    """Return whether no process, file or guard of a cluster in `home` is left. Prints what is."""
    assert not home.exists(), [folder for folder, _, _ in os.walk(home)]
    processes = marked(MARK, str(Home(home).path))
    assert not processes, processes
    naming = [one.info for one in psutil.process_iter(["pid", "cmdline"]) if str(home) in (one.info["cmdline"] or [])]
    assert not naming, naming
    return True
