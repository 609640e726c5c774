"""`dts calendar list`, `get`, `add`, `set`, `import`, `remove`."""

import sys
from collections.abc import Callable, Sequence
from datetime import date, datetime
from typing import TYPE_CHECKING, Any

import click

from common.domain.errors import InvalidCalendar
from dts_tools.cli.errors import Refused
from dts_tools.cli.groups import Group
from dts_tools.cli.options import api_option, json_option
from dts_tools.output.console import many_lines, on_terminal, print_json, print_note, print_table

if TYPE_CHECKING:
    from stage5_ops.automation.calendars.documents import CalendarShown
    from stage5_ops.automation.calendars.model import Calendar
    from stage5_ops.automation.calendars.sources.imported import Imported

FAR = 20
YEARS = click.IntRange(1970, 2199)
DATE = click.DateTime(["%Y-%m-%d"])
_DAY: dict[str, Any] = {"metavar": "DAY[=NAME]", "multiple": True}
_TEXT: dict[str, Any] = {"metavar": "TEXT", "multiple": True}
_OF_COUNTRIES, _OF_FILES = (
    ("subdivision", "category", "language"),
    ("days_off", "working_days", "ignore", "timezone", "weekend"),
)


@click.group(cls=Group, short_help="Keep schedules to working days.")
def calendar() -> None:
    """A calendar has holidays, and weekend days on which people work. A schedule with `calendar: NAME` runs only on
    its working days. `dts docs calendars` is the manual.

    \b
    Examples:
      dts calendar import cn --country CN
      dts schedule add sales --cron '0 9 * * *' --timezone Asia/Shanghai --calendar cn ./sales
      dts calendar set cn --holiday '2027-05-04=Company day'
      dts calendar get cn
    """


@calendar.command("list", short_help="List the calendars.")
@json_option
@api_option
@click.pass_context
def list_calendars(ctx: click.Context, as_json: bool) -> None:
    """List all calendars, and warn of those that are valid for 30 days or less.

    In a pipe the columns are: name, valid until, number of schedules, source, description.

    \b
    Example:
      dts calendar list --json | jq -r '.calendars[].warnings[]'

    \b
    Exit codes: 0 listed, even if there is none · 4 not allowed · 5 no server
    """
    from stage5_ops.automation.calendars.terminal import open_calendars, print_calendars, print_warnings

    with open_calendars(ctx) as api:
        found = api.calendars()
    if as_json:
        print_json({"calendars": found})
    elif found or not on_terminal():
        print_calendars(found)
        for one in found:
            print_warnings(one)
    else:
        print_note("No calendars. `dts calendar import NAME --country CODE` creates one.")


@calendar.command("get", short_help="Show a calendar and its months.")
@click.argument("name")
@click.option("--month", type=click.DateTime(["%Y-%m"]), metavar="YYYY-MM", help="Show this month.")
@click.option("--year", type=YEARS, metavar="YYYY", help="Show all months of this year.")
@click.option("--yaml", "as_yaml", is_flag=True, help="Print it as a file for `dts apply`.")
@json_option
@api_option
@click.pass_context
def show(ctx: click.Context, name: str, month: datetime | None, year: int | None, as_yaml: bool, as_json: bool) -> None:
    """Show a calendar with this month and the next two.

    In a pipe, each line has a name and a value. Lines of days have: day, weekday, holiday or workday, name.

    \b
    Examples:
      dts calendar get cn --year 2027
      dts calendar get cn --yaml > jobs/cn.yaml

    \b
    Exit codes: 0 shown · 3 there is no such calendar · 4 not allowed · 5 no server
    """
    from stage5_ops.automation.calendars.model import Calendar
    from stage5_ops.automation.calendars.terminal import open_calendars, print_calendar, print_warnings

    if sum(map(bool, (month, year, as_yaml, as_json))) > 1:
        raise click.UsageError("give only one of --month, --year, --yaml and --json")
    if month:
        YEARS.convert(month.year, None, ctx)
    with open_calendars(ctx) as api:
        found, today = api.require(name), api.today
    if as_json:
        print_json(found)
        return
    if as_yaml:
        _print_yaml(name, Calendar.of_document(found))
    else:
        first, count = (date(year, 1, 1), 12) if year else (month.date(), 1) if month else (today, 3)
        numbers = range(12 * first.year + first.month - 1, 12 * first.year + first.month - 1 + count)
        print_calendar(found, [date(number // 12, number % 12 + 1, 1) for number in numbers], today)
    print_warnings(found)


@calendar.command("set", short_help="Change single days of a calendar, or add it.")
@click.argument("name")
@click.option("--holiday", help="A day off, or a range like 2027-10-01/2027-10-07 (repeatable).", **_DAY)
@click.option("--workday", help="A working day, even on a weekend or instead of a holiday (repeatable).", **_DAY)
@click.option("--usual", metavar="DAY", multiple=True, help="A day that only its weekday decides (repeatable).")
@click.option("--weekend", metavar="DAYS", help="The days off in each week, like FRI,SAT; '' for none.")
@click.option("--valid-until", metavar="DAY", help="The last day for which the calendar is complete.")
@click.option("--description", metavar="TEXT", help="What it is for.")
@json_option
@api_option
@click.pass_context
def set_days(ctx: click.Context, /, name: str, as_json: bool, weekend: str | None, **given: Any) -> None:
    """Add the calendar NAME. If it exists, `set` changes what is given, and `add` refuses.
    Its schedules follow at once.

    \b
    Examples:
      dts calendar add office --holiday '2027-12-24/2027-12-31=Winter break' --valid-until 2027-12-31
      dts calendar set cn --workday 2027-10-09 --usual 2027-05-04
      dts calendar add riyadh --weekend FRI,SAT

    \b
    Exit codes: 0 stored · 2 a day is invalid · 4 not allowed, or `dts apply` manages it · 5 no server
    """
    from stage5_ops.automation.calendars.editing import MARKS, changed, marked
    from stage5_ops.automation.calendars.model import Calendar
    from stage5_ops.automation.calendars.terminal import open_calendars

    marks = [(mark, *_days(mark, text)) for mark in MARKS for text in given[mark]]
    if both := _given_twice(marks):
        raise click.UsageError(f"{both} is given with two different options; remove one")
    fields = {"validUntil": given["valid_until"], "description": given["description"]}
    fields["weekend"] = None if weekend is None else weekend.replace(",", " ").split()
    with open_calendars(ctx) as api:
        old = api.to_change(name)
        if old and ctx.command is add:
            raise Refused(f"the calendar {name} exists. `dts calendar set {name}` changes it")
        wanted = Calendar.of_document(old or {})
        wanted = changed(wanted, **{field: value for field, value in fields.items() if value is not None})
        for mark, days, label in marks:
            wanted = marked(wanted, days, mark, label)
        _print_stored(old, api.replace(name, wanted, old), as_json=as_json)


add = calendar.add_copy(set_days, "add", "Add a calendar.")


@calendar.command("import", short_help="Import a country, an exchange or an .ics file.")
@click.argument("name")
@click.option("--country", metavar="CODE", help="Its ISO code, like CN, DE or US.")
@click.option("--exchange", metavar="CODE", help="A stock exchange, like XSHG or NYSE.")
@click.option("--subdivision", metavar="CODE", help="A state or province, like BY for Bavaria.")
@click.option("--category", metavar="NAME", multiple=True, help="Also these holidays, like bank (repeatable).")
@click.option("--language", metavar="CODE", help="For the names, like en_US.  [default: the country's]")
@click.option("--file", type=click.File("rb"), metavar="FILE", help="An iCalendar file (.ics); - is standard input.")
@click.option("--days-off", help="Only its events with this text are days off; '*': all others (repeatable).", **_TEXT)
@click.option("--working-days", help="Its events with this text are working days (repeatable).", **_TEXT)
@click.option("--ignore", help="Leave out its events with this text (repeatable).", **_TEXT)
@click.option("--timezone", metavar="ZONE", help="With --file: the zone for its times in UTC, like Asia/Shanghai.")
@click.option("--weekend", metavar="DAYS", help="With --file: like FRI,SAT.  [default: as it is, or SAT,SUN]")
@click.option("--valid-until", type=DATE, metavar="DAY", help="The last day for which the source is complete.")
@click.option("--replace", is_flag=True, help="Also drop days of the existing calendar that the source lacks.")
@click.option("--dry-run", is_flag=True, help="Print it as a file for `dts apply`. It needs no server.")
@json_option
@api_option
@click.pass_context
def import_days(ctx: click.Context, /, name: str, replace: bool, dry_run: bool, as_json: bool, **given: Any) -> None:
    """Create or renew the calendar NAME. It needs an extra: pip install 'dts-scheduler[holidays]'.

    With --file, it lists the events and asks which are days off. A script names them with --days-off.
    Notes on stderr say which days are left out, and how to get them. Days that you have added stay.

    \b
    Examples:
      dts calendar import cn --country CN
      dts calendar import munich --country DE --subdivision BY --dry-run > jobs/munich.yaml
      dts calendar import trading --exchange NYSE
      dts calendar import office --file office.ics --days-off Closed --working-days Open

    \b
    Exit codes: 0 stored · 2 the source is unknown, invalid or ambiguous, or the extra is missing
      4 not allowed, or `dts apply` manages it · 5 no server
    """
    from stage5_ops.automation.calendars.model import Calendar, check_name
    from stage5_ops.automation.calendars.sources.imported import renewed
    from stage5_ops.automation.calendars.terminal import open_calendars

    read = _source(given)
    if dry_run:
        imported = read(Calendar.of({}))
        if as_json:
            print_json({"calendarId": check_name(name)} | imported.calendar.document())
        else:
            _print_yaml(check_name(name), imported.calendar)
    else:
        with open_calendars(ctx) as api:
            old = api.to_change(name)
            imported = read(existing := Calendar.of_document(old or {}))
            if old and not replace:
                imported = renewed(existing, imported)
            _print_stored(old, api.replace(name, imported.calendar, old), as_json=as_json)
    for note in imported.notes:
        print_note(f"note: {note}")


@calendar.command("remove", short_help="Remove a calendar that no schedule uses.")
@click.argument("name")
@json_option
@api_option
@click.pass_context
def delete(ctx: click.Context, name: str, as_json: bool) -> None:
    """Remove a calendar. That is refused while schedules use it.

    \b
    Example:
      dts calendar remove cn

    \b
    Exit codes: 0 deleted · 3 there is no such calendar · 4 schedules use it, or not allowed · 5 no server
    """
    from stage5_ops.automation.calendars.terminal import open_calendars

    with open_calendars(ctx) as api:
        _ = api.to_change(name) or api.require(name)
        api.delete_calendar(name)
    if as_json:
        print_json({"calendarId": name})
    else:
        print_table(("calendar", "answer"), [(name, "deleted")])


COMMANDS = [calendar]


def _source(given: dict[str, Any]) -> Callable[[Calendar], Imported]:
    """Check the options of `import`. Returns a function that imports the days for the existing calendar."""
    from stage5_ops.automation.calendars.editing import changed
    from stage5_ops.automation.calendars.sources.countries import Country, import_country
    from stage5_ops.automation.calendars.sources.ics import Selection, import_ics
    from stage5_ops.automation.calendars.sources.ics_events import read_ics
    from stage5_ops.automation.calendars.sources.terminal import ask_about

    sources = [option for option in ("country", "exchange", "file") if given[option]]
    if len(sources) != 1:
        raise click.UsageError("give one of --country CODE, --exchange CODE and --file FILE")
    for option in _OF_COUNTRIES if given["file"] else _OF_FILES:
        if given[option] not in (None, ()):
            raise click.UsageError(f"--{option.replace('_', '-')} can't be used with --{sources[0]}; remove it")
    year = date.today().year  # noqa: DTZ011  the user's own day
    until = given["valid_until"] and given["valid_until"].date()
    if until and abs(until.year - year) > FAR:
        raise click.BadParameter(f"it is more than {FAR} years away", param_hint="--valid-until")
    if given["file"]:
        text = read_ics(given["file"])
        ask = ask_about if sys.stdin.isatty() and sys.stderr.isatty() else None
        selection = Selection(given["days_off"], given["working_days"], given["ignore"], given["timezone"] or "", ask)
        week = {} if given["weekend"] is None else {"weekend": given["weekend"].replace(",", " ").split()}
        return lambda existing: import_ics(text, selection, changed(existing, workdays=[], **week), year, until)
    code, is_exchange = given[sources[0]], bool(given["exchange"])
    country = Country(code, given["subdivision"], given["language"], given["category"], is_exchange)
    imported = import_country(country, year, until)
    return lambda _: imported


def _days(option: str, text: str) -> tuple[list[date], str]:
    """Return the days and the name in the value of an option."""
    from stage5_ops.automation.calendars.editing import parse_days

    days, _, name = text.partition("=")
    try:
        return parse_days(days), name.strip()
    except InvalidCalendar as error:
        raise click.BadParameter(str(error), param_hint=f"--{option}") from None


def _given_twice(marks: Sequence[tuple[str, list[date], str]]) -> date | None:
    first: dict[date, str] = {}
    return next((day for mark, days, _ in marks for day in days if first.setdefault(day, mark) != mark), None)


def _print_yaml(name: str, definition: Calendar) -> None:
    from common.text.yaml_files import yaml_text

    click.echo(many_lines(yaml_text([{"calendarId": name} | definition.document()])), nl=False)


def _print_stored(old: CalendarShown | None, new: CalendarShown, *, as_json: bool) -> None:
    from stage5_ops.automation.calendars.terminal import print_warnings

    if as_json:
        print_json(new)
        return
    word = "created" if old is None else "unchanged" if old["revision"] == new["revision"] else "changed"
    row = (new["calendarId"], word, new["validUntil"] or "-", str(len(new["schedules"])))
    print_table(("calendar", "answer", "valid until", "schedules"), [row])
    print_warnings(new)
