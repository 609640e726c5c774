"""Computes and prints the times for `dts schedule next`."""

import json
from typing import Any

import click

from common.domain.errors import InvalidSchedule
from common.features.admission.checks import as_warnings
from common.features.admission.refusal import refuse
from common.features.schedules.documents import preview_document
from common.features.schedules.mistakes import mistakes_of_schedule
from common.features.schedules.timetable import Timetable
from common.features.schedules.timing import format_time
from dts_tools.cli.views.schedule import print_warnings, skipped_days
from dts_tools.output.console import on_terminal, print_note, print_table

MOST_BY_API = 100


def print_preview(ctx: click.Context, timetable: Timetable, after: int, count: int, *, as_json: bool) -> None:
    """Print the next times on stdout; and on stderr the days that a calendar skips, and warnings."""
    refuse(mistakes_of_schedule(timetable), InvalidSchedule)
    print_warnings({"warnings": as_warnings(mistakes_of_schedule(timetable))})
    found = _asked(ctx, timetable, after, count) if timetable.calendar else preview_document(timetable, after, count)
    if as_json:
        click.echo(json.dumps([one["utc"] for one in found["next"]]))
    else:
        if on_terminal():
            print_note(f"{found['words']} ({timetable.timezone})")
        print_table(("utc", "local"), ((one["utc"], one["local"]) for one in found["next"]))
        for days, reason in skipped_days(found):
            print_note(f"skips {days}: {reason}")
    print_warnings(found)


def _asked(ctx: click.Context, timetable: Timetable, after: int, count: int) -> dict[str, Any]:
    from dts_client.http import Refused
    from dts_client.schedules import PATH
    from dts_tools.cli.connection import open_connection

    if count > MOST_BY_API:
        raise click.UsageError(f"with --calendar, --count can be at most {MOST_BY_API}; continue with --after")
    with open_connection(ctx, None) as connection:
        fields = timetable.model_dump(mode="json", by_alias=True, exclude_defaults=True)
        try:
            return connection.http.ask(
                "POST", f"{PATH}:preview", fields | {"after": format_time(after), "count": count}
            )
        except Refused as refused:
            raise InvalidSchedule(str(refused)) from refused
