"""Puts the planned runs in order of time, for the start page."""

from dataclasses import dataclass

from stage5_ops.history.runs.planned import Planned, PlannedRow

SOON = 3600
"""A frequent schedule that begins later than this, in seconds, may run only at night. So it is listed at its time."""


@dataclass(frozen=True, slots=True)
class Agenda:
    """What starts at each time. The `frequent` schedules are listed separately, because they would hide the others."""

    times: list[tuple[int, list[PlannedRow]]]
    frequent: list[PlannedRow]
    more: int


def agenda_of(planned: Planned, now: float) -> Agenda:
    """Sort the planned runs. Those with the same time share an entry."""
    by_time: dict[int, list[PlannedRow]] = {}
    frequent = []
    for row in sorted(planned["rows"], key=lambda row: row["owner"]):
        if row["frequent"] and row["times"][0] <= now + SOON:
            frequent.append(row)
            continue
        for time in row["times"]:
            by_time.setdefault(time, []).append(row)
    return Agenda(sorted(by_time.items()), frequent, planned["more"])
