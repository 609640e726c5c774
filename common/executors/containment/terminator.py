"""Terminator: ends all processes in a process group, and returns proof that they have ended."""

import signal
import time

from common.domain.result import TerminationProof
from common.executors.containment.process_group import ProcessGroup
from common.executors.containment.stale_groups import KILL_TIMEOUT

_MAX_KILL_ROUNDS = 10
"""How often `Terminator.kill_until_empty` kills, about a second each."""


class Terminator:
    """Signals all processes of an attempt, and proves that they have ended. Used by the attempt's thread only."""

    def __init__(self, process_group: ProcessGroup) -> None:
        self._process_group = process_group
        self._signals: list[tuple[str, int]] = []
        self._first_signal_at: float | None = None
        self._first_kill_at: float | None = None

    @property
    def has_killed(self) -> bool:
        return self._first_kill_at is not None

    def terminate(self, *, skip_main: bool = False) -> None:
        """Send TERM to all processes. For `skip_main` see ProcessGroup.signal."""
        self._first_signal_at = self._first_signal_at or time.monotonic()
        self._record_signal("TERM", self._process_group.signal(signal.SIGTERM, skip_main=skip_main))
        # Stopped processes handle TERM only when they continue.
        self._process_group.signal(signal.SIGCONT)

    def kill(self) -> None:
        """Kill all processes. Blocks until none is left, for about a second at most."""
        now = time.monotonic()
        self._first_signal_at = self._first_signal_at or now
        self._first_kill_at = self._first_kill_at or now
        self._record_signal("KILL", self._process_group.kill(KILL_TIMEOUT))

    def kill_escaped(self, cleanup_timeout: float = KILL_TIMEOUT) -> None:
        """Kill the processes that have left the group. See ProcessGroup.kill_escaped."""
        now = time.monotonic()
        if count := self._process_group.kill_escaped(cleanup_timeout):
            self._first_signal_at = self._first_signal_at or now
            self._first_kill_at = self._first_kill_at or now
            self._record_signal("KILL", count)

    def kill_until_empty(self) -> int:
        """Kill the remaining processes repeatedly. Returns how many are left after about ten seconds."""
        for _ in range(_MAX_KILL_ROUNDS):
            if not self._process_group.count_alive():
                return 0
            self.kill()
        return self._process_group.count_alive()

    def proof(self, *, ended_at: float, certain: bool) -> TerminationProof:
        """Return the proof for the task's history. `ended_at` is the monotonic time at which no process was left."""
        if not self._signals:
            return TerminationProof(self._process_group.tracking_method, certain)
        return TerminationProof(
            self._process_group.tracking_method,
            certain,
            tuple(self._signals),
            seconds=None if self._first_signal_at is None else ended_at - self._first_signal_at,
            after_kill=None if self._first_kill_at is None else ended_at - self._first_kill_at,
        )

    def _record_signal(self, signal_name: str, process_count: int) -> None:
        if process_count:
            self._signals.append((signal_name, process_count))
