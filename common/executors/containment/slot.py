"""A control group for one attempt at a time. Its files stay open while it is reused."""

import contextlib
import os
import select
import time
from collections.abc import Sequence
from pathlib import Path

from common.executors.containment.limits import LimitController
from common.executors.containment.stale_groups import remove_groups

_POLL_INTERVAL = 0.001
_READ_SIZE = 65536


class CgroupSlot:
    """A group of version 2, and those of version 1 that enforce its limits. Creates them at once; raises OSError."""

    def __init__(self, directory: Path, limits: Sequence[LimitController] = ()) -> None:
        """Create a cgroup (v2) with these limits, and open its control files.

        If the machine enforces a limit only with cgroups v1, the slot has an additional v1 cgroup for that limit.
        """
        self._open_fds: list[int] = []
        self.killed = False
        """True if the cgroup may have been killed. It can't be reused: Linux 6.14+ would kill new processes in it."""
        self.directory = directory
        directory.mkdir()
        self._limits = [(limit, _cgroup_for(limit, directory)) for limit in limits]
        self.controllers = tuple(limit.controller for limit in limits)
        """The controllers of its limits. Slots with the same controllers can be reused with other values."""
        v1_groups = [group for _, group in self._limits if group != directory]
        self._groups = [directory, *v1_groups]
        try:
            self.directory_fd = self._open_file(directory, os.O_RDONLY | os.O_DIRECTORY)
            self._procs_fd = self._open_file(directory / "cgroup.procs", os.O_RDWR)
            self.events_fd = self._open_file(directory / "cgroup.events", os.O_RDONLY)
            self._kill_fd = self._open_file(directory / "cgroup.kill", os.O_WRONLY)
            for group in v1_groups:
                group.mkdir()
            v1_procs_fds = [self._open_file(group / "cgroup.procs", os.O_WRONLY) for group in v1_groups]
            # A process joins the v2 cgroup last. So every process in the v2 cgroup also has the v1 limits.
            self._all_procs_fds = [*v1_procs_fds, self._procs_fd]
            for limit, group in self._limits:
                limit.apply(group)
        except OSError:
            self.close()
            raise

    @property
    def limits(self) -> list[LimitController]:
        """The limits for its processes."""
        return [limit for limit, _ in self._limits]

    def set_limits(self, limits: Sequence[LimitController]) -> None:
        """Change the values of the limits. The slot must be empty. Raises OSError."""
        for index, (new_limit, current) in enumerate(zip(limits, self._limits, strict=True)):
            old_limit, cgroup = current
            if new_limit != old_limit:
                new_limit.apply(cgroup)
                self._limits[index] = (new_limit, cgroup)

    def read_limit_hits(self) -> list[tuple[int, int]]:
        """Return for each limit how often processes were refused or killed: in all, and because of that limit."""
        return [limit.read_hits(group) for limit, group in self._limits]

    def check_limits_exceeded(self) -> list[bool]:
        """Return for each limit whether it is exceeded."""
        return [limit.is_exceeded(group) for limit, group in self._limits]

    def add_process(self, pid: int) -> None:
        """Move a process with all its threads into the slot. Does nothing if it has ended. Raises OSError."""
        with contextlib.suppress(ProcessLookupError):
            for procs_fd in self._all_procs_fds:
                os.write(procs_fd, b"%d" % pid)

    @property
    def is_single_cgroup(self) -> bool:
        """Whether one cgroup enforces all limits, so that a process started in it need not join any other."""
        return len(self._all_procs_fds) == 1

    def is_populated(self) -> bool:
        """Return whether it has live processes. Zombies don't count."""
        return b"populated 1" in os.pread(self.events_fd, 256, 0)

    def has_only(self, pid: int, others: int) -> bool:
        """Return whether it has only this process and so many others, and no subgroups. Each of those is a link."""
        pids = os.pread(self._procs_fd, 64, 0).split()
        return len(pids) == 1 + others and b"%d" % pid in pids and os.fstat(self.directory_fd).st_nlink <= 2

    def pids(self) -> set[int]:
        """Return its live processes, without those in subgroups."""
        return read_pids(self._procs_fd)

    def kill(self, timeout: float) -> bool:
        """Kill all its processes atomically, and wait up to `timeout` seconds. Returns whether none is left."""
        self.killed = True
        os.write(self._kill_fd, b"1")
        deadline = time.monotonic() + timeout
        while self.is_populated():
            if time.monotonic() > deadline:
                return False
            # Poll instead of waiting for a change of the file, which the kernel reports at most a hundred times a
            # second.
            select.select([], [], [], _POLL_INTERVAL)
        return True

    def close(self) -> None:
        """Close the files. The group stays."""
        while self._open_fds:
            os.close(self._open_fds.pop())

    def remove(self) -> None:
        """Close the files, and remove the group if it is empty."""
        self.close()
        for group in self._groups:
            remove_groups(group)

    def _open_file(self, path: Path, flags: int) -> int:
        """Open a file, and remember its descriptor for `close`."""
        fd = os.open(path, flags | os.O_CLOEXEC)
        self._open_fds.append(fd)
        return fd


def _cgroup_for(limit: LimitController, directory: Path) -> Path:
    """Return the cgroup that enforces a limit: the slot's `directory`, or one of the same name in version 1."""
    return limit.base / directory.name if limit.base else directory


def read_pids(procs_fd: int) -> set[int]:
    """Return the pids in an open cgroup.procs."""
    data = part = os.pread(procs_fd, _READ_SIZE, 0)
    while part:
        # A short read is the last one: only processes that joined meanwhile could follow.
        part = os.pread(procs_fd, _READ_SIZE, len(data)) if len(part) == _READ_SIZE else b""
        data += part
    return set(map(int, data.split()))
