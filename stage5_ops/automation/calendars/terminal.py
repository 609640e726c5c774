"""What `dts calendar` needs: its requests to the API, and tables and pictures of months."""

from calendar import Calendar as Months
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from datetime import date
from difflib import get_close_matches
from itertools import zip_longest
from typing import Any, cast

import click
from rich.text import Text

from dts_client.calendars import PATH, Calendars
from dts_client.http import Http
from dts_client.resources import item_path
from dts_tools.cli.errors import NotFound, Refused
from dts_tools.output.console import Cell, on_terminal, print_details, print_line, print_note, print_table, terminal
from stage5_ops.automation.calendars.documents import CalendarShown
from stage5_ops.automation.calendars.model import WEEKDAYS, Calendar, check_name
from stage5_ops.base.refusals import open_api

WIDTH, GAP = 28, 2
"""The columns of a month, and those between two."""
_MARKS = {"holiday": ("*", "bold red"), "workday": ("+", "bold green"), "weekend": (".", "dim"), "usual": (" ", "")}


class CalendarApi(Calendars):
    """The client's requests for calendars, on the connection of a command."""

    def __init__(self, api: Http, today: date) -> None:
        self._http, self.today = api, today

    def require(self, name: str) -> CalendarShown:
        """Return the calendar. Raises NotFound, which suggests a similar name."""
        if found := self.calendar(check_name(name)):
            return cast(CalendarShown, found)
        near = get_close_matches(name.lower(), [one["calendarId"] for one in self.calendars()], n=1, cutoff=0.5)
        hint = f" Did you mean {near[0]!r}?" if near else ""
        raise NotFound(f"there is no calendar {name!r}.{hint} `dts calendar list` shows the calendars")

    def to_change(self, name: str) -> CalendarShown | None:
        """Return the calendar, or None if it does not exist. Raises Refused if `dts apply` manages it."""
        found = self.calendar(check_name(name))
        if found and found["source"]:
            raise Refused(f"the calendar {name!r} comes from {found['source']}. Change that file, and run `dts apply`")
        return cast(CalendarShown | None, found)

    def replace(self, name: str, calendar: Calendar, old: CalendarShown | None) -> CalendarShown:
        """Store the calendar, unless somebody has changed it since it was `old`."""
        seen = [("revision", old["revision"] if old else "0")]
        return cast(CalendarShown, self._http.ask("PUT", item_path(PATH, name), calendar.document(), query=seen))


@contextmanager
def open_calendars(ctx: click.Context) -> Iterator[CalendarApi]:
    """Yield the calendars of the API that this command uses. Raises a CommandError if there is no API."""
    with open_api(ctx, "calendars need the API of a server") as (connection, api):
        yield CalendarApi(api, date.fromtimestamp(connection.clock.time()))  # noqa: DTZ012  the user's own day


def print_calendars(calendars: Sequence[Mapping[str, Any]]) -> None:
    """Print the table of `dts calendar list`."""
    rows = (
        (one["calendarId"], _valid_until(one), str(len(one["schedules"])), one["source"] or "-", one["description"])
        for one in calendars
    )
    print_table(
        ("calendar", "valid until", "schedules", "source", "description"),
        rows,
        elastic=["description"],
        optional=["description", "schedules", "source"],
    )


def print_warnings(document: Mapping[str, Any]) -> None:
    """Print the warnings of a calendar on stderr."""
    for warning in document["warnings"]:
        print_note(Cell("warning:", "yellow"), warning)


def print_calendar(document: Mapping[str, Any], months: Sequence[date], today: date) -> None:
    """Print a calendar with the days that it lists in these months; on a terminal also their picture."""
    calendar = Calendar.of_document(document)
    print_details(_details(document))
    if on_terminal():
        console = terminal()
        beside = max(1, min(3, (console.width + GAP) // (WIDTH + GAP)))
        for first in range(0, len(months), beside):
            console.print()
            pictures = [_month(calendar, month, today) for month in months[first : first + beside]]
            for lines in zip_longest(*pictures, fillvalue=Text(" " * WIDTH)):
                console.print(Text(" " * GAP).join(lines), no_wrap=True, crop=True)
        print_line("")
        print_line("* holiday   + working day on a weekend   . weekend")
    listed = sorted(day for day in (*calendar.holiday_names, *calendar.workday_names) if day.replace(day=1) in months)
    if listed and on_terminal():
        print_line("")
    if listed:
        rows = ((str(day), WEEKDAYS[day.weekday()], calendar.kind_of(day), calendar.name_of(day)) for day in listed)
        print_table(("day", "weekday", "kind", "name"), rows, elastic=["name"])


def _valid_until(document: Mapping[str, Any]) -> Cell:
    return Cell(document["validUntil"] or "-", "yellow" if document["warnings"] else "")


def _details(document: Mapping[str, Any]) -> Iterator[tuple[str, Cell | str]]:
    yield "calendar", document["calendarId"]
    if document["description"]:
        yield "description", document["description"]
    yield "weekend", " ".join(document["weekend"]) or "-"
    yield "valid until", _valid_until(document)
    yield "schedules", " ".join(document["schedules"]) or "-"
    if document["source"]:
        yield "source", document["source"]
    yield "changed", f"{document['updatedAt']} by {document['updatedBy']}"


def _month(calendar: Calendar, month: date, today: date) -> list[Text]:
    unsure = " (not confirmed)" if calendar.last_valid_day and month > calendar.last_valid_day else ""
    lines = [
        Text(f"{month:%Y-%m}{unsure}".center(WIDTH), "bold"),
        Text("".join(f" {n[:2].title()} " for n in WEEKDAYS)),
    ]
    for week in Months().monthdatescalendar(month.year, month.month):
        line = Text()
        for day in week:
            mark, style = _MARKS[calendar.kind_of(day)]
            line.append(" ")
            if day.month == month.month:
                line.append(f"{day.day:2}{mark}", f"{style} reverse" if day == today else style)
            else:
                line.append("   ")
        lines.append(line)
    return lines
