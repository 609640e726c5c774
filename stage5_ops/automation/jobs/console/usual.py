"""Internal. How long the runs of a job usually take, and whether one took much longer."""

from collections.abc import Sequence
from statistics import median

from common.domain.status import Status
from common.text.timestamps import to_seconds
from stage5_ops.base.runs import Run

COMPARED, FEWEST = 30, 5
"""Usual is the median of the successful runs among so many earlier ones. With fewer than FEWEST, nothing is usual."""
FACTOR, MARGIN = 2.0, 5.0
"""A run is slow if it takes this many times as long as usual, and also this many seconds longer."""


def duration_of(run: Run, now: float | None = None) -> float | None:
    """Return the seconds from the start of a run to its end or, while it runs, until `now`."""
    if run.status is Status.RUNNING and run.started_at and now:
        return max(0.0, now - to_seconds(run.started_at))
    return None if run.status in (Status.PENDING, Status.RUNNING) or run.seconds is None else max(0.0, run.seconds)


def usual_duration(earlier: Sequence[Run]) -> float | None:
    """Return the usual seconds after these runs, which are sorted newest first."""
    durations = [duration_of(one) for one in earlier[:COMPARED] if one.status is Status.SUCCESS]
    known = [one for one in durations if one is not None]
    return round(median(known), 3) if len(known) >= FEWEST else None


def times_usual(seconds: float | None, usual: float | None) -> float | None:
    """Return how many times as long as usual a run took, or None if it was not slow."""
    if seconds is None or not usual or seconds < max(FACTOR * usual, usual + MARGIN):
        return None
    factor = seconds / usual
    return round(factor, 1) if factor < 10 else round(factor)
