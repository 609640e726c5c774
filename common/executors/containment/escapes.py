"""Finds the processes that have left the control group of their attempt, as those of `podman run` do.

An escaped process still descends from the attempt's main process, or from an orphan that the fence has adopted. So if
the main process has ended and the fence has no new child, nothing has escaped. Most attempts need only that check.

An orphan belongs to the attempt whose control group, tag or mark it has. An orphan with none of them is never killed,
but the attempts that could have started it don't end with certainty.
"""

import logging
import os
import random
import select
import signal
import threading
import time
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path

from common.executors.containment.processes import (
    all_processes,
    control_group,
    has_variables,
    is_hidden,
    is_in_container,
    kill,
    read_child_pids,
    read_process,
    send_signal,
    started_before,
    with_descendants,
)
from common.executors.containment.stale_groups import AGENT_CGROUP, BOOT_CGROUP_PREFIX, KILL_TIMEOUT, attempt_pids
from common.executors.containment.tags import NO_TAG, TAGS, read_tag

log = logging.getLogger("dts.executors")

_POLL_INTERVAL = 0.02
_MAX_SEARCH_ROUNDS = 10
_QUICK_READ_BYTES = 2048
"""How many bytes of the fence's list of children the quick check compares."""
_CHILDREN_CACHE_SECONDS = 1.0
"""Seconds for which that list is remembered. No pid is used again so soon."""
_NO_MAIN_PROCESS = 0


class FenceOrphans:
    """The orphans that the fence has adopted, and the tags that identify their attempts. Thread-safe.

    `fence` is its pid, or None without a fence. `adopted` is an open file that lists its children.
    """

    def __init__(self, fence: int | None, adopted: int | None) -> None:
        self._fence = fence
        self._children_fd = adopted
        self._children_without_orphans = b"%d " % os.getpid()
        """The kernel's list of the fence's children if there are no orphans."""
        self.last_snapshot = (b"", 0.0)
        """The list of the fence's children at the last check, and the monotonic time of that check."""
        self._lock = threading.Lock()
        self._free_tags: list[int] = []
        self._used_tags: set[int] = set()

    @property
    def had_no_orphans(self) -> bool:
        """Whether the agent's parent process, which adopts orphans, had no child but the agent at the last check."""
        children, _checked_at = self.last_snapshot
        return children == self._children_without_orphans

    def has_no_new_orphans(self, earlier: tuple[bytes, float]) -> bool:
        """Return whether it is certain that no process has been orphaned since the `earlier` snapshot.

        The agent's supervisor process (the fence) adopts all orphans, so they appear in the list of its children.
        A snapshot is that list and the time when it was read.
        """
        if self._children_fd is None:
            # There is no list to read. A supervisor process, if there is one, may have adopted orphans unnoticed.
            return self._fence is None
        now = time.monotonic()
        children = os.pread(self._children_fd, _QUICK_READ_BYTES, 0)
        self.last_snapshot = (children, now)
        if children == self._children_without_orphans:
            return True
        earlier_children, earlier_time = earlier
        read_was_complete = 0 < len(children) < _QUICK_READ_BYTES
        # After a longer time, a new process could have the pid of an old one.
        is_recent = now < earlier_time + _CHILDREN_CACHE_SECONDS
        return children == earlier_children and read_was_complete and is_recent

    def pids(self) -> set[int]:
        """Return the pids of the orphans that the agent's supervisor (the fence) has adopted. May include zombies."""
        if self._fence is None:
            return set()
        pids = [] if self._children_fd is None else read_child_pids(self._children_fd)
        if not pids:
            # The kernel has no list of children, or the supervisor has died. Search all processes instead.
            # The orphans always have the same parent as the agent.
            parent = os.getppid()
            pids = [pid for pid, process in all_processes().items() if process.parent == parent]
        return set(pids) - {os.getpid()}

    def acquire_tag(self) -> int:
        """Reserve a tag: a number that all processes of one attempt inherit, and that identifies them.

        No other attempt and no orphaned process has the same tag. Returns NO_TAG if all possible `TAGS` are in use.
        """
        with self._lock:
            if not self._free_tags:
                orphan_tags = {read_tag(pid) for pid in self.pids()}
                self._free_tags = list(set(TAGS) - self._used_tags - orphan_tags)
                # The agents of one machine should not use the same tags at the same time.
                random.shuffle(self._free_tags)
            tag = self._free_tags.pop() if self._free_tags else NO_TAG
            self._used_tags.add(tag)
            return tag

    def release_tag(self, tag: int) -> None:
        """Let later attempts use a tag from `acquire_tag` again."""
        with self._lock:
            self._used_tags.discard(tag)


@dataclass(slots=True)
class _SearchResult:
    escaped: list[int] = field(default_factory=list)
    """The attempt's processes outside of its group, parents first."""
    orphans: list[int] = field(default_factory=list)
    """The attempt's orphans, also those in its group."""
    unknown: list[int] = field(default_factory=list)
    """Orphans that the attempt may have started."""


class EscapeTracker:
    """Finds and kills the processes that have left `group`, the cgroup of their attempt. Used by its thread only.

    Methods take the pid of the main process, unless they are for the time after its end.
    """

    def __init__(self, orphans: FenceOrphans, group: Path, mark: Mapping[str, str]) -> None:
        """Prepare to find the processes of an attempt that leave its cgroup, `group`.

        `orphans` lists the processes whose parents have ended. Those of this attempt are recognized by the environment
        variables in `mark`.
        """
        self._orphans = orphans
        self._group = group
        self._marker_variables = mark
        # A process can clear its environment. So it also inherits this number, which the kernel stores for it.
        self.tag = orphans.acquire_tag()
        self.begin_attempt()

    def begin_attempt(self) -> None:
        """Record the time and the current orphans, so that older processes are not counted as this attempt's."""
        self._snapshot_at_start = self._orphans.last_snapshot
        self._started_at = time.clock_gettime(time.CLOCK_BOOTTIME)

    def pids(self, main_pid: int) -> list[int]:
        """Return the escaped processes."""
        return self._find(main_pid).escaped

    def kill(self, main_pid: int, cleanup_timeout: float) -> int:
        """Kill the escaped processes, and return their number.

        Those in containers are killed first. The others get `cleanup_timeout` seconds to remove them and to exit.
        """
        found = self._find(main_pid)
        if not found.escaped:
            return 0
        killed = set(filter(is_in_container, found.escaped))
        send_signal(killed, signal.SIGKILL)
        _wait_for_exit(found.escaped + found.orphans, cleanup_timeout)
        for _ in range(_MAX_SEARCH_ROUNDS):
            # A process can escape the search by forking at that moment, so repeat it until none is left.
            escaped = self.pids(main_pid)
            killed.update(escaped)
            if not escaped or not kill(escaped, KILL_TIMEOUT):
                break
        return len(killed)

    def find_survivors(self, cleanup_timeout: float = 0.0) -> list[int]:
        """Return the pids of processes that have left the attempt's cgroup and still run.

        Call it after the main process has ended. It waits up to `cleanup_timeout` seconds for them to exit.
        """
        # Without its main process, every survivor is an orphan or descends from one.
        if self._orphans.has_no_new_orphans(self._snapshot_at_start):
            return []
        found = self._search_from_orphans()
        if found.escaped and cleanup_timeout:
            _wait_for_exit(found.escaped, cleanup_timeout)
            found = self._search_from_orphans()
        # `escaped` processes belong to this attempt. `unknown` ones might, because their owner can't be identified.
        return found.escaped + found.unknown

    def close(self) -> bool:
        """Stop tracking the attempt. Returns True if it has certainly left no process outside its cgroup."""
        # Give such processes time to exit. For example, `docker run` may still be removing its container.
        if survivors := self.find_survivors(KILL_TIMEOUT):
            log.warning(
                "processes outside of the task's control group keep running until the agent stops: pid %s",
                ", ".join(map(str, survivors)),
                extra={
                    "task_id": self._marker_variables.get("TASK_ID"),
                    "attempt": self._marker_variables.get("TASK_ATTEMPT"),
                },
            )
        self._orphans.release_tag(self.tag)
        return not survivors

    def _find(self, main_pid: int) -> _SearchResult:
        if read_process(main_pid) and self._owns(main_pid):
            return self._search(main_pid)
        if self._orphans.has_no_new_orphans(self._snapshot_at_start):
            return _SearchResult()
        return self._search_from_orphans()

    def _search_from_orphans(self) -> _SearchResult:
        """Find the attempt's processes after its main process has ended."""
        return self._search(_NO_MAIN_PROCESS)

    def _search(self, main_pid: int) -> _SearchResult:
        found = _SearchResult()
        checked: set[int] = set()
        new = self._orphans.pids()
        for _ in range(_MAX_SEARCH_ROUNDS):
            for pid in new:
                owned = self._owns(pid)
                if owned:
                    found.orphans.append(pid)
                elif owned is None:
                    found.unknown.append(pid)
            found.escaped = self._outside_cgroup([main_pid, *found.orphans] if main_pid else found.orphans)
            checked |= new
            # An orphan that has ended meanwhile has left its children to the fence.
            new = self._orphans.pids() - checked
            if not new:
                break
        found.unknown += new
        return found

    def _outside_cgroup(self, roots: list[int]) -> list[int]:
        """Return those of these processes and their descendants that are not in the attempt's group."""
        if not roots:
            return []
        family = with_descendants(roots, all_processes())
        return [pid for pid in family if self._slot_of(pid) != self._group.name and read_process(pid)]

    def _owns(self, pid: int) -> bool | None:
        """Return whether the attempt has started a process, or None if that is unknown."""
        if started_before(pid, self._started_at):
            return False
        slot = self._slot_of(pid)
        if slot not in ("", AGENT_CGROUP):
            return slot == self._group.name
        if self._marker_variables and has_variables(pid, self._marker_variables):
            return True
        if tag := read_tag(pid):
            return tag == self.tag
        if has_variables(pid, {"DTS_BOOT": self._marker_variables.get("DTS_BOOT", "")}):
            return False
        if pid in attempt_pids(self._group.parent):
            # /proc hides it, but it has not left its group.
            return False
        return None if read_process(pid) or is_hidden(pid) else False

    def _slot_of(self, pid: int) -> str:
        """Return the name of the process's group among those of this boot, or '' if it is elsewhere."""
        below_base = control_group(pid).partition(f"/{self._group.parent.name}/")[2]
        return below_base.partition("/")[0]


def abandoned_processes(since: float) -> list[int]:
    """Return the tagged processes that no fence or control group of dts can end, if they began after a Unix time."""
    moment = time.clock_gettime(time.CLOCK_BOOTTIME) - (time.time() - since)
    table = all_processes()
    watched = with_descendants((pid for pid in table if f"/{BOOT_CGROUP_PREFIX}" in control_group(pid)), table)
    return [pid for pid in table.keys() - watched if read_tag(pid) and not started_before(pid, moment)]


def _wait_for_exit(pids: list[int], seconds: float) -> None:
    deadline = time.monotonic() + seconds
    while time.monotonic() < deadline and any(map(read_process, pids)):
        select.select([], [], [], _POLL_INTERVAL)
