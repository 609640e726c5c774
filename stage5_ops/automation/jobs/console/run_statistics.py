"""How often runs succeed, and how long they take."""

from collections.abc import Sequence
from dataclasses import dataclass
from statistics import median_high

from common.domain.status import Status
from stage5_ops.base.runs import Run


@dataclass(frozen=True, slots=True)
class Statistics:
    """`rate` is the percentage of the ended runs that have succeeded, and `median` the seconds that those took."""

    rate: float | None
    median: float | None


def statistics_of(runs: Sequence[Run]) -> Statistics:
    """Evaluate runs. One that began at a later step does not count for the duration."""
    ended = [run for run in runs if run.status in (Status.SUCCESS, Status.FAILED)]
    succeeded = [run for run in ended if run.status is Status.SUCCESS]
    durations = [run.seconds or 0.0 for run in succeeded if not run.from_step]
    return Statistics(
        rate=100 * len(succeeded) / len(ended) if ended else None,
        median=median_high(durations) if durations else None,
    )
