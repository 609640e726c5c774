"""Tracks the processes of attempts with /proc, on machines without usable control groups.

A process belongs to an attempt if it descends from its main process, has its pgid or session, or has its mark.
A process that has left all of these is an orphan, and is adopted by the fence, the subreaper. If only one
attempt runs, the orphan belongs to it. Otherwise its attempt is unknown: it is killed when only one attempt is
left, and until then no attempt is reported to have certainly ended.
"""

import logging
import os
import signal
import threading
from collections.abc import Callable, Mapping

from common.executors.containment.process_group import NO_LIMITS, LimitNotEnforceable, P, TaskLimits
from common.executors.containment.processes import (
    HIDEPID_ADVICE,
    ProcessInfo,
    all_processes,
    children,
    descendants,
    has_variables,
    is_hidden,
    kill,
    read_child_pids,
    read_process,
    send_signal,
    signal_pgid,
    with_descendants,
)
from common.executors.launch.program import Program

log = logging.getLogger("dts.executors")

_MAX_KILL_ROUNDS = 10


class ProcessTrees:
    """Creates the process trees of one boot. `reaper` is the pid of the subreaper above this process, if there is one.

    `adopted` is an open file that lists the reaper's children, because /proc may hide its path (hidepid).
    """

    def __init__(self, boot_id: str = "", reaper: int | None = None, adopted: int | None = None) -> None:
        self.boot_id = boot_id
        self.reaper = reaper
        self._children_fd = adopted
        self.lock = threading.Lock()
        self.active_trees: set[ProcessTree] = set()
        self.earlier_orphans: set[int] = set()
        """The orphans that were alive when the last attempt ended, and so may be of that one."""

    def open(self) -> None:
        if self.reaper is None:
            log.warning("no fence is running: a process that leaves its task's group and environment can't be found")
        elif is_hidden(self.reaper):
            log.warning("/proc hides processes (hidepid), so the end of some tasks can't be proved: %s", HIDEPID_ADVICE)

    def create_group(self, mark: Mapping[str, str], limits: TaskLimits = NO_LIMITS) -> ProcessTree:
        if limits:
            raise LimitNotEnforceable("this agent has no control groups, which limits for tasks need")
        tree = ProcessTree(self, mark)
        with self.lock:
            self.active_trees.add(tree)
        return tree

    def close(self) -> None:
        pass

    def unattributed_orphans(self) -> set[int]:
        """Return live orphans and their descendants that belong to no known attempt. Call it with the lock held."""
        if self.reaper is None or self.has_no_orphans():
            return set()
        table = all_processes()
        adopted = [process for pid, process in table.items() if process.parent == self.reaper and pid != os.getpid()]
        main_pids = {tree.main_pid for tree in self.active_trees}
        roots = [
            process.pid
            for process in adopted
            if not main_pids & {process.pgid, process.session}
            and not has_variables(process.pid, {"DTS_BOOT": self.boot_id})
        ]
        return set(with_descendants(roots + self._hidden_children(table), table))

    def has_no_orphans(self) -> bool:
        """Return whether we are the subreaper's only child. Then no process of an ended attempt is left."""
        if self.reaper is None:
            return False
        try:
            # Read twice, because the kernel may skip a child if another one is reaped meanwhile.
            return self._children() == [os.getpid()] == self._children()
        except OSError:
            return False

    def _hidden_children(self, table: Mapping[int, ProcessInfo]) -> list[int]:
        """Return the reaper's children that /proc hides."""
        try:
            return [pid for pid in self._children() if pid not in table and pid != os.getpid() and is_hidden(pid)]
        except OSError:
            return []

    def _children(self) -> list[int]:
        """Return the reaper's children. Raises OSError if the kernel does not list them."""
        if self._children_fd is None:
            return children(self.reaper or 0)
        return read_child_pids(self._children_fd)


class ProcessTree:
    """The processes of one attempt, as found in /proc."""

    def __init__(self, trees: ProcessTrees, mark: Mapping[str, str]) -> None:
        self._trees = trees
        self._mark = mark
        self.main_pid = 0

    @property
    def tracking_method(self) -> str:
        return "group and mark" if self._trees.reaper is None else "subreaper"

    def start(self, spawn: Callable[[], P]) -> P:
        process = spawn()
        self.main_pid = process.pid
        return process

    def launch(self, program: Program, cancelled_fd: int) -> None:
        """Return None: a process tree has no control group to start the program in."""
        return

    def signal(self, signal_number: int, *, skip_main: bool = False) -> int:
        members = self._members()
        if not skip_main:
            signal_pgid(self.main_pid, signal_number)
        send_signal((pid for pid, pgid in members.items() if pgid != self.main_pid), signal_number)
        return len(members)

    def count_alive(self) -> int:
        if self._trees.has_no_orphans() and not read_process(self.main_pid):
            return 0
        with self._trees.lock:
            return len(self._members().keys() | self._own_orphans())

    def pids(self) -> set[int]:
        """Leave out orphans that another attempt may have left, so that this one does not fail because of them."""
        with self._trees.lock:
            orphans = self._own_orphans()
            are_own = orphans.isdisjoint(self._trees.earlier_orphans)
            return self._members().keys() | (orphans if are_own else set())

    def approximate_pids(self) -> set[int]:
        if self._trees.has_no_orphans():
            return {self.main_pid, *descendants(self.main_pid)}
        return self.pids()

    def kill(self, timeout: float) -> int:
        killed: set[int] = set()
        for _ in range(_MAX_KILL_ROUNDS):
            # A process can escape the search by forking at that moment, so repeat it until none is left.
            members = self._members()
            killed |= members.keys()
            # Signal the pgid at once, then parents before children, so that no process can react to another's end.
            signal_pgid(self.main_pid, signal.SIGKILL)
            if not members or not kill(members, timeout):
                break
        with self._trees.lock:
            # Other attempts must not start now, because their processes could be mistaken for this one's.
            orphans = self._own_orphans()
            kill(orphans, timeout)
        return len(killed | orphans)

    def kill_escaped(self, cleanup_timeout: float) -> int:
        """Return 0: there is no group to leave."""
        return 0

    def describe_limits_reached(self) -> str:
        return ""

    def has_only_main_process(self, descendants: int = 0) -> bool:
        if self._trees.has_no_orphans():
            return True
        with self._trees.lock:
            others = self._members().keys() - {self.main_pid}
            return len(others) <= descendants and not self._trees.unattributed_orphans()

    def mark_idle(self) -> bool:
        with self._trees.lock:
            self._trees.active_trees.discard(self)
        return self._trees.reaper is not None

    def mark_busy(self) -> None:
        with self._trees.lock:
            self._trees.active_trees.add(self)

    def release(self, exit_code: int | None = None) -> bool:
        with self._trees.lock:
            self._trees.active_trees.discard(self)
            self._trees.earlier_orphans = self._trees.unattributed_orphans()
            return self._trees.reaper is not None and not self._trees.earlier_orphans

    def _members(self) -> dict[int, int]:
        """Return the pgid of each live process of the attempt, by pid."""
        table = all_processes()
        excluded = {os.getpid(), self._trees.reaper}
        roots = [
            pid
            for pid, process in table.items()
            if self.main_pid in (pid, process.pgid, process.session) or has_variables(pid, self._mark)
        ]
        return {pid: table[pid].pgid for pid in with_descendants(roots, table) if pid in table and pid not in excluded}

    def _own_orphans(self) -> set[int]:
        """Return the orphans if this is the only running attempt, because then no other can need them."""
        return self._trees.unattributed_orphans() if self._trees.active_trees == {self} else set()
