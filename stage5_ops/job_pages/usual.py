"""Internal. How long the runs of a job usually take, and whether one took much longer."""

from collections.abc import Mapping, Sequence
from datetime import datetime
from statistics import median
from typing import Any

COMPARED, FEWEST = 30, 5
"""Usual is the median of the successful runs among so many earlier ones. With fewer than FEWEST, nothing is usual."""
FACTOR, MARGIN = 2.0, 5.0
"""A run is slow if it takes this many times as long as usual, and also this many seconds longer."""

Run = Mapping[str, Any]


def duration_of(run: Run, now: float | None = None) -> float | None:
    """Return the seconds from the start of a run to its end or, while it runs, until `now`."""
    if not run.get("startedAt"):
        return None
    finished = run.get("finishedAt") and datetime.fromisoformat(run["finishedAt"]).timestamp()
    end = now if run["status"] == "RUNNING" else finished if run["status"] != "PENDING" else None
    return max(0.0, end - datetime.fromisoformat(run["startedAt"]).timestamp()) if end else None


def usual_duration(earlier: Sequence[Run]) -> float | None:
    """Return the usual seconds after these runs, which are sorted newest first."""
    durations = [duration_of(one) for one in earlier[:COMPARED] if one["status"] == "SUCCESS"]
    known = [one for one in durations if one is not None]
    return round(median(known), 3) if len(known) >= FEWEST else None


def times_usual(seconds: float | None, usual: float | None) -> float | None:
    """Return how many times as long as usual a run took, or None if it was not slow."""
    if seconds is None or not usual or seconds < max(FACTOR * usual, usual + MARGIN):
        return None
    factor = seconds / usual
    return round(factor, 1) if factor < 10 else round(factor)
