"""The hook for schedules with a `calendar`. The plug-in stage5_ops.calendars implements it. Internal."""

from collections.abc import Callable
from functools import cache
from types import ModuleType
from typing import Any, Protocol, TypeVar

from redis import Redis

from common.domain.errors import InvalidSchedule
from common.domain.schedules.schedule import Timetable
from common.domain.schedules.timing import WorkingDays
from common.process.plugins import plugin_modules
from common.store.keys import Keys

T = TypeVar("T", bound=Timetable)
CalendarLookup = Callable[[str], WorkingDays]
"""Returns the calendar with a name. Raises InvalidSchedule if it is missing or damaged, and Unavailable."""


class _Store(Protocol):
    @property
    def redis(self) -> Redis: ...

    @property
    def keys(self) -> Keys: ...


def stored_calendars(redis: Redis, keys: Keys) -> CalendarLookup:
    """Return a lookup that reads each calendar once. The plug-in is loaded only when it is called."""
    return cache(lambda name: _plugin().read_calendar(redis, keys, name))


def with_calendar(store: _Store, timetable: T) -> T:
    """Return the timetable with its calendar loaded, if it has one. Raises InvalidSchedule and Unavailable."""
    return timetable.loaded(stored_calendars(store.redis, store.keys)) if timetable.calendar else timetable


def expiring_calendars(store: _Store) -> list[dict[str, Any]]:
    """Return `name`, `until`, `expired` and the number of `schedules` for the calendars in use that end soon."""
    return list(_plugin().expiring_calendars(store))


@cache
def _plugin() -> ModuleType:
    for module in plugin_modules("working_days"):
        return module
    raise InvalidSchedule("calendar: the plug-in `calendars` is not installed; install dts again")
