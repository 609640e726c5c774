"""Detects the control groups of this machine, and what an agent may do with them. Read-only."""

import os
import re
from collections.abc import Collection, Iterator
from dataclasses import dataclass
from pathlib import Path

LIMIT_CONTROLLERS = ("memory", "pids")
"""The controllers that limit a task's memory and number of processes."""
OOM_GROUP_WARNING = (
    "one task that runs out of memory kills the agent and all its tasks, because memory.oom.group is set; "
    "in Kubernetes, set singleProcessOOMKill: true for the kubelets of the agents' nodes; with systemd, "
    "OOMPolicy=continue"
)
SHARED_GROUP_ADVICE = (
    "the kernel allows no limits below a control group that has other processes, like a shell. Start dts alone in a "
    "group: as a systemd service with Delegate=yes, or as root with `systemd-run --scope -p Delegate=yes COMMAND`"
)
_FIRST_KERNEL_WITH_KILL = (5, 14)
"""The first kernel version with cgroup.kill."""


@dataclass(frozen=True, slots=True)
class Hierarchy:
    """A mounted hierarchy, and a process' group in it. Without `controllers` it is version 2."""

    directory: Path
    controllers: frozenset[str]

    @property
    def writable(self) -> bool:
        """Return whether groups can be created in it."""
        return os.access(self.directory, os.W_OK | os.X_OK)

    def supports_kill(self, kernel: str | None = None) -> bool:
        """Return whether groups in it have cgroup.kill, which the root group lacks.

        `kernel` is the kernel's release.
        """
        if self.controllers:
            return False
        number = re.match(r"(\d+)\.(\d+)", kernel or os.uname().release)
        known = number is not None and (int(number[1]), int(number[2])) >= _FIRST_KERNEL_WITH_KILL
        return known or (self.directory / "cgroup.kill").exists()

    def limits(self) -> set[str]:
        """Return which of LIMIT_CONTROLLERS it has. Subgroups can use them unless there are `blocking_pids`."""
        if self.controllers:
            return set(LIMIT_CONTROLLERS) & self.controllers
        try:
            return set(LIMIT_CONTROLLERS) & set((self.directory / "cgroup.controllers").read_text().split())
        except OSError:
            return set()

    def blocking_pids(self, own_pids: Collection[int]) -> set[int]:
        """Return the processes that keep subgroups from having limits, even after `own_pids` have left the group.

        In version 2, only the machine's root group can have both processes and subgroups with limits. That group has
        no cgroup.type, unlike the top group of a container.
        """
        if not (self.limits() and (self.directory / "cgroup.type").exists()):
            return set()
        try:
            return set(map(int, (self.directory / "cgroup.procs").read_text().split())) - set(own_pids)
        except OSError:
            return set()


def hierarchies(proc: Path = Path("/proc")) -> Iterator[Hierarchy]:
    """Yield all mounted hierarchies, each with the group of this process.

    Raises OSError, ValueError or IndexError if the files in /proc have an unexpected format.
    """
    own: dict[frozenset[str], str] = {}
    for line in (proc / "self" / "cgroup").read_text().splitlines():
        _, controllers, path = line.split(":", 2)
        own[frozenset(filter(None, controllers.split(",")))] = path
    for line in (proc / "self" / "mountinfo").read_text().splitlines():
        mount, _, source = line.partition(" - ")
        root, point = mount.split(" ")[3:5]
        kind, _, options = source.split(" ", 2)
        of_mount = frozenset(options.split(","))
        for names, path in own.items():
            if kind == ("cgroup" if names else "cgroup2") and names <= of_mount:
                yield Hierarchy(_inside(point, root, path), names)


def is_killed_together(proc: Path = Path("/proc")) -> bool:
    """Return whether the kernel kills all processes in the group of this one when it kills one for lack of memory."""
    try:
        return any(
            (hierarchy.directory / "memory.oom.group").read_text().strip() == "1"
            for hierarchy in hierarchies(proc)
            if not hierarchy.controllers
        )
    except OSError, ValueError, IndexError:
        return False


def _inside(point: str, root: str, path: str) -> Path:
    """Return the directory of a group in a mount that shows only the part of the hierarchy below `root`."""
    point = re.sub(r"\\([0-7]{3})", lambda match: chr(int(match[1], 8)), point)
    inside = path.removeprefix(root) if root != "/" else path
    return Path(point, inside.lstrip("/"))
