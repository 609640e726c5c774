"""The runs that schedules will start in the next 24 hours. Internal."""

from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from itertools import islice, takewhile
from typing import TypedDict

from common.domain.errors import InvalidSchedule
from common.features.schedules import stage5
from common.features.schedules.store import StoredSchedule
from common.features.schedules.timing import WorkingDays, format_time, parse_time
from common.store.tasks import TaskStore
from stage5_ops.base.store.schedules import read_schedules
from stage5_ops.history.runs.recent import Owner

DAY = 86_400
MOST_TIMES = 6
"""A schedule with more times in 24 hours is frequent."""
MOST_SCHEDULES = 500
"""The times of further schedules are not computed, because that would slow the page."""


class PlannedRow(TypedDict):
    """A schedule, by the job that it starts or else by its own id. Times are seconds since 1970."""

    owner: str
    kind: str
    times: list[int]
    frequent: bool
    """If so, `times` has only the next one."""


class Planned(TypedDict):
    """The schedules that are due first, and how many `more` are due within 24 hours."""

    rows: list[PlannedRow]
    more: int


def read_planned(store: TaskStore, owners: Mapping[Owner, Sequence[str]], now: int, *, only_next: bool) -> Planned:
    """Return the times of the owners' schedules. A runner may see `only_next`, because more reveal the schedule."""
    owner_of = {schedule_id: owner for owner, schedule_ids in owners.items() for schedule_id in schedule_ids}
    fields = StoredSchedule.schedule_id, StoredSchedule.next, StoredSchedule.spec_json
    found = read_schedules(store, list(owner_of), *fields, strict=False)
    end = format_time(now + DAY)
    due = [stored for stored in found if stored.next and stored.next < end]
    due.sort(key=lambda stored: (stored.next, stored.schedule_id))
    calendars = stage5.stored_calendars(store.redis, store.keys)
    rows = []
    for stored in due[:MOST_SCHEDULES]:
        owner = owner_of[stored.schedule_id]
        # A schedule that can't be read is listed as failing.
        with suppress(InvalidSchedule, ValueError):
            later = [] if only_next else _later_times(stored, calendars, now)
            frequent = len(later) >= MOST_TIMES
            times = [parse_time(stored.next), *([] if frequent else later)]
            rows.append(PlannedRow(owner=owner.id, kind=owner.kind, times=times, frequent=frequent))
    return Planned(rows=rows, more=len(due[MOST_SCHEDULES:]))


def _later_times(stored: StoredSchedule, calendars: Callable[[str], WorkingDays], now: int) -> list[int]:
    """Return up to MOST_TIMES times that follow the schedule's next one."""
    times = stored.schedule.loaded(calendars).timing.times(max(now, parse_time(stored.next)))
    return list(islice(takewhile(lambda time: time < now + DAY, times), MOST_TIMES))
