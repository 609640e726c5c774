"""How long the runs of a job usually take, and whether one took much longer."""

from collections.abc import Sequence
from statistics import median

from common.domain.status import Status
from common.features.stage5.manual_waits import seconds_worked
from common.text.timestamps import from_seconds
from stage5_ops.base.runs import Run

COMPARED, FEWEST = 30, 5
"""Usual is the median of the successful runs among so many earlier ones. With fewer than FEWEST, nothing is usual."""
FACTOR, MARGIN = 2.0, 5.0
"""A run is slow if it takes this many times as long as usual, and also this many seconds longer."""


def duration_of(run: Run, now: float | None = None) -> float | None:
    """Return the seconds from the start of a run to its end or, while it runs, until `now`.

    Waits for people are left out. While the run waits for an approval, its duration is unknown.
    """
    if run.status is Status.RUNNING and run.started_at and now and not run.waits_for_approval:
        return max(0.0, seconds_worked(run.manual_waits, run.started_at, from_seconds(now)) or 0.0)
    return None if run.status in (Status.PENDING, Status.RUNNING) or run.seconds is None else max(0.0, run.seconds)


def usual_duration(earlier: Sequence[Run]) -> float | None:
    """Return the usual seconds after these runs, which are sorted newest first."""
    whole = [run for run in earlier[:COMPARED] if not run.from_step]
    return usual_of([duration_of(run) for run in whole if run.status is Status.SUCCESS])


def usual_of(durations: Sequence[float | None]) -> float | None:
    """Return the median of the known durations, if there are enough."""
    known = [duration for duration in durations if duration is not None]
    return round(median(known), 3) if len(known) >= FEWEST else None


def times_usual(seconds: float | None, usual: float | None) -> float | None:
    """Return how many times as long as usual a run took, or None if it was not slow."""
    if seconds is None or not usual or seconds < max(FACTOR * usual, usual + MARGIN):
        return None
    factor = seconds / usual
    return round(factor, 1) if factor < 10 else round(factor)
