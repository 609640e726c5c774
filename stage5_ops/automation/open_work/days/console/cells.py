"""How the cells of the table of days are drawn."""

from collections.abc import Iterable, Iterator, Sequence
from itertools import groupby
from typing import NamedTuple

from stage5_ops.automation.open_work.days.model import Day, DayState, DayWork


class Span(NamedTuple):
    """A cell that covers the columns from the day `first` to that of `cell`."""

    cell: Day
    first: str
    columns: int


class HourBar(NamedTuple):
    """Consecutive hours with the same state."""

    state: DayState
    start: int
    hours: int


def look_of(cell: Day | DayWork) -> str:
    """Return which mark a cell or some work gets: `queued`, `outdated`, `waits`, or else its state."""
    if cell.get("inRepair"):
        return "queued"
    if cell.get("outdated"):
        return "outdated"
    return "waits" if cell["reason"] == "leader" else cell["state"]


def looks_among(cells: Iterable[Day]) -> set[str]:
    """Return the marks that the legend of these cells has to explain."""
    return set(map(look_of, cells))


def spans_of(days: Sequence[Day], period: str) -> Iterator[Span]:
    """Yield the cells of a row. If the job works on months, the days of a month share one."""
    for _, group in groupby(days, lambda cell: cell["day"][:7] if period == "month" else cell["day"]):
        cells = list(group)
        yield Span(cells[-1], cells[0]["day"], len(cells))


def hour_bars(hours: Sequence[DayState]) -> Iterator[HourBar]:
    """Yield the bars of the strip that shows the hours of a day."""
    start = 0
    for state, group in groupby(hours):
        count = len(list(group))
        yield HourBar(state, start, count)
        start += count
