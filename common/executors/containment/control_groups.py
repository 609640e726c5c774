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
        self._adopted_orphans = FenceOrphans(fence, adopted)
        self._can_detect_all_orphans = subreaper
        self._boot_id = boot_id
        self._limits = limits or NO_LIMITS
        self._fence = fence
        self._own_pids = {os.getpid(), *([fence] if fence else [])}
        self._lock = threading.Lock()
        self._start_lock = threading.Lock()
        self._free_slots: dict[tuple[str, ...], list[CgroupSlot]] = defaultdict(list)
        self._all_slots: list[CgroupSlot] = []
        self._slot_numbers = itertools.count(1)
        self._running_attempts = 0
        self._has_orphans = False
        self._agent_procs_fd = -1
        self._expected_agent_procs = b""
        """The content of the agent's cgroup.procs if there are no other processes."""
        self._cached_procs = b""
        """The content of that file if the only other processes are children of the agent, like warm interpreters."""
        self._cached_procs_until = 0.0
        self._root = self._base = Path()
        self._limit_enforcer = LimitEnforcer([], self._root, self._base)
        self.default_limits: list[LimitController] = []
        """The limits for every attempt, in addition to its own."""
        self.launcher: Launcher | None = None
        """Starts programs inside their groups. `open` sets it, if this machine has one."""

    @property
    def bases(self) -> list[Path]:
        """The parent directories of all groups of this boot, including those that may be created later."""
        return [self._base, *self._limit_enforcer.bases]

    def open(self) -> None:
        """Create this boot's groups and move into them. Ends processes that an earlier boot left in the current groups.

        Raises NoControlGroups.
        """
        try:
            found = list(hierarchies())
            root = next(hierarchy.directory for hierarchy in found if hierarchy.writable and hierarchy.supports_kill())
            former = former_base(root, self._own_pids)
            self._root = former.parent if former else root
            self._base = self._root / f"{BOOT_CGROUP_PREFIX}{self._boot_id}"
            self._enter_agent_cgroup(self._foreign_pids(root) if former else set())
        except StopIteration:
            raise NoControlGroups("this user can't create a control group that has cgroup.kill") from None
        except (OSError, ValueError, IndexError) as error:
            raise NoControlGroups(str(error)) from error
        if former:
            kill_groups([former])
        self._limit_enforcer = LimitEnforcer(found, self._root, self._base)
        self.default_limits = self._limit_enforcer.enforceable_limits(self._limits)
        self._find_launcher()

    def create_group(self, mark: Mapping[str, str], limits: TaskLimits = NO_LIMITS) -> ControlGroup:
        """Return an empty cgroup with these limits for a new attempt. `mark` identifies its processes."""
        effective_limits = self.default_limits
        if limits:
            effective_limits = self._limit_enforcer.effective_limits(self.default_limits, limits)
        with self._lock:
            slot = self._acquire_slot(effective_limits)
            self._running_attempts += 1
        return ControlGroup(self, slot, EscapeTracker(self._adopted_orphans, slot.directory, mark))

    def close(self) -> None:
        for slot in self._all_slots:
            slot.close()
        with contextlib.suppress(OSError):
            for pid in self._own_pids | self._foreign_pids(self._base / AGENT_CGROUP):
                _move_to_cgroup(self._root, pid)
        if self._agent_procs_fd >= 0:
            os.close(self._agent_procs_fd)
            self._agent_procs_fd = -1
        for base in self.bases:
            # Groups with processes that can't be killed remain. The next boot removes them.
            remove_groups(base, KILL_TIMEOUT)

    def start(self, slot: CgroupSlot, spawn: Callable[[], P]) -> tuple[P, bool]:
        """Start a process in `slot`. Returns it, and whether it and all its children so far were moved there."""
        with self._start_lock:
            orphans = self._find_orphans()
            process = spawn()
            try:
                slot.add_process(process.pid)
                if isinstance(process, PausedProcess):
                    return process, True
                return process, self._move_early_children(slot, process.pid, orphans)
            except OSError as error:
                log.warning("pid %d can't be moved into its group: %s", process.pid, error)
                return process, False

    def launch(self, slot: CgroupSlot, program: Program, cancelled_fd: int) -> LaunchedProgram | None:
        """Start a program directly inside the cgroup `slot`. Returns None if it was not started."""
        launcher = self.launcher
        # The kernel can start a program inside one cgroup only, but some limits need additional (v1) cgroups.
        if not (launcher and slot.is_single_cgroup):
            return None
        # Earlier tasks may have left processes behind. Notice them now, so that they are killed once no task runs.
        self._check_for_orphans()
        try:
            return launcher.launch(program, slot.directory_fd, slot.events_fd, cancelled_fd)
        except (OSError, ValueError) as error:
            if isinstance(error, OSError) and error.errno in _UNSUPPORTED_ERRNOS:
                log.warning(
                    "programs can't start in their control groups, so they are moved there afterwards: %s", error
                )
                self.launcher = None
            return None

    def _check_for_orphans(self) -> None:
        """Set `_has_orphans` if an unknown task has left processes behind in the agent's own cgroup."""
        # The agent's parent process adopts every orphan. If it has adopted none, the cgroup has none either.
        if self._adopted_orphans.had_no_orphans:
            return
        # Usually the cgroup has only the agent's own processes. Check that without the lock, so starts stay parallel.
        agent_procs = os.pread(self._agent_procs_fd, _QUICK_READ_BYTES, 0)
        if agent_procs != self._expected_agent_procs:
            with self._start_lock:
                self._find_orphans()

    def _find_orphans(self) -> set[int]:
        """Return the orphans that belong to no task. Call it while no process is being started or moved."""
        procs = os.pread(self._agent_procs_fd, _QUICK_READ_BYTES, 0)
        now = time.monotonic()
        if procs == self._expected_agent_procs or (procs == self._cached_procs and now < self._cached_procs_until):
            return set()
        others = read_pids(self._agent_procs_fd) - self._own_pids
        if len(procs) < _QUICK_READ_BYTES and all(_is_child(pid) for pid in others):
            self._cached_procs = procs
            self._cached_procs_until = now + _CHILDREN_CACHE_SECONDS
            return set()
        orphans = {pid for pid in others if self._is_orphan(pid)}
        if orphans and not self._has_orphans:
            log.warning("processes of an unknown task are killed when no task runs: pid %s", _format_pids(orphans))
            self._has_orphans = True
        return orphans

    def _move_early_children(self, slot: CgroupSlot, main_pid: int, orphans: set[int]) -> bool:
        """Move the processes that `main_pid` forked before its own move into `slot`. Returns whether all were moved."""
        deadline = time.monotonic() + KILL_TIMEOUT
        while time.monotonic() < deadline:
            unknown_pids = read_pids(self._agent_procs_fd) - self._own_pids - orphans
            children = [pid for pid in unknown_pids if self._is_orphan(pid, main_pid)]
            # Read the list again, because a listed process may have forked and ended before it was examined.
            if not children and (
                not unknown_pids or read_pids(self._agent_procs_fd) - self._own_pids - orphans <= unknown_pids
            ):
                return True
            for pid in children:
                slot.add_process(pid)
            # An exiting process can't be moved, and may take a while to end on a busy machine.
            select.select([], [], [], _POLL_INTERVAL)
        log.warning("pid %d forks faster than its processes can be moved into their group", main_pid)
        return False

    def release_slot(self, slot: CgroupSlot, *, is_empty: bool = False) -> bool:
        """Release the cgroup of an ended attempt. Returns True if all processes of the attempt have certainly ended.

        Pass `is_empty` to skip the check for processes in the cgroup.
        """
        with self._lock:
            self._record_attempt_end()
            if not is_empty and slot.is_populated():
                # A slot with surviving processes is never used again.
                return False
            if slot.killed:
                # After a cgroup has been killed as a whole, newer kernels also kill each program that starts in it.
                self._all_slots.remove(slot)
                slot.remove()
            else:
                self._free_slots[slot.controllers].append(slot)
            # The cgroup is empty, but an orphaned process outside of it might still belong to this attempt.
            return self._can_detect_all_orphans and not self._has_orphans

    def mark_idle(self) -> bool:
        """Count the end of an attempt whose slot stays in use. Returns whether all processes have a known attempt."""
        with self._lock:
            self._record_attempt_end()
            return self._can_detect_all_orphans and not self._has_orphans

    def mark_busy(self) -> None:
        """Count another attempt in a slot that `mark_idle` has kept."""
        with self._lock:
            self._running_attempts += 1

    def _record_attempt_end(self) -> None:
        """Count an attempt as ended. After the last one, kill the orphans: no task can still need them."""
        self._running_attempts -= 1
        if self._has_orphans and not self._running_attempts:
            self._kill_orphans()

    def _foreign_pids(self, group: Path) -> set[int]:
        """Return the other processes in the group that are not descendants of the fence."""
        return {pid for pid in pids_in(group) - self._own_pids if not self._is_orphan(pid)}

    def _enter_agent_cgroup(self, foreign_pids: set[int]) -> None:
        leaf = self._base / AGENT_CGROUP
        leaf.mkdir(parents=True)
        for pid in self._own_pids:
            _move_to_cgroup(leaf, pid)
        for pid in foreign_pids:
            with contextlib.suppress(OSError):
                _move_to_cgroup(leaf, pid)
        self._agent_procs_fd = os.open(leaf / "cgroup.procs", os.O_RDONLY | os.O_CLOEXEC)
        if read_pids(self._agent_procs_fd) == self._own_pids:
            self._expected_agent_procs = os.pread(self._agent_procs_fd, _QUICK_READ_BYTES, 0)

    def _find_launcher(self) -> None:
        try:
            self.launcher = find_launcher()
        except CantLaunch as error:
            log.info("programs are moved into their control groups after their start: %s", error)

    def _acquire_slot(self, limits: list[LimitController]) -> CgroupSlot:
        """Return an empty cgroup with these limits: a free one, or else a new one. Call it with the lock held."""
        controllers = tuple(limit.controller for limit in limits)
        free_slots = self._free_slots[controllers]
        if free_slots:
            # Remove it from the list only afterwards, because setting the limits can fail.
            free_slots[-1].set_limits(limits)
            return free_slots.pop()
        slot = CgroupSlot(self._base / f"s{next(self._slot_numbers)}", limits)
        self._all_slots.append(slot)
        return slot

    def _is_orphan(self, pid: int, main_pid: int = 0) -> bool:
        """Return whether a process descends from the fence but not from the agent, except through `main_pid`."""
        ancestor = pid
        while process := read_process(ancestor):
            ancestor = process.parent
            if (main_pid and ancestor == main_pid) or ancestor in self._own_pids:
                return ancestor != os.getpid()
            if ancestor in (0, 1):
                # Without a fence, orphans are adopted by the topmost process.
                return self._fence is None
        # It has ended, or is just being adopted.
        return read_process(pid) is not None and self._is_orphan(pid, main_pid)

    def _kill_orphans(self) -> None:
        orphans = [pid for pid in read_pids(self._agent_procs_fd) - self._own_pids if self._is_orphan(pid)]
        self._has_orphans = not kill(orphans, KILL_TIMEOUT)
        log.warning("killed processes of an unknown task: pid %s", _format_pids(orphans))


class ControlGroup:
    """The control group of one attempt."""

    tracking_method = "cgroup"

    def __init__(self, groups: ControlGroups, slot: CgroupSlot, escapes: EscapeTracker) -> None:
        """Use the cgroup `slot` for one attempt. `escapes` finds the attempt's processes that leave that cgroup."""
        self._groups = groups
        self._slot = slot
        self._escape_tracker = escapes
        self._main_pid = 0
        self._all_processes_joined_cgroup = True
        self._cgroup_emptied_during_launch = False
        self._limit_hits_at_start = slot.read_limit_hits()
        """For each resource limit, how often earlier attempts have hit it. Cgroups are reused, with their counters."""
        self._was_limit_exceeded_at_start: list[bool] = []
        """For each resource limit, whether the program was over it already when it was moved into the cgroup."""

    def start(self, spawn: Callable[[], P]) -> P:
        tag_thread(self._escape_tracker.tag)
        try:
            process, self._all_processes_joined_cgroup = self._groups.start(self._slot, spawn)
        finally:
            tag_thread(NO_TAG)
        if isinstance(process, PausedProcess):
            # A warm interpreter has forked it.
            tag_process(process.pid, self._escape_tracker.tag)
        self._main_pid = process.pid
        # Processes that it forked before it was moved here were not limited.
        self._was_limit_exceeded_at_start = self._slot.check_limits_exceeded()
        if any(self._was_limit_exceeded_at_start):
            self.kill(KILL_TIMEOUT)
        return process

    def launch(self, program: Program, cancelled_fd: int) -> LaunchedProgram | None:
        """Start a program directly inside this cgroup. Returns None if it was not started."""
        # Set a number (the tag) on this thread. Linux copies it to the program and to all its descendants,
        # so the agent can recognize them even if they leave the cgroup.
        tag_thread(self._escape_tracker.tag)
        try:
            launched = self._groups.launch(self._slot, program, cancelled_fd)
        finally:
            tag_thread(NO_TAG)
        if launched:
            self._main_pid = launched.pid
            self._cgroup_emptied_during_launch = launched.ended
        return launched

    def signal(self, signal_number: int, *, skip_main: bool = False) -> int:
        pids = self._slot.pids().union(self._escape_tracker.pids(self._main_pid))
        if not skip_main:
            signal_pgid(self._main_pid, signal_number)
        outside_pgid = (pid for pid in pids if (process := read_process(pid)) and process.pgid != self._main_pid)
        send_signal(outside_pgid, signal_number)
        return len(pids)

    def count_alive(self) -> int:
        if not self._all_processes_joined_cgroup:
            # At least its POSIX process group must be empty.
            signal_pgid(self._main_pid, signal.SIGKILL)
        return max(1, len(self._slot.pids())) if self._slot.is_populated() else 0

    def pids(self) -> set[int]:
        return self._slot.pids()

    approximate_pids = pids

    def kill(self, timeout: float) -> int:
        pids = self._slot.pids()
        signal_pgid(self._main_pid, signal.SIGKILL)
        self._slot.kill(timeout)
        return len(pids)

    def kill_escaped(self, cleanup_timeout: float) -> int:
        return self._escape_tracker.kill(self._main_pid, cleanup_timeout)

    def describe_limits_reached(self) -> str:
        if not self._limit_hits_at_start:
            return ""
        exceeded = self._was_limit_exceeded_at_start or [False] * len(self._limit_hits_at_start)
        readings = zip(
            self._slot.limits, self._limit_hits_at_start, self._slot.read_limit_hits(), exceeded, strict=True
        )
        reached = []
        for limit, hits_before, hits_now, was_exceeded in readings:
            both_counts_rose = hits_now[0] > hits_before[0] and hits_now[1] > hits_before[1]
            if was_exceeded or both_counts_rose:
                reached.append(str(limit))
        return " and ".join(reached)

    def has_only_main_process(self, descendants: int = 0) -> bool:
        return (
            self._all_processes_joined_cgroup
            and self._slot.has_only(self._main_pid, descendants)
            and not self._escape_tracker.find_survivors()
        )

    def mark_idle(self) -> bool:
        return self._groups.mark_idle()

    def mark_busy(self) -> None:
        self._groups.mark_busy()
        self._escape_tracker.begin_attempt()
        if self._limit_hits_at_start:
            self._limit_hits_at_start = self._slot.read_limit_hits()

    def release(self, exit_code: int | None = None) -> bool:
        """Free the cgroup after the attempt. Returns whether it is certain that none of its processes is left."""
        if exit_code == -signal.SIGKILL:
            # Somebody may have killed the whole cgroup. Don't reuse it, because Linux would kill the next program too.
            self._slot.killed = True
        none_escaped = self._escape_tracker.close()
        none_left = self._groups.release_slot(self._slot, is_empty=self._cgroup_emptied_during_launch)
        return none_left and self._all_processes_joined_cgroup and none_escaped


def _is_child(pid: int) -> bool:
    process = read_process(pid)
    return process is not None and process.parent == os.getpid()


def _move_to_cgroup(group: Path, pid: int) -> None:
    (group / "cgroup.procs").write_text(str(pid))


def _format_pids(pids: Iterable[int]) -> str:
    return ", ".join(map(str, sorted(pids)))
