"""Reads the limits of the container or service around this process, from control groups of either version."""

import math
import os
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from common.executors.containment.cgroups import Hierarchy, hierarchies
from common.executors.containment.stale_groups import former_base

_UNLIMITED = 2**62
"""Version 1 shows a larger number if there is no limit of memory."""


@dataclass(frozen=True, slots=True)
class MemoryLimit:
    """A limit in bytes, and the files with its counters."""

    size: int
    kills_file: Path
    """Its `oom_kill` counts the killed processes."""
    reached_file: Path | None = None
    """Its `oom` counts how often this limit was reached. In version 2, `oom_kill` includes the limits of tasks."""


class Container:
    """The control groups of this process. What can't be read counts as unlimited."""

    def __init__(self, proc: Path = Path("/proc")) -> None:
        self._hierarchies: list[Hierarchy] = []
        with suppress(OSError, ValueError, IndexError):
            self._hierarchies = list(hierarchies(proc))

    def memory(self) -> MemoryLimit | None:
        """Return the lowest limit of memory at which the kernel kills a process, if there is one."""
        limits = []
        for own, group in self._groups():
            if size := _numbers(group / "memory.max"):
                limits.append(MemoryLimit(size[0], group / "memory.events", group / "memory.events.local"))
            elif (size := _numbers(group / "memory.limit_in_bytes")) and size[0] < _UNLIMITED:
                # Version 1 counts a kill only in the group of the killed process.
                limits.append(MemoryLimit(size[0], own / "memory.oom_control"))
        return min(limits, key=lambda limit: limit.size, default=None)

    def usable_memory(self) -> int | None:
        """Return how many bytes can be used before the kernel kills a process or slows it down; None if unlimited."""
        # This is systemd's MemoryHigh.
        sizes = [size for _, group in self._groups() for size in _numbers(group / "memory.high")]
        if limit := self.memory():
            sizes.append(limit.size)
        return min(sizes, default=None)

    def cores(self) -> float:
        """Return how many cores this process can keep busy."""
        lowest = math.inf
        for _, group in self._groups():
            version_1 = _numbers(group / "cpu.cfs_quota_us") + _numbers(group / "cpu.cfs_period_us")
            match _numbers(group / "cpu.max") or version_1:
                case [quota, period]:
                    lowest = min(lowest, quota / period)
        return min(lowest, len(os.sched_getaffinity(0)))

    def controllers_for_tasks(self, own_pids: set[int]) -> set[str]:
        """Return the controllers with which an agent may be able to limit tasks. It certainly can't use the others.

        The agent needs this for its lease, and creates its groups only when it has the lease.
        """
        usable = [group for group in self._groups_for_tasks(own_pids) if not group.blocking_pids(own_pids)]
        return {controller for group in usable for controller in group.limits()}

    def is_group_shared(self, own_pids: set[int]) -> bool:
        """Return whether other processes in the agent's group keep it from limiting tasks."""
        return any(group.blocking_pids(own_pids) for group in self._groups_for_tasks(own_pids))

    def _groups_for_tasks(self, own_pids: set[int]) -> Iterator[Hierarchy]:
        """Yield the groups below which an agent will create those of its tasks."""
        writable = [hierarchy for hierarchy in self._hierarchies if hierarchy.writable]
        if not any(hierarchy.supports_kill() for hierarchy in writable):
            return
        for hierarchy in writable:
            # After a crash, the agent starts in the group of its earlier boot, and will move out of it.
            former = former_base(hierarchy.directory, own_pids)
            yield Hierarchy(former.parent, hierarchy.controllers) if former else hierarchy

    def _groups(self) -> Iterator[tuple[Path, Path]]:
        """Yield each group of this process together with itself, and with each visible group above it."""
        for hierarchy in self._hierarchies:
            own = hierarchy.directory
            for group in (own, *own.parents):
                if not os.access(group / "cgroup.procs", os.F_OK):
                    break
                yield own, group


def _numbers(file: Path) -> list[int]:
    """Return the numbers in a file, without `max` and -1, which mean no limit."""
    try:
        return [int(word) for word in file.read_text().split() if word.isdecimal()]
    except OSError:
        return []
