"""ClockOperations: what the store does when its clock jumps (scripts/clock.lua). Internal."""

from dataclasses import dataclass
from typing import Any, Literal

from common.store.writing import TaskWriter, milliseconds
from common.transports.redis.client import redis_errors

SMALL_STEP = 60.0
"""A change of the clock by up to so many seconds is not a jump."""
DAY = 86_400.0


@dataclass(frozen=True, slots=True)
class ClockJump:
    """Times are seconds since 1970."""

    kind: Literal["ahead", "back", "gap"]
    """In a gap no process was running, so the clock may be right."""
    before: float
    after: float
    keep_until: float = 0.0
    """Until when deletion waits."""


@dataclass(frozen=True, slots=True)
class ClockReading:
    """The store's time in seconds since 1970, and whether `do_clock_chores` has something to do."""

    now: float
    has_chores: bool


class ClockOperations(TaskWriter):
    """Thread-safe; raises Unavailable and Unanswered. Repeating a call is safe."""

    def retention_time(self) -> float:
        """Return the store's time for deleting old data. It is 0 while the clock may be wrong, so nothing is old."""
        return int(self._scripts.call("retention_time", "", [], [])) / 1000

    def do_clock_chores(self, measured: ClockJump | None = None) -> bool:
        """Store a jump ahead, reset some timers after a step back, or delete expired keys. Returns whether to go on."""
        times: list[str | int] = [milliseconds(measured.before), milliseconds(measured.after)] if measured else ["", ""]
        return bool(self._scripts.call("clock_chores", "", [], times))

    def last_clock_jump(self) -> ClockJump | None:
        """Return the last jump of the store's clock, however old it is."""
        with redis_errors():
            found: list[Any] = self._redis.hmget(self.keys.clock, ["jump", "from", "to", "keepUntil"])
        return ClockJump(found[0], *(float(ms or 0) / 1000 for ms in found[1:])) if found[0] else None
