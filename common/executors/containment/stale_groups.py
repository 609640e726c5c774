"""Finds and removes the control groups that dead boots left. Each boot records its groups for that."""

import contextlib
import os
import select
import time
from collections.abc import Collection, Iterable, Sequence
from pathlib import Path

from common.executors.containment.processes import (
    all_processes,
    control_group,
    is_hidden,
    kill,
    read_process,
    with_descendants,
)

BOOT_CGROUP_PREFIX = "dts."
"""The beginning of the name of a boot's parent group. The boot's id follows."""
AGENT_CGROUP = "agent"
"""The group of the agent and its fence. Processes started by `kubectl exec` and the like can be in it too."""
CGROUP_LIST_FILE = ".groups"
"""The file in a boot's directory that lists its parent groups, one per line."""
KILL_TIMEOUT = 1.0
"""How long to wait for killed processes, in seconds. Usually they end within milliseconds."""
_POLL_INTERVAL = 0.001


def record_groups(directory: Path, bases: Sequence[Path]) -> None:
    """Write the paths of a boot's parent groups, if it has any, to a file in its directory. Raises OSError."""
    if bases:
        (directory / CGROUP_LIST_FILE).write_text("".join(f"{base}\n" for base in bases))


def kill_recorded_groups(directory: Path) -> None:
    """Kill all processes in the groups that a dead boot recorded in its directory, and remove the groups."""
    try:
        bases = [Path(line) for line in (directory / CGROUP_LIST_FILE).read_text().splitlines()]
    except OSError, UnicodeError:
        return
    # Tasks can write to this file too, so ignore groups without this boot's name.
    kill_groups(base for base in bases if base.name == f"{BOOT_CGROUP_PREFIX}{directory.name}")


def kill_groups(bases: Iterable[Path]) -> None:
    """Kill the processes of all attempts below these groups, and remove the groups. Waits about a second for each.

    Processes in the agent's own group are left alone, because they may not belong to a task. `kill_by_environment`
    finds those that do.
    """
    for base in bases:
        # Tasks can write the record of the groups, so a list of pids counts only if the kernel confirms it.
        if members := [pid for pid in attempt_pids(base) if f"/{base.name}/" in control_group(pid)]:
            # Descendants that have left the groups can be found only while their parents live.
            kill(with_descendants(members, all_processes()), KILL_TIMEOUT)
        with contextlib.suppress(OSError):
            for group in base.iterdir():
                if group.is_dir() and group.name != AGENT_CGROUP:
                    with contextlib.suppress(OSError):
                        (group / "cgroup.kill").write_text("1")
        remove_groups(base, KILL_TIMEOUT)


def remove_groups(base: Path, timeout: float = 0.0) -> bool:
    """Remove an empty group and its subgroups. Tries it for `timeout` seconds, and returns whether it is gone."""
    deadline = time.monotonic() + timeout
    while not _try_to_remove(base):
        if time.monotonic() >= deadline:
            return False
        select.select([], [], [], _POLL_INTERVAL)
    return True


def _try_to_remove(group: Path) -> bool:
    try:
        for entry in os.scandir(group):
            if entry.is_dir(follow_symlinks=False):
                _try_to_remove(Path(entry))
        group.rmdir()
    except FileNotFoundError:
        pass
    except OSError:
        return False
    return True


def former_base(place: Path, own: Collection[int]) -> Path | None:
    """Return the parent group of this agent's earlier boot if `place`, in which this boot was started, belongs to one.

    `own` are the pids of this boot's agent and fence.
    """
    if place.name != AGENT_CGROUP or not place.parent.name.startswith(BOOT_CGROUP_PREFIX):
        return None
    # If it has another agent, that one is alive, and we were started from its group.
    return None if any(_is_agent(pid) for pid in pids_in(place) - set(own)) else place.parent


def pids_in(group: Path) -> set[int]:
    """Return the processes in a group, without those in subgroups. Raises OSError."""
    return set(map(int, (group / "cgroup.procs").read_text().split()))


def attempt_pids(base: Path) -> set[int]:
    """Return the processes in the groups of a boot's attempts."""
    pids: set[int] = set()
    with contextlib.suppress(OSError):
        for group in base.iterdir():
            if group.name != AGENT_CGROUP and group.is_dir():
                with contextlib.suppress(OSError, ValueError):
                    pids |= pids_in(group)
    return pids


def _is_agent(pid: int) -> bool:
    """Return whether a process is an agent or a fence, or may be one because /proc hides it."""
    try:
        return Path(f"/proc/{pid}/comm").read_text().strip() in ("dts-agent", "dts-fence")
    except ProcessLookupError:
        return False
    except OSError:
        return read_process(pid) is None and is_hidden(pid)
