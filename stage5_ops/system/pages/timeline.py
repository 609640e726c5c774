"""The scale of the start page's timeline. Internal."""

from dataclasses import dataclass

from common.domain.schedules.timing import format_time

HOUR, HOURS = 3600, 49
"""It spans the present hour, and 24 on each side. console.css has as many columns."""
NARROWEST = 0.6
"""The least width of a bar, in percent."""


@dataclass(frozen=True, slots=True)
class Scale:
    """Converts seconds since 1970 to lengths in SVG."""

    now: float

    @property
    def start(self) -> int:
        return (int(self.now) // HOUR - 24) * HOUR

    @property
    def hours(self) -> list[int]:
        """The time of each column that has a label, and 0 for the others."""
        return [self.start + hour * HOUR if hour % 6 == 3 else 0 for hour in range(HOURS)]

    def x(self, time: float) -> str:
        return f"{self._percent(time):.1f}%"

    def bar(self, start: float, end: float) -> dict[str, str]:
        """Return `x` and `width` of a run. A short one is widened to the left, so that it stays in the past."""
        right = max(NARROWEST, self._percent(end or self.now))
        left = min(self._percent(start), right - NARROWEST)
        return {"x": f"{left:.1f}%", "width": f"{right - left:.1f}%"}

    stamp = staticmethod(format_time)

    def _percent(self, time: float) -> float:
        return max(0.0, 100 * (time - self.start) / (HOURS * HOUR))
