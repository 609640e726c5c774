"""The checks of calendars for `dts doctor`. Internal."""

from collections.abc import Iterator
from contextlib import suppress

from common.domain.errors import InvalidSchedule
from common.process.settings import Settings
from common.store.tasks import TaskStore
from dts_tools.doctor.verdicts import CheckResult, bad, ok, warn
from stage5_ops.automation.calendars.store import CalendarStore
from stage5_ops.automation.calendars.working_days import read_calendar

SECTION = "calendars"


def checks(store: TaskStore, _settings: Settings) -> Iterator[CheckResult]:
    """Yield the checks of the calendars that schedules use. Raises Unavailable."""
    calendars = CalendarStore(store)
    for name in calendars.names():
        if schedule_ids := calendars.schedules(name):
            yield from _checks_of(store, name, schedule_ids)


def _checks_of(store: TaskStore, name: str, schedule_ids: list[str]) -> Iterator[CheckResult]:
    title, now = f"calendar {name}", store.now()
    try:
        days = read_calendar(store.redis, store.keys, name)
    except InvalidSchedule as error:
        yield bad(title, str(error), "its schedules start no runs until you write it again")
        return
    yield ok(title, "it can be read")
    for stored in filter(None, store.schedules(schedule_ids)):
        # A schedule that can't be read is reported by the check of the data.
        with suppress(InvalidSchedule):
            seen, _, advice = days.left_out(stored.schedule.timing, now).partition(". ")
            if seen:
                yield warn(f"schedule {stored.due.schedule_id}", seen, advice)
