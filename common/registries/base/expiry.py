"""Computes how long a registry's reply is valid, by the local clock, from before the request was sent."""

import math
import threading

from common.clock import Clock


def clock_margin(seconds: float) -> float:
    """Return how much earlier the owner considers a lease as expired, because clocks differ and threads pause.

    That is a tenth of the lease's `seconds` or half a second, whichever is more, but at most a third of the lease.
    """
    return min(max(0.5, seconds / 10), seconds / 3)


class LostEvent(threading.Event):
    """An event that is set explicitly, or automatically when leadership has not been renewed in time. Never cleared.

    Each check reads the clock, so it is correct even for a thread that was suspended.
    """

    def __init__(self, until: float, clock: Clock) -> None:
        """Create the event "leadership is lost". It sets itself at the monotonic time `until`, unless extended."""
        super().__init__()
        self._expires_at = until
        self._clock = clock

    def extend(self, until: float) -> None:
        """Extend the leadership until this time. Has no effect after it was lost."""
        if not self.is_set():
            self._expires_at = max(self._expires_at, until)

    def is_set(self) -> bool:
        if self._clock.monotonic() >= self._expires_at:
            self.set()
        return super().is_set()

    def wait(self, timeout: float | None = None) -> bool:
        """Wait until the event is set or the leadership expires. Returns False if `timeout` ends first."""
        deadline = math.inf if timeout is None else self._clock.monotonic() + timeout
        while not self.is_set():
            now = self._clock.monotonic()
            if now >= deadline:
                return False
            super().wait(min(deadline, self._expires_at) - now)
        return True
