"""The runs that schedules will start in the next 24 hours."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from itertools import islice
from typing import TypedDict

from common.domain.errors import InvalidSchedule
from common.features.schedules import stage5
from common.features.schedules.store import StoredSchedule
from common.features.schedules.timing import WorkingDays, format_time, parse_time
from common.store.tasks import TaskStore
from stage5_ops.base.store.pauses import PausedTimes, read_paused_times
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
    fields = StoredSchedule.schedule_id, StoredSchedule.next, StoredSchedule.spec_json, StoredSchedule.paused_until
    found = read_schedules(store, list(owner_of), *fields, strict=False)
    end = format_time(now + DAY)
    due = [stored for stored in found if stored.next and stored.next < end]
    due.sort(key=lambda stored: (stored.next, stored.schedule_id))
    calendars = stage5.stored_calendars(store.redis, store.keys)
    rows = []
    shown = due[:MOST_SCHEDULES]
    pauses = read_paused_times(store, [owner_of[stored.schedule_id].id for stored in shown])
    for stored, of_owner in zip(shown, pauses, strict=True):
        paused = of_owner.with_own_pause(stored)
        owner = owner_of[stored.schedule_id]
        # A schedule that can't be read is listed as failing.
        with suppress(InvalidSchedule, ValueError):
            if times := list(islice(_times(stored, calendars, paused, now), 1 if only_next else MOST_TIMES + 1)):
                frequent = len(times) > MOST_TIMES
                listed = times[:1] if frequent else times
                rows.append(PlannedRow(owner=owner.id, kind=owner.kind, times=listed, frequent=frequent))
    rows.sort(key=lambda row: row["times"][0])
    return Planned(rows=rows, more=len(due[MOST_SCHEDULES:]))


def _times(
    stored: StoredSchedule, calendars: Callable[[str], WorkingDays], paused: PausedTimes, now: int
) -> Iterator[int]:
    """Yield the schedule's times in the next 24 hours, except those that a pause will leave out."""
    timing = stored.schedule.loaded(calendars).timing
    time = paused.first_free(timing, parse_time(stored.next))
    while time is not None and time < now + DAY:
        yield time
        time = paused.first_free(timing, timing.next(max(now, time)))
