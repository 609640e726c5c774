"""Computes how long a registry's answer is valid, by the local clock, from before the request was sent."""

import math
import threading

from common.clock import Clock


def clock_margin(seconds: float) -> float:
    """Return how much earlier the owner considers a lease as expired, because clocks differ and threads pause."""
    return min(max(0.5, seconds / 10), seconds / 3)


class LostEvent(threading.Event):
    """An event that is set explicitly, or automatically when leadership has not been renewed in time. Never cleared.

    Each check reads the clock, so it is correct even for a thread that was suspended.
    """

    def __init__(self, until: float, clock: Clock) -> None:
        super().__init__()
        self._until, self._clock = until, clock

    def extend(self, until: float) -> None:
        """Extend the leadership until this time. Has no effect after it was lost."""
        if not self.is_set():
            self._until = max(self._until, until)

    def is_set(self) -> bool:
        if self._clock.monotonic() >= self._until:
            self.set()
        return super().is_set()

    def wait(self, timeout: float | None = None) -> bool:
        end = math.inf if timeout is None else self._clock.monotonic() + timeout
        while not self.is_set():
            now = self._clock.monotonic()
            if now >= end:
                return False
            super().wait(min(end, self._until) - now)
        return True
