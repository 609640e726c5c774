"""Reads the events of an iCalendar file as days, with the package `icalendar`, which is an extra."""

import re
from collections.abc import Iterator
from copy import deepcopy
from dataclasses import dataclass
from datetime import date, datetime, time, timedelta, tzinfo
from typing import IO, Any

from common.domain.errors import InvalidCalendar
from common.features.schedules.timetable import load_zone
from common.text.decoding import decode_text

DAY, MIDNIGHT = timedelta(days=1), time()
LARGEST = 10_000_000
MISSING = "importing a file needs the package `icalendar`. Install it: pip install 'dts-scheduler[holidays]'"
_OF_DAYS = frozenset({"DTSTART", "DTEND", "DURATION", "RRULE", "RDATE", "EXDATE", "RECURRENCE-ID"})
_EMPTY = re.compile(rf"^(EXRULE|{'|'.join(_OF_DAYS)})(;[^:\n]*)?:[ \t\r]*\n(?![ \t])", re.MULTILINE | re.IGNORECASE)
"""Some programs write every property, even without a value."""
# Some programs end a whole day at 23:59.
_LAST_MINUTE, _SHORTEST_DAY = time(23, 59), timedelta(hours=22, minutes=59)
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
    needs_zone: bool
    """Whether it is written in UTC, and may cover other whole days in the zone where it was made."""


def read_ics(file: IO[bytes]) -> str:
    """Return the text of an open file. Raises InvalidCalendar and BadText."""
    data = file.read(LARGEST + 1)
    if len(data) > LARGEST:
        raise InvalidCalendar(f"the file has more than {LARGEST:,} bytes. Export only the calendar with the holidays")
    # Long lines are joined before bad bytes are refused, because some programs fold them within a character.
    joined = re.sub(r"\r*\n[ \t]", "", decode_text(data, "the file", errors="surrogateescape"))
    text = decode_text(joined.encode(errors="surrogateescape"), "the file")
    return "\n".join(line.rstrip() for line in re.split(r"\r\n?|\n", text))


def read_events(text: str, first: date, last: date, timezone: str = "") -> list[Event]:
    """Return the events with their days from `first` to `last`. Raises InvalidCalendar."""
    try:
        from icalendar import Calendar
    except ImportError:
        raise InvalidCalendar(MISSING) from None
    try:
        load_zone(timezone or "UTC")
    except ValueError as error:
        raise InvalidCalendar(str(error)) from None
    text = text.strip()
    if text[:15].upper() != "BEGIN:VCALENDAR":
        raise InvalidCalendar("it is not an iCalendar file, which begins with BEGIN:VCALENDAR. Export it as .ics")
    if text[-13:].upper() != "END:VCALENDAR":
        raise InvalidCalendar("the file is incomplete: it does not end with END:VCALENDAR. Download it again")
    try:
        calendars: Any = Calendar.from_ical(_EMPTY.sub("", text).encode(), multiple=True)
    except _INVALID as error:
        raise InvalidCalendar(f"the file can't be read: {_line(error)}. Correct it, or export it again") from None
    return [event for calendar in calendars for event in _events_of(calendar, first, last, timezone) if event.days]


def _events_of(calendar: Any, first: date, last: date, timezone: str) -> Iterator[Event]:
    by_uid: dict[object, list[_EventReader]] = {}
    zone = timezone or calendar.get("X-WR-TIMEZONE")
    entries = _newest(calendar.walk("VEVENT"))
    cancelled = {_uid(entry) for entry in entries if "RECURRENCE-ID" not in entry}
    cancelled -= {_uid(entry) for entry in entries if "RECURRENCE-ID" not in entry and not _is_cancelled(entry)}
    changes = [entry for entry in entries if "RECURRENCE-ID" in entry]
    # A series is read before the changes of its repetitions.
    for entry in sorted(entries, key=lambda entry: "RECURRENCE-ID" in entry):
        if _is_cancelled(entry) or _uid(entry) in cancelled:
            continue
        try:
            reader, series = _EventReader(entry, zone), by_uid.setdefault(_uid(entry), [])
            if "RECURRENCE-ID" not in entry:
                series.append(reader)
                replaced = [change["RECURRENCE-ID"] for change in changes if change.get("UID") == entry.get("UID")]
                yield reader.event(replaced, first, last)
            elif not (series and all(version.has_dropped(entry) for version in series)):
                yield reader.event([], first, last)
        except _INVALID as error:
            title = _line(entry.get("SUMMARY", ""))
            raise InvalidCalendar(f"the event {title!r} can't be read: {_line(error)}. Correct or remove it") from None


def _newest(entries: list[Any]) -> list[Any]:
    """Leave out the entries that a higher SEQUENCE replaces. Equal ones stay: some feeds give all events one UID."""

    def identity(entry: Any) -> tuple[object, ...]:
        return (_uid(entry), *(value.to_ical() for value in _listed(entry, "RECURRENCE-ID")))

    highest = {identity(entry): _sequence(entry) for entry in sorted(entries, key=_sequence)}
    return [entry for entry in entries if _sequence(entry) == highest[identity(entry)]]


def _uid(entry: Any) -> object:
    return str(entry.get("UID", "")) or id(entry)


def _sequence(entry: Any) -> int:
    return number if isinstance(number := entry.get("SEQUENCE"), int) else 0


def _is_cancelled(entry: Any) -> bool:
    return str(entry.get("STATUS")).upper() == "CANCELLED"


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
        self._start, self._needs_zone = self._local(start), False
        if self._timed and start.tzname() == "UTC" and not self._has_only_whole_days():
            zone = str(zone_of_file or "UTC")
            self._zone = load_zone(zone).info
            self._start = self._local(start)
            # Feeds for all countries name UTC as their zone.
            self._needs_zone = zone.removeprefix("Etc/") in ("UTC", "GMT") and self._length() >= _SHORTEST_DAY

    def has_dropped(self, change: Any) -> bool:
        """Return whether this series is newer than the change of a repetition, and no longer has that repetition."""
        day = self._local(change["RECURRENCE-ID"].dt).date()
        return _sequence(self._entry) > _sequence(change) and all(start.date() != day for start in self._starts(day))

    def event(self, replaced: list[Any], first: date, last: date) -> Event:
        """Return the event without the repetitions that other entries replace."""
        entry, length = self._entry, self._length()
        if "EXRULE" in entry or any("RANGE" in value.params for value in replaced):
            raise ValueError("EXRULE and RANGE are not supported")
        excluded = {self._local(old.dt).date() for old in replaced}
        days: set[date] = set()
        whole: set[date] = set()
        for start in (start for start in self._starts(last) if start.date() not in excluded):
            end, day = start + length, max(start.date(), first)
            while day <= last and (midnight := datetime.combine(day, MIDNIGHT)) < end:
                days.add(day)
                if start <= midnight and end >= datetime.combine(day, _LAST_MINUTE):
                    whole.add(day)
                day += DAY
        categories = [str(name) for value in _listed(entry, "CATEGORIES") for name in value.cats]
        categories += _listed(entry, "X-APPLE-SPECIAL-DAY")
        title, description = (_line(" ".join(_listed(entry, name))) for name in ("SUMMARY", "DESCRIPTION"))
        texts = (title, " ".join(categories), description)
        return Event(*texts, frozenset(days), frozenset(whole), "RRULE" in entry, self._needs_zone)

    def _starts(self, last: date) -> set[datetime]:
        # Some programs copy the rule of a series into the change of one repetition.
        if "RECURRENCE-ID" in self._entry:
            return {self._start}
        excluded = {self._local(moment).date() for moment in self._dates("EXDATE")}
        starts = {self._start, *map(self._local, self._dates("RDATE")), *self._repetitions(last)}
        return {start for start in starts if start.date() not in excluded}

    def _has_only_whole_days(self) -> bool:
        end = (self._start + self._length()).time().replace(second=0)
        return self._start.time() == MIDNIGHT and end in (MIDNIGHT, _LAST_MINUTE)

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

        for rule in map(deepcopy, _listed(self._entry, "RRULE")):
            if rule.get("FREQ") not in (["YEARLY"], ["MONTHLY"], ["WEEKLY"], ["DAILY"]):
                raise ValueError("RRULE needs a FREQ of YEARLY, MONTHLY, WEEKLY or DAILY")
            if rule.get("INTERVAL", [1])[0] < 1:
                raise ValueError("the INTERVAL of RRULE must be at least 1")
            # Some programs write -1 for "no limit".
            if rule.get("COUNT", [1])[0] < 0:
                del rule["COUNT"]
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
