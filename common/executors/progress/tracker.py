"""ProgressTracker: turns the values of one attempt into updates, with an estimate of the time left."""

import math
from dataclasses import replace

from common.domain.progress import MAX_SECONDS_LEFT, ProgressUpdate
from dts_client.checkpoints import fraction_of

INITIAL_VALUE_SECONDS = 2.0
"""A first value within so many seconds says where the attempt begins, and not how fast it is."""


class ProgressTracker:
    """`text` is the value that the attempt has got at the time `began`. Times are monotonic. For one thread."""

    def __init__(self, text: str, began: float) -> None:
        self.text = text
        self.update = ProgressUpdate(0)
        self._base_time = began
        self._base_fraction = fraction_of(text) or 0.0
        self._last_fraction: float | None = None

    def keep(self, text: str, now: float) -> None:
        """Take a valid value that differs from the last one."""
        self.text = text
        left = self._estimate(fraction_of(text), now)
        self.update = replace(self.update, number=self.update.number + 1, text=text, seconds_left=left)

    def describe(self, *, has_artifacts: bool | None, started_over: bool) -> None:
        """Add to the value that was just kept what it says about the attempt's artifacts."""
        self.update = replace(self.update, has_artifacts=has_artifacts, started_over=started_over)

    def drop(self, flaw: str) -> None:
        """Record why a value was refused."""
        if flaw != self.update.flaw:
            self.update = replace(self.update, number=self.update.number + 1, flaw=flaw)

    def _estimate(self, fraction: float | None, now: float) -> int | None:
        """Return the seconds left, at the speed of this attempt alone."""
        if fraction is None:
            return None
        seconds = now - self._base_time
        gained = fraction - self._base_fraction
        last = self._last_fraction
        self._last_fraction = fraction
        if last is None or fraction < last:
            # Later estimates leave out the task's preparations, or an earlier phase with a count of its own.
            self._base_time = now
            self._base_fraction = fraction
            if last is not None or seconds < INITIAL_VALUE_SECONDS:
                return None
        if gained <= 0:
            return None
        return math.ceil(min(MAX_SECONDS_LEFT, seconds * (1 - fraction) / gained))
