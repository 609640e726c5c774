"""ClockOperations: what the store does when its clock jumps (scripts/lib/clock.lua)."""

from dataclasses import dataclass
from typing import Any, Literal

from common.redis_client.connect import redis_errors
from common.store.base import BaseWriter, milliseconds

CLOCK_JUMP_THRESHOLD = 60.0
"""A change of the clock by up to this many seconds does not count as a jump."""
DAY = 86_400.0


@dataclass(frozen=True, slots=True)
class ClockJump:
    """A jump of the store's clock, from `before` to `after`. Times are seconds since 1970."""

    kind: Literal["ahead", "back", "gap"]
    """The direction of the jump. "gap" means that no process was running in between, so the clock may be right."""
    before: float
    after: float
    keep_until: float = 0.0
    """The time until which no old data is deleted."""


@dataclass(frozen=True, slots=True)
class ClockReading:
    """The store's time in seconds since 1970, and whether `do_clock_chores` has something to do."""

    now: float
    has_chores: bool


class ClockOperations(BaseWriter):
    """The operations that handle jumps of the store's clock.

    Thread-safe; raises Unavailable and Unanswered. Repeating a call is safe.
    """

    def retention_time(self) -> float:
        """Return the store's time for deciding which data is old enough to delete, in seconds since 1970.

        It is 0 while the clock may be wrong, so that no data counts as old.
        """
        now_ms = int(self._scripts.call("retention_time", "", [], []))
        return now_ms / 1000

    def do_clock_chores(self, measured: ClockJump | None = None) -> bool:
        """Do the next piece of work that depends on the clock. Returns whether more work is left.

        The script stores `measured`, a jump ahead that the caller has measured. It then resets some timers if the clock
        went back, and otherwise deletes expired keys.
        """
        times: list[str | int] = ["", ""]
        if measured:
            times = [milliseconds(measured.before), milliseconds(measured.after)]
        return bool(self._scripts.call("clock_chores", "", [], times))

    def last_clock_jump(self) -> ClockJump | None:
        """Return the last jump of the store's clock, however old it is."""
        with redis_errors():
            found: list[Any] = self._redis.hmget(self.keys.clock, ["jump", "from", "to", "keepUntil"])
        kind, *times_in_ms = found
        if not kind:
            return None
        before, after, keep_until = (float(ms or 0) / 1000 for ms in times_in_ms)
        return ClockJump(kind, before, after, keep_until)
