"""Builds a calendar from an iCalendar file. The format doesn't say which events are days off."""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from datetime import date

from common.domain.errors import InvalidCalendar
from stage5_ops.automation.calendars.editing import as_ranges, changed
from stage5_ops.automation.calendars.model import Calendar
from stage5_ops.automation.calendars.sources.ics_events import Event, read_events
from stage5_ops.automation.calendars.sources.imported import Imported, some

REST = "*"
YEARS_AHEAD = 10
SortedEvents = tuple[list[Event], list[Event], list[Event]]
"""The days off, the working days, and the events that are left out."""


@dataclass(frozen=True, slots=True)
class Selection:
    """The texts by which the user says what the events are, and the zone for times that are written in UTC."""

    days_off: Sequence[str] = ()
    working_days: Sequence[str] = ()
    ignore: Sequence[str] = ()
    timezone: str = ""
    ask: Callable[[list[Event]], SortedEvents] | None = None
    """Lets a person sort the events, if there is no text for days off."""


def import_ics(
    text: str, selection: Selection, base: Calendar, this_year: int, valid_until: date | None = None
) -> Imported:
    """Return the calendar from the previous year on, with the weekend of `base`. Raises InvalidCalendar."""
    last_year = max(this_year + YEARS_AHEAD, valid_until.year + 1 if valid_until else 0)
    events = read_events(text, date(this_year - 1, 1, 1), date(last_year, 12, 31), selection.timezone)
    if not events:
        raise InvalidCalendar(f"the file has no event from {this_year - 1} to {last_year}. Export it again")
    off, working, others = _sorted_out(events, selection)
    if not selection.timezone and (unclear := [event for event in (*off, *working) if event.needs_zone]):
        raise InvalidCalendar(
            f"these events have times in UTC, so their days depend on the time zone: {_titles(unclear)}. "
            "Give the zone of the calendar, like --timezone Asia/Shanghai"
        )
    holidays = {day: event.title for event in off for day in event.whole_days}
    workdays = {day: event.title for event in working for day in event.days}
    if both := sorted(holidays.keys() & workdays):
        titles = f"{holidays[both[0]]!r} and {workdays[both[0]]!r}"
        raise InvalidCalendar(f"{both[0]} is a day off and a working day: {titles}. Leave one out with --ignore TEXT")
    if not (holidays or workdays):
        raise InvalidCalendar(f"no selected event covers a whole day. The file has: {_titles(events)}")
    notes = list(_notes(off, others, base, selection))
    until = valid_until or _last_known_day([*working, *(event for event in off if event.whole_days)], this_year)
    if not valid_until:
        notes.append(f"the file seems complete until {until}. If that is wrong, give --valid-until DAY")
    calendar = changed(
        base,
        holidays=as_ranges(holidays),
        workdays=as_ranges({day: title for day, title in workdays.items() if base.is_weekend(day)}),
        validUntil=str(until),
    )
    return Imported(calendar, notes, frozenset(workdays))


def _sorted_out(events: list[Event], selection: Selection) -> SortedEvents:
    """Sort the events by the user's texts or answers. dts never guesses what a title means."""
    if selection.working_days and not selection.days_off:
        raise InvalidCalendar("--working-days needs --days-off TEXT, or --days-off '*' for all other events")
    texts_off = [text for text in selection.days_off if text != REST]
    for text in (*texts_off, *selection.working_days):
        if not any(_matches(event, [text]) for event in events):
            raise InvalidCalendar(f"no event has the text {text!r}. The file has: {_titles(events)}")
    events = [event for event in events if not _matches(event, selection.ignore)]
    if not selection.days_off:
        return _asked(events, selection)
    working = [event for event in events if _matches(event, selection.working_days)]
    if both := [event for event in working if _matches(event, texts_off)]:
        raise InvalidCalendar(f"--days-off and --working-days both select {_titles(both)}. Give longer texts")
    rest = [event for event in events if not _matches(event, selection.working_days)]
    if REST in selection.days_off:
        return rest, working, []
    off = [event for event in rest if _matches(event, texts_off)]
    return off, working, [event for event in rest if not _matches(event, texts_off)]


def _asked(events: list[Event], selection: Selection) -> SortedEvents:
    if selection.ask and events:
        return selection.ask(events)
    raise InvalidCalendar(
        "the file doesn't say which events are days off. Name them by a part of their titles with --days-off TEXT, or "
        f"give --days-off '*' for all. In a terminal, dts asks you instead. The file has: {_titles(events)}"
    )


def _matches(event: Event, texts: Sequence[str]) -> bool:
    # Only the start of a description, because it may quote a whole announcement with both kinds of days.
    names, description = f"{event.title}\n{event.categories}".casefold(), event.description.casefold()
    return any(text in names or description.startswith(text) for text in map(str.casefold, texts) if text)


def _notes(off: list[Event], others: list[Event], base: Calendar, selection: Selection) -> Iterator[str]:
    if selection.days_off and off:
        yield f"these events are days off: {_titles(off)}"
    if on_weekends := [event for event in off if all(map(base.is_weekend, event.days))]:
        yield f"these days off are on a weekend: {_titles(on_weekends)}. If people work then, give --working-days TEXT"
    if partial := sorted((day, event.title) for event in off for day in event.days - event.whole_days):
        days = some([f"{day} {title!r}" for day, title in partial])
        yield f"parts of days are left out: {days}. `dts calendar set NAME --holiday DAY` adds a day"
    if others:
        yield f"these events are not selected, so they are left out: {_titles(others)}"


def _last_known_day(events: list[Event], this_year: int) -> date:
    """Return until when the file is complete. Rules go on for ever, but the days that are listed one by one end."""
    listed = [max(event.days) for event in events if not event.repeats]
    last = max(listed, default=min(max(max(event.days) for event in events), date(this_year + 1, 12, 31)))
    # In China, the last holiday of a year is in October.
    return date(last.year, 12, 31) if last.month >= 10 else last


def _titles(events: Sequence[Event]) -> str:
    return some([repr(title) for title in dict.fromkeys(event.title for event in events)], most=50)
