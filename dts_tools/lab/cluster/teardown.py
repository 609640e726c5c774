"""Stops a cluster in any state, and removes its processes and files. It imports little, to keep the guard small."""

import contextlib
import os
import signal
from dataclasses import dataclass
from itertools import groupby
from pathlib import Path

from common.executors.containment.stale_groups import kill_recorded_groups
from dts_tools.lab.errors import NotUp, StopTimeout, UnusableHome
from dts_tools.lab.home import MARK, ClusterMember, Home
from dts_tools.lab.processes import FAST_SHUTDOWN, GO_ON, KILL, STOP_NOW, Process, end, marked

ROUNDS = 20
SAVING = ("kafka", "zookeeper", "s3")
"""Servers that take up to seconds to save their data when they stop. They are killed if it is deleted anyway."""


@dataclass(frozen=True, slots=True)
class TeardownResult:
    """What was stopped."""

    members: list[str]
    strays: int
    """How many other processes were killed that the cluster had started."""


def tear_down(home: Home, *, keep_data: bool = False, owner: int | None = None) -> TeardownResult:
    """Stop all members in reverse order, kill all processes that remain, and delete the files.

    It also cleans up after a crash. If nothing was running, data from an earlier `keep_data` stays. With `owner`, a
    pid, it does nothing if another cluster has taken over the home from that process. Raises StopTimeout if a process
    survives SIGKILL for some seconds.
    """
    up = home.run.is_dir()
    with contextlib.suppress(NotUp), home.locked() if up else contextlib.nullcontext():
        if up and owner and not ((now := home.owner()) and now.pid == owner):
            return TeardownResult([], 0)
        taken = end_processes(home, keep_data=keep_data or not up)
        home.remove(keep_data=keep_data or not up)
        return taken
    return TeardownResult([], 0)


def discard(temporary: Path) -> None:
    """Stop whatever runs in a temporary home, then delete it with all its files."""
    from common.executors.directory import remove_dangling_links, remove_directory

    with contextlib.suppress(FileNotFoundError):
        # After it was deleted, another user may have created one with its name.
        if temporary.lstat().st_uid == os.geteuid():
            # The processes first, or they would create files again.
            tear_down(Home(temporary))
            _kill_tasks(temporary)
            remove_directory(temporary)
            remove_dangling_links()


def _kill_tasks(home: Path) -> None:
    """Kill the tasks of a stage that ran in one process. They lack the home's mark, but have that of their boot."""
    for boot in home.glob("*/work/*/*"):
        # Twice, because a process has no environment for a moment during exec.
        for _ in range(2):
            end(marked("DTS_BOOT", boot.name), KILL)


def end_processes(home: Home, *, keep_data: bool) -> TeardownResult:
    """End all processes of the cluster and of its tasks. Servers get time to save their data if it is to be kept."""
    members = _end_members(home, keep_data=keep_data)
    strays = _kill_orphans(home)
    for boot in home.data.glob("*/work/*/*"):
        kill_recorded_groups(boot)
    return TeardownResult(members, strays)


def _end_members(home: Home, *, keep_data: bool) -> list[str]:
    """Stop the live members, those of one role together. Returns their names in the order of stopping."""
    alive = [member for member in reversed(_members(home)) if member.pid and member.process.alive()]
    bodies = {member.name: member.body for member in alive}
    for body in [*bodies.values(), *(backend for member in alive for backend in member.backends)]:
        # A fence can't stop a frozen process.
        body.send(signal.SIGCONT)
    for role, equals in groupby(alive, key=lambda member: member.role):
        peers = list(equals)
        gently = FAST_SHUTDOWN if role == "postgres" else STOP_NOW
        end([member.process for member in peers], KILL if role in SAVING and not keep_data else gently)
        # If a fence had to be killed, its agent ends the tasks and then itself.
        end([bodies[member.name] for member in peers], GO_ON)
    for member in _members(home):
        if member.role == "s3":
            _remove_sockets(member)
    return [member.name for member in alive]


def _remove_sockets(seaweed: ClusterMember) -> None:
    """Remove the sockets that SeaweedFS leaves for its ports. No option moves them into its directory."""
    for port in seaweed.ports:
        for path in Path("/tmp").glob(f"seaweedfs-*-grpc-{port}.sock"):  # noqa: S108
            with contextlib.suppress(OSError):
                path.unlink()


def _members(home: Home) -> list[ClusterMember]:
    try:
        return home.read().members
    except NotUp, UnusableHome:
        return []


def _kill_orphans(home: Home) -> int:
    """Kill all processes with the home's mark. Repeat this, because they may start others meanwhile."""
    seen: set[Process] = set()
    empty = 0
    for _ in range(ROUNDS):
        strays = marked(MARK, str(home.path))
        seen.update(strays)
        end(strays, KILL)
        # Check twice: during exec, a process has no environment for a moment.
        empty = 0 if strays else empty + 1
        if empty == 2:
            return len(seen)
    pids = ", ".join(str(process.pid) for process in marked(MARK, str(home.path)))
    raise StopTimeout(f"still running after SIGKILL: {pids}")
