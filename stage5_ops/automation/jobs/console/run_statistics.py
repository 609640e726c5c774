"""How often runs succeed, and how long they take. Internal."""

from collections.abc import Sequence
from dataclasses import dataclass

from common.domain.status import Status
from stage5_ops.base.runs import Run

DRAWN = 60


@dataclass(frozen=True, slots=True)
class Column:
    """A run in the chart. `height` is its duration, in percent of the longest."""

    task: Run
    took: float
    height: float


@dataclass(frozen=True, slots=True)
class Statistics:
    """`rate` is in percent. `median` and `slow` (the 95th percentile) are the seconds of successful runs."""

    rate: float | None
    median: float | None
    slow: float | None
    columns: Sequence[Column]


def statistics_of(runs: Sequence[Run]) -> Statistics:
    """Evaluate runs that are sorted newest first."""
    ended = [run for run in runs if run.status in (Status.SUCCESS, Status.FAILED)]
    succeeded = [run for run in ended if run.status is Status.SUCCESS]
    took = sorted(_duration(run) for run in succeeded if not run.from_step)
    return Statistics(
        100 * len(succeeded) / len(ended) if ended else None,
        _percentile(took, 0.5),
        _percentile(took, 0.95),
        _columns([run for run in ended if run.started_at][:DRAWN]),
    )


def _duration(run: Run) -> float:
    return run.seconds or 0.0


def _percentile(values: Sequence[float], part: float) -> float | None:
    """Return the value that this part of the sorted values does not exceed."""
    return values[min(len(values) - 1, int(part * len(values)))] if values else None


def _columns(runs: Sequence[Run]) -> list[Column]:
    """Return the runs for the chart, oldest first."""
    longest = max((_duration(run) for run in runs), default=0.0) or 1.0
    return [Column(run, _duration(run), max(3.0, 100 * _duration(run) / longest)) for run in reversed(runs)]
