"""Tracks processes with control groups: each running attempt has its own group, which is reused afterwards.

The group in which the agent was started has a directory for each boot:

    dts.<boot>/agent      the agent and its fence; in a container also what `kubectl exec` and probes start
    dts.<boot>/s1, s2 …   one attempt at a time in each

If the machine supports it, a program is started directly inside its group (see `launch`).

Otherwise its main process is moved there right after its start, and then the children that it forked before that. They
are found in the group `agent`. Attempts start one after the other, so it is clear which one a child belongs to.

An orphan in `agent` is a process that the fence has adopted, for example one that an executor started by itself. Its
attempt is unknown, so it is killed when no task runs. Until then, no attempt is reported to have certainly ended.
Processes that don't descend from the fence are left alone. `escapes.py` finds those that leave their group.
"""

import contextlib
import errno
import itertools
import logging
import os
import select
import signal
import threading
import time
from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping
from pathlib import Path

from common.executors.containment.cgroups import hierarchies
from common.executors.containment.escapes import EscapeTracker, FenceOrphans
from common.executors.containment.limits import LimitController, LimitEnforcer
from common.executors.containment.process_group import NO_LIMITS, P, PausedProcess, TaskLimits
from common.executors.containment.processes import kill, read_process, send_signal, signal_pgid
from common.executors.containment.slot import CgroupSlot, read_pids
from common.executors.containment.stale_groups import (
    AGENT_CGROUP,
    BOOT_CGROUP_PREFIX,
    KILL_TIMEOUT,
    former_base,
    kill_groups,
    pids_in,
    remove_groups,
)
from common.executors.containment.tags import NO_TAG, tag_process, tag_thread
from common.executors.launch.launcher import CantLaunch, Launcher, find_launcher
from common.executors.launch.program import LaunchedProgram, Program

log = logging.getLogger("dts.executors")

_POLL_INTERVAL = 0.001
_QUICK_READ_BYTES = 64
"""A buffer size that exceeds the pids of an agent, its fence and its warm interpreters."""
_CHILDREN_CACHE_SECONDS = 1.0
"""Seconds for which the agent's own children are remembered. No pid is used again so soon."""
_UNSUPPORTED_ERRNOS = frozenset({errno.ENOSYS, errno.EOPNOTSUPP, errno.EINVAL, errno.EBUSY})
"""Errors of a kernel that starts nothing inside a group."""


class NoControlGroups(Exception):
    """Usable control groups can't be created here. The message says why."""


class ControlGroups:
    """The control groups of one boot. `fence` is the pid of its parent process, which is moved too. Thread-safe.

    For `adopted` and `subreaper` see AutoProcessGroups.
    """

    def __init__(
        self,
        boot_id: str,
        fence: int | None,
        limits: TaskLimits | None = None,
        *,
        adopted: int | None = None,
        subreaper: bool = True,
    ) -> None:
        self._adopted = FenceOrphans(fence, adopted)
        self._subreaper = subreaper
        self._boot_id, self._limits = boot_id, limits or NO_LIMITS
        self._fence = fence
        self._own = {os.getpid(), *([fence] if fence else [])}
        self._lock, self._starting = threading.Lock(), threading.Lock()
        self._free: dict[tuple[str, ...], list[CgroupSlot]] = defaultdict(list)
        self._made: list[CgroupSlot] = []
        self._numbers = itertools.count(1)
        self._running_attempts = 0
        self._unclaimed = False
        self._listed = -1
        self._usual = b""
        """The content of the agent's cgroup.procs if there are no other processes."""
        self._known, self._known_until = b"", 0.0
        """The content of that file if the only other processes are children of the agent, like warm interpreters."""
        self._root = self._base = Path()
        self._keeper = LimitEnforcer([], self._root, self._base)
        self.default_limits: list[LimitController] = []
        """The limits for every attempt, in addition to its own."""
        self.launcher: Launcher | None = None
        """Starts programs inside their groups. `open` sets it, if this machine has one."""

    @property
    def bases(self) -> list[Path]:
        """The parent directories of all groups of this boot, including those that may be created later."""
        return [self._base, *self._keeper.bases]

    def open(self) -> None:
        """Create this boot's groups and move into them. Ends processes that an earlier boot left in the current groups.

        Raises NoControlGroups.
        """
        try:
            found = list(hierarchies())
            root = next(hierarchy.directory for hierarchy in found if hierarchy.writable and hierarchy.supports_kill())
            former = former_base(root, self._own)
            self._root = former.parent if former else root
            self._base = self._root / f"{BOOT_CGROUP_PREFIX}{self._boot_id}"
            self._move_in(self._unknown_pids(root) if former else set())
        except StopIteration:
            raise NoControlGroups("this user can't create a control group that has cgroup.kill") from None
        except (OSError, ValueError, IndexError) as error:
            raise NoControlGroups(str(error)) from error
        if former:
            kill_groups([former])
        self._keeper = LimitEnforcer(found, self._root, self._base)
        self.default_limits = self._keeper.enforceable_limits(self._limits)
        self._find_launcher()

    def create_group(self, mark: Mapping[str, str], limits: TaskLimits = NO_LIMITS) -> "ControlGroup":
        wanted = self.default_limits if not limits else self._keeper.effective_limits(self.default_limits, limits)
        with self._lock:
            slot = self._slot(wanted)
            self._running_attempts += 1
        return ControlGroup(self, slot, EscapeTracker(self._adopted, slot.directory, mark))

    def close(self) -> None:
        for slot in self._made:
            slot.close()
        with contextlib.suppress(OSError):
            for pid in self._own | self._unknown_pids(self._base / AGENT_CGROUP):
                _move(self._root, pid)
        if self._listed >= 0:
            os.close(self._listed)
            self._listed = -1
        for base in self.bases:
            # Groups with processes that can't be killed remain. The next boot removes them.
            remove_groups(base, KILL_TIMEOUT)

    def start(self, slot: CgroupSlot, spawn: Callable[[], P]) -> tuple[P, bool]:
        """Start a process in `slot`. Returns it, and whether it and all its children so far were moved there."""
        with self._starting:
            orphans = self._orphans()
            process = spawn()
            try:
                slot.add_process(process.pid)
                return process, isinstance(process, PausedProcess) or self._followed(slot, process.pid, orphans)
            except OSError as error:
                log.warning("pid %d can't be moved into its group: %s", process.pid, error)
                return process, False

    def launch(self, slot: CgroupSlot, program: Program, cancelled_fd: int) -> LaunchedProgram | None:
        """Start a program inside `slot`. See Enclosure.launch."""
        launcher = self.launcher
        if not (launcher and slot.is_single_cgroup):
            return None
        # First without the lock, for which all slots would queue up.
        if not self._adopted.had_no_orphans and os.pread(self._listed, _QUICK_READ_BYTES, 0) != self._usual:
            with self._starting:
                self._orphans()
        try:
            return launcher.launch(program, slot.directory_fd, slot.events_fd, cancelled_fd)
        except (OSError, ValueError) as error:
            if isinstance(error, OSError) and error.errno in _UNSUPPORTED_ERRNOS:
                log.warning(
                    "programs can't start in their control groups, so they are moved there afterwards: %s", error
                )
                self.launcher = None
            return None

    def _orphans(self) -> set[int]:
        """Return the orphans that belong to no task. Call it while no process is being started or moved."""
        seen, now = os.pread(self._listed, _QUICK_READ_BYTES, 0), time.monotonic()
        if seen == self._usual or (seen == self._known and now < self._known_until):
            return set()
        others = read_pids(self._listed) - self._own
        if len(seen) < _QUICK_READ_BYTES and all(_is_child(pid) for pid in others):
            self._known, self._known_until = seen, now + _CHILDREN_CACHE_SECONDS
            return set()
        orphans = {pid for pid in others if self._is_orphan(pid)}
        if orphans and not self._unclaimed:
            log.warning("processes of an unknown task are killed when no task runs: pid %s", _joined(orphans))
            self._unclaimed = True
        return orphans

    def _followed(self, slot: CgroupSlot, main: int, orphans: set[int]) -> bool:
        """Move the processes into `slot` that `main` forked before it was moved itself."""
        deadline = time.monotonic() + KILL_TIMEOUT
        while time.monotonic() < deadline:
            unknown_pids = read_pids(self._listed) - self._own - orphans
            ours = [pid for pid in unknown_pids if self._is_orphan(pid, main)]
            # Read the list again, because a listed process may have forked and ended before it was examined.
            if not ours and (not unknown_pids or read_pids(self._listed) - self._own - orphans <= unknown_pids):
                return True
            for pid in ours:
                slot.add_process(pid)
            # An exiting process can't be moved, and may take a while to end on a busy machine.
            select.select([], [], [], _POLL_INTERVAL)
        log.warning("pid %d forks faster than its processes can be moved into their group", main)
        return False

    def release_slot(self, slot: CgroupSlot, *, is_empty: bool = False) -> bool:
        """Reuse a slot if it is empty. Returns whether it is certain that no process of its attempt is left.

        `is_empty` means that the caller already knows that the slot is empty.
        """
        with self._lock:
            self._count_end()
            # A slot with surviving processes is never used again.
            is_empty = is_empty or not slot.is_populated()
            if is_empty and slot.killed:
                self._made.remove(slot)
                slot.remove()
            elif is_empty:
                self._free[slot.controllers].append(slot)
            return is_empty and self._subreaper and not self._unclaimed

    def mark_idle(self) -> bool:
        """Count the end of an attempt whose slot stays in use. Returns whether all processes have a known attempt."""
        with self._lock:
            self._count_end()
            return self._subreaper and not self._unclaimed

    def mark_busy(self) -> None:
        """Count another attempt in such a slot."""
        with self._lock:
            self._running_attempts += 1

    def _count_end(self) -> None:
        self._running_attempts -= 1
        if self._unclaimed and not self._running_attempts:
            self._end_unclaimed()

    def _unknown_pids(self, group: Path) -> set[int]:
        """Return the other processes in the group that are not descendants of the fence."""
        return {pid for pid in pids_in(group) - self._own if not self._is_orphan(pid)}

    def _move_in(self, unknown_pids: set[int]) -> None:
        leaf = self._base / AGENT_CGROUP
        leaf.mkdir(parents=True)
        for pid in self._own:
            _move(leaf, pid)
        for pid in unknown_pids:
            with contextlib.suppress(OSError):
                _move(leaf, pid)
        self._listed = os.open(leaf / "cgroup.procs", os.O_RDONLY | os.O_CLOEXEC)
        if read_pids(self._listed) == self._own:
            self._usual = os.pread(self._listed, _QUICK_READ_BYTES, 0)

    def _find_launcher(self) -> None:
        try:
            self.launcher = find_launcher()
        except CantLaunch as error:
            log.info("programs are moved into their control groups after their start: %s", error)

    def _slot(self, wanted: list[LimitController]) -> CgroupSlot:
        """Return an empty slot with these limits. Call it with the lock held."""
        free = self._free[tuple(limiting.controller for limiting in wanted)]
        if free:
            free[-1].set_limits(wanted)
            return free.pop()
        slot = CgroupSlot(self._base / f"s{next(self._numbers)}", wanted)
        self._made.append(slot)
        return slot

    def _is_orphan(self, pid: int, main: int = 0) -> bool:
        """Return whether a process descends from the fence but not from the agent, except through `main`."""
        ancestor = pid
        while seen := read_process(ancestor):
            ancestor = seen.parent
            if (main and ancestor == main) or ancestor in self._own:
                return ancestor != os.getpid()
            if ancestor in (0, 1):
                # Without a fence, orphans are adopted by the topmost process.
                return self._fence is None
        # It has ended, or is just being adopted.
        return read_process(pid) is not None and self._is_orphan(pid, main)

    def _end_unclaimed(self) -> None:
        orphans = [pid for pid in read_pids(self._listed) - self._own if self._is_orphan(pid)]
        self._unclaimed = not kill(orphans, KILL_TIMEOUT)
        log.warning("killed processes of an unknown task: pid %s", _joined(orphans))


class ControlGroup:
    """The control group of one attempt."""

    tracking_method = "cgroup"

    def __init__(self, groups: ControlGroups, slot: CgroupSlot, escapes: EscapeTracker) -> None:
        self._groups, self._slot = groups, slot
        self._escapes = escapes
        self._main = 0
        self._inside = True
        self._ended = False
        self._met = slot.read_limit_hits()
        self._exceeded: list[bool] = []

    def start(self, spawn: Callable[[], P]) -> P:
        tag_thread(self._escapes.tag)
        try:
            process, self._inside = self._groups.start(self._slot, spawn)
        finally:
            tag_thread(NO_TAG)
        if isinstance(process, PausedProcess):
            # A warm interpreter has forked it.
            tag_process(process.pid, self._escapes.tag)
        self._main = process.pid
        # Processes that it forked before it was moved here were not limited.
        self._exceeded = self._slot.check_limits_exceeded()
        if any(self._exceeded):
            self.kill(KILL_TIMEOUT)
        return process

    def launch(self, program: Program, cancelled_fd: int) -> LaunchedProgram | None:
        tag_thread(self._escapes.tag)
        try:
            launched = self._groups.launch(self._slot, program, cancelled_fd)
        finally:
            tag_thread(NO_TAG)
        if launched:
            self._main, self._ended = launched.pid, launched.ended
        return launched

    def signal(self, signal_number: int, *, skip_main: bool = False) -> int:
        pids = self._slot.pids().union(self._escapes.pids(self._main))
        if not skip_main:
            signal_pgid(self._main, signal_number)
        send_signal((pid for pid in pids if (seen := read_process(pid)) and seen.pgid != self._main), signal_number)
        return len(pids)

    def count_alive(self) -> int:
        if not self._inside:
            # At least its process group must be empty.
            signal_pgid(self._main, signal.SIGKILL)
        return max(1, len(self._slot.pids())) if self._slot.is_populated() else 0

    def pids(self) -> set[int]:
        return self._slot.pids()

    approximate_pids = pids

    def kill(self, timeout: float) -> int:
        pids = self._slot.pids()
        signal_pgid(self._main, signal.SIGKILL)
        self._slot.kill(timeout)
        return len(pids)

    def kill_escaped(self, cleanup_timeout: float) -> int:
        return self._escapes.kill(self._main, cleanup_timeout)

    def describe_limits_reached(self) -> str:
        if not self._met:
            return ""
        exceeded = self._exceeded or [False] * len(self._met)
        seen = zip(self._slot.limits, self._met, self._slot.read_limit_hits(), exceeded, strict=True)
        return " and ".join(
            str(limiting) for limiting, before, now, over in seen if over or (now[0] > before[0] and now[1] > before[1])
        )

    def has_only_main_process(self) -> bool:
        return self._inside and self._slot.has_only(self._main) and not self._escapes.find_survivors()

    def mark_idle(self) -> bool:
        return self._groups.mark_idle()

    def mark_busy(self) -> None:
        self._groups.mark_busy()
        self._escapes.begin_attempt()
        if self._met:
            self._met = self._slot.read_limit_hits()

    def release(self, exit_code: int | None = None) -> bool:
        # Perhaps somebody else killed the whole group.
        self._slot.killed |= exit_code == -signal.SIGKILL
        none_escaped = self._escapes.close()
        return self._groups.release_slot(self._slot, is_empty=self._ended) and self._inside and none_escaped


def _is_child(pid: int) -> bool:
    seen = read_process(pid)
    return seen is not None and seen.parent == os.getpid()


def _move(group: Path, pid: int) -> None:
    (group / "cgroup.procs").write_text(str(pid))


def _joined(pids: Iterable[int]) -> str:
    return ", ".join(map(str, sorted(pids)))
