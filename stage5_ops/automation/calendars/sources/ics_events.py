"""Reads the events of an iCalendar file as days, with the package `icalendar`, which is an extra. Internal."""

import re
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import date, datetime, time, timedelta, tzinfo
from typing import IO, Any

from common.domain.errors import InvalidCalendar
from common.domain.schedules.timetable import load_zone
from common.domain.text import decode_text

DAY, MIDNIGHT = timedelta(days=1), time()
LARGEST = 10_000_000
MISSING = "importing a file needs the package `icalendar`. Install it: pip install 'dts-scheduler[holidays]'"
_OF_DAYS = frozenset({"DTSTART", "DTEND", "DURATION", "RRULE", "RDATE", "EXDATE", "RECURRENCE-ID"})
# icalendar raises all of these for invalid text.
_INVALID = (ValueError, TypeError, LookupError, AttributeError, OverflowError)


@dataclass(frozen=True, slots=True)
class Event:
    """An event with all its repetitions."""

    title: str
    categories: str
    description: str
    days: frozenset[date]
    """The days that it touches."""
    whole_days: frozenset[date]
    """The days that it covers from midnight to midnight."""
    repeats: bool


def read_ics(file: IO[bytes]) -> str:
    """Return the text of an open file. Raises InvalidCalendar and BadText."""
    data = file.read(LARGEST + 1)
    if len(data) > LARGEST:
        raise InvalidCalendar(f"the file has more than {LARGEST:,} bytes. Export only the calendar with the holidays")
    # Long lines are joined first, because some programs fold them within a character.
    return decode_text(re.sub(rb"\r?\n[ \t]", b"", data), "the file")


def read_events(text: str, first: date, last: date) -> list[Event]:
    """Return the events with their days from `first` to `last`. Raises InvalidCalendar."""
    try:
        from icalendar import Calendar
    except ImportError:
        raise InvalidCalendar(MISSING) from None
    text = text.strip()
    if text[:15].upper() != "BEGIN:VCALENDAR":
        raise InvalidCalendar("it is not an iCalendar file, which begins with BEGIN:VCALENDAR. Export it as .ics")
    if text[-13:].upper() != "END:VCALENDAR":
        raise InvalidCalendar("the file is incomplete: it does not end with END:VCALENDAR. Download it again")
    try:
        calendars: Any = Calendar.from_ical(text.encode(), multiple=True)
    except _INVALID as error:
        raise InvalidCalendar(f"the file can't be read: {_line(error)}. Correct it, or export it again") from None
    return [event for calendar in calendars for event in _events_of(calendar, first, last) if event.days]


def _events_of(calendar: Any, first: date, last: date) -> Iterator[Event]:
    entries = calendar.walk("VEVENT")
    changes = [entry for entry in entries if "RECURRENCE-ID" in entry]
    for entry in entries:
        if str(entry.get("STATUS")).upper() == "CANCELLED":
            continue
        own = [change["RECURRENCE-ID"] for change in changes if change.get("UID") == entry.get("UID")]
        try:
            reader = _EventReader(entry, calendar.get("X-WR-TIMEZONE"))
            yield reader.event([] if "RECURRENCE-ID" in entry else own, first, last)
        except _INVALID as error:
            title = _line(entry.get("SUMMARY", ""))
            raise InvalidCalendar(f"the event {title!r} can't be read: {_line(error)}. Correct or remove it") from None


class _EventReader:
    """Computes the days of one VEVENT in its local time. Raises one of _INVALID."""

    def __init__(self, entry: Any, zone_of_file: str | None) -> None:
        for name, problem in entry.errors:
            if not name or name.upper() in _OF_DAYS:
                raise ValueError(f"{name or 'a line'} is invalid ({problem})")
        if len(_listed(entry, "DTSTART")) != 1:
            raise ValueError("it needs exactly one DTSTART")
        start = entry["DTSTART"].dt
        self._entry, self._timed = entry, isinstance(start, datetime)
        self._zone: tzinfo | None = start.tzinfo if self._timed else None
        if zone_of_file and self._timed and start.tzname() == "UTC" and start.time() != MIDNIGHT:
            self._zone = load_zone(str(zone_of_file)).info
        self._start = self._local(start)

    def event(self, replaced: list[Any], first: date, last: date) -> Event:
        """Return the event without the repetitions that other entries replace."""
        entry, length = self._entry, self._length()
        if "EXRULE" in entry or any("RANGE" in value.params for value in replaced):
            raise ValueError("EXRULE and RANGE are not supported")
        excluded = {self._local(moment).date() for moment in (*self._dates("EXDATE"), *(old.dt for old in replaced))}
        starts = {self._start, *map(self._local, self._dates("RDATE")), *self._repetitions(last)}
        days: set[date] = set()
        whole: set[date] = set()
        for start in (start for start in starts if start.date() not in excluded):
            end, day = start + length, max(start.date(), first)
            while day <= last and (midnight := datetime.combine(day, MIDNIGHT)) < end:
                days.add(day)
                # Some programs end a whole day at 23:59.
                if start <= midnight and end >= datetime.combine(day, time(23, 59)):
                    whole.add(day)
                day += DAY
        categories = [str(name) for value in _listed(entry, "CATEGORIES") for name in value.cats]
        categories += _listed(entry, "X-APPLE-SPECIAL-DAY")
        title, description = (_line(" ".join(_listed(entry, name))) for name in ("SUMMARY", "DESCRIPTION"))
        return Event(title, " ".join(categories), description, frozenset(days), frozenset(whole), "RRULE" in entry)

    def _length(self) -> timedelta:
        entry = self._entry
        length: timedelta = entry["DURATION"].dt if "DURATION" in entry else timedelta()
        if "DTEND" in entry:
            length = self._local(entry["DTEND"].dt) - self._start
        if length < timedelta():
            raise ValueError("it ends before it begins")
        return length or (timedelta(seconds=1) if self._timed else DAY)

    def _repetitions(self, last: date) -> Iterator[datetime]:
        from dateutil.rrule import rrulestr

        for rule in _listed(self._entry, "RRULE"):
            if rule.get("FREQ") not in (["YEARLY"], ["MONTHLY"], ["WEEKLY"], ["DAILY"]):
                raise ValueError("RRULE needs a FREQ of YEARLY, MONTHLY, WEEKLY or DAILY")
            if rule.get("INTERVAL", [1])[0] < 1:
                raise ValueError("the INTERVAL of RRULE must be at least 1")
            # dateutil refuses an UNTIL of another type than DTSTART, which many files have.
            end = min([datetime.combine(last, time.max), *map(self._local, rule.pop("UNTIL", ()))])
            yield from rrulestr(rule.to_ical().decode(), dtstart=self._start).between(self._start, end, inc=True)

    def _dates(self, name: str) -> list[Any]:
        return [value.dt for line in _listed(self._entry, name) for value in line.dts]

    def _local(self, moment: object) -> datetime:
        if isinstance(moment, datetime):
            return (moment.astimezone(self._zone) if moment.tzinfo and self._zone else moment).replace(tzinfo=None)
        if isinstance(moment, date):
            return datetime.combine(moment, MIDNIGHT)
        raise ValueError("it has a period or a time where a date is needed")


def _listed(entry: Any, name: str) -> list[Any]:
    """Return all values of a property; icalendar makes a list only of several."""
    found = entry.get(name, [])
    return found if isinstance(found, list) else [found]


def _line(text: object) -> str:
    """Return the text as one short line without control characters."""
    return " ".join("".join(char if char.isprintable() else " " for char in str(text)[:200]).split())
