"""Terminator: ends all processes in an enclosure, and returns the proof. Internal."""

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
        self._first: float | None = None
        self._first_kill: float | None = None

    @property
    def has_killed(self) -> bool:
        return self._first_kill is not None

    def terminate(self, *, skip_main: bool = False) -> None:
        """Send TERM to all processes. For `skip_main` see Enclosure.signal."""
        self._first = self._first or time.monotonic()
        self._note("TERM", self._process_group.signal(signal.SIGTERM, skip_main=skip_main))
        # Stopped processes handle TERM only when they continue.
        self._process_group.signal(signal.SIGCONT)

    def kill(self) -> None:
        """Kill all processes. Blocks until none is left, for about a second at most."""
        now = time.monotonic()
        self._first, self._first_kill = self._first or now, self._first_kill or now
        self._note("KILL", self._process_group.kill(KILL_TIMEOUT))

    def kill_escaped(self, cleanup_timeout: float = KILL_TIMEOUT) -> None:
        """Kill the processes that have left the enclosure. See Enclosure.kill_escaped."""
        now = time.monotonic()
        if count := self._process_group.kill_escaped(cleanup_timeout):
            self._first = self._first or now
            self._first_kill = self._first_kill or now
            self._note("KILL", count)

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
            seconds=None if self._first is None else ended_at - self._first,
            after_kill=None if self._first_kill is None else ended_at - self._first_kill,
        )

    def _note(self, name: str, count: int) -> None:
        if count:
            self._signals.append((name, count))
