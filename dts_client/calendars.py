"""Calendars of working days for schedules, by the REST API. docs/calendars.md explains them."""

from collections.abc import Iterable, Mapping
from datetime import date, datetime

from dts_client.errors import Rejected
from dts_client.http import Document, Http
from dts_client.resources import item_path, read_item

PATH = "/api/v1/calendars"
Day = date | str
Days = Iterable[Day] | Mapping[date, str] | Mapping[str, str]
"""Dates, or ranges like "2027-10-01/2027-10-07"; as a mapping, with the name of each."""


class Calendars:
    """Calendars, which are returned as dicts. Thread-safe.

    Raises Refused, whose text says how to correct the request, Unavailable and Unanswered.
    """

    _http: Http

    def put_calendar(
        self,
        name: str,
        *,
        holidays: Days = (),
        workdays: Days = (),
        weekend: Iterable[str] = ("SAT", "SUN"),
        valid_until: Day | None = None,
        description: str = "",
    ) -> Document:
        """Create or replace a calendar. `workdays` are weekend days on which people work. Repeating it changes nothing.

        `put_calendar("cn", holidays={"2027-10-01": "National Day"}, workdays=["2027-10-09"], valid_until="2027-12-31")`
        """
        fields = {
            "description": description,
            "holidays": _days(holidays, "holidays"),
            "workdays": _days(workdays, "workdays"),
            "weekend": weekend if isinstance(weekend, str) else list(weekend),
            "validUntil": valid_until and _day(valid_until, "valid_until"),
        }
        return self._http.ask("PUT", item_path(PATH, name), fields)

    def calendar(self, name: str) -> Document | None:
        """Return a calendar with the `schedules` that use it and its `warnings`, or None if it does not exist."""
        return read_item(self._http, PATH, name)

    def calendars(self) -> list[Document]:
        """Return all calendars without their days, sorted by name."""
        return list(self._http.ask("GET", PATH)["calendars"])

    def delete_calendar(self, name: str) -> None:
        """Delete a calendar. While schedules use it, this raises Refused with the code CALENDAR_IN_USE."""
        self._http.ask("DELETE", item_path(PATH, name))


def _days(days: Days, field: str) -> list[str] | dict[str, str]:
    if isinstance(days, str | date):
        raise Rejected(f"{field}: takes a list or a dict, like [{str(days)!r}]")
    if isinstance(days, Mapping):
        return {_day(day, field): name for day, name in days.items()}
    return [_day(day, field) for day in days]


def _day(day: Day, field: str) -> str:
    if isinstance(day, datetime):
        raise Rejected(f"{field}: the day of a datetime depends on the time zone. Pass its .date()")
    return day.isoformat() if isinstance(day, date) else day
