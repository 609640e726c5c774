"""Calendars in the console: a list, and each with the months of a year."""

from calendar import monthrange
from collections.abc import Mapping
from datetime import date
from typing import cast

from flask import Response, request

from common.domain.errors import InvalidCalendar, Rejected
from common.domain.status import Answer
from common.features.operations.declarations import role_of
from common.text.decoding import trimmed
from common.text.phrases import find_phrase, phrase
from stage4_api.api.handling.problems import BAD_QUERY, Problem
from stage4_api.api.handling.routes import retry_once
from stage5_ops.automation.calendars.documents import CalendarShown
from stage5_ops.automation.calendars.editing import MARKS, Mark, changed, marked, parse_days
from stage5_ops.automation.calendars.expiry import utc_day
from stage5_ops.automation.calendars.model import Calendar, check_name
from stage5_ops.automation.calendars.operations import StoreCalendars, still_used
from stage5_ops.automation.calendars.routes import unknown
from stage5_ops.console.merging import CHANGED_MEANWHILE, Merge, merge, seen_texts
from stage5_ops.console.page_request import FlashMessage, PageRequest, PageRoute
from stage5_ops.console.sources import refuse_if_applied

YEARS = range(1970, 2200)
FORM = ("first", "last", "mark", "name", "validUntil")


def list_calendars(visit: PageRequest, wrong: str = "") -> Response:
    """Show all calendars."""
    found = StoreCalendars.on(visit.context.service).calendars()
    name, weekend = request.form.get("name", ""), request.form.getlist("weekend") if wrong else ["SAT", "SUN"]
    return visit.page("calendars.html", 422 if wrong else 200, calendars=found, wrong=wrong, name=name, weekend=weekend)


def create(visit: PageRequest) -> Response:
    """Create a calendar with only a weekend, and show it."""
    fields = {"weekend": request.form.getlist("weekend")}
    try:
        name = check_name(trimmed(request.form.get("name", "")))
        done = retry_once(lambda: StoreCalendars.on(visit.context.service).put_calendar(name, fields, visit.by, "0"))
        if not done.answer.done:
            raise InvalidCalendar(phrase("calendar.exists", "a calendar {} already exists", repr(name)))
    except Rejected as error:
        return list_calendars(visit, str(error))
    return visit.then(f"/calendars/{name}", FlashMessage("calendars.saved"))


def show(visit: PageRequest) -> Response:
    """Show the months of a year; by default of this one."""
    return _page(visit, _found(visit), _year(visit))


def change(visit: PageRequest) -> Response:
    """Mark a day or a range, or move validUntil."""
    found, year = _found(visit), _year(visit)
    refuse_if_applied(visit, found)
    name, given = found["calendarId"], {field: trimmed(request.form.get(field, "")) for field in FORM}
    calendar, current = Calendar.of_document(found), _texts(Calendar.of_document(found))
    seen = seen_texts() or current
    try:
        days = _typed_days(given)
        wanted = marked(calendar, days, cast(Mark, given["mark"]), given["name"])
        merged = _merged(visit, seen, current, _texts(wanted) | {"validUntil": given["validUntil"]}, days)
        if merged.conflicts:
            shown = given | {"validUntil": merged.fields["validUntil"]}
            return _page(visit, found, year, CHANGED_MEANWHILE, given=shown, merge=merged)
        document = changed(wanted, validUntil=merged.fields["validUntil"] or None).document()
        put = StoreCalendars.on(visit.context.service).put_calendar
        done = retry_once(lambda: put(name, document, visit.by, found["revision"]))
    except InvalidCalendar as error:
        return _page(visit, found, year, 422, given=given, seen=seen, wrong=str(error))
    if not done.answer.done:
        # Somebody has changed it in this very moment.
        return _page(visit, _found(visit), year, CHANGED_MEANWHILE, given=given, seen=seen, merge=merged)
    message, year = FlashMessage("calendars.saved"), days[0].year if days else year
    for warning, note in (("calendar.shared", "calendars.shared"), ("calendar.of-schedule", "calendars.moved-run")):
        if any(find_phrase(text, warning) for text in (done.document or {}).get("warnings", ())):
            message = FlashMessage(note, "note")
    return visit.then(f"/calendars/{name}?year={min(max(year, YEARS[0]), YEARS[-1])}", message, *merged.messages)


def _typed_days(given: Mapping[str, str]) -> list[date]:
    """Return the days that the form marks. Raises InvalidCalendar."""
    if not (given["first"] or given["last"]):
        return []
    if given["mark"] not in MARKS:
        raise InvalidCalendar(phrase("calendar.mark", "choose what these days are"))
    return parse_days("/".join(filter(None, (given["first"], given["last"]))))


def _texts(calendar: Calendar) -> dict[str, str]:
    """Return what the form can change: validUntil, and the mark and the name of each marked day."""
    texts = {"validUntil": str(calendar.last_valid_day or "")}
    for mark, names in (("holiday", calendar.holiday_names), ("workday", calendar.workday_names)):
        texts |= {str(day): f"{mark} {name}" for day, name in names.items()}
    return texts


def _merged(
    visit: PageRequest, seen: Mapping[str, str], current: Mapping[str, str], mine: Mapping[str, str], days: list[date]
) -> Merge:
    """Merge validUntil and the typed days. The other days stay as they are stored."""

    def in_words(texts: Mapping[str, str]) -> dict[str, str]:
        fields = {"validUntil": texts.get("validUntil", "")}
        for day in map(str, days):
            mark, _, name = texts.get(day, "usual").partition(" ")
            fields[day] = f"{visit.words.get(f'daymark.{mark}', mark)} {name}".strip()
        return fields

    before, theirs = in_words(seen), in_words(current)
    # A typed day is a change even if the user has seen it with that mark, so it conflicts with any other change.
    unchanged = {name: text for name, text in before.items() if name == "validUntil" or text == theirs[name]}
    return merge(unchanged, in_words(mine), theirs)


def delete(visit: PageRequest) -> Response:
    """Delete a calendar that no schedule uses."""
    found = _found(visit)
    refuse_if_applied(visit, found)
    name = found["calendarId"]
    done = retry_once(lambda: StoreCalendars.on(visit.context.service).delete_calendar(name, visit.by))
    if done.answer is Answer.FENCED:
        return _page(visit, found, _year(visit), 422, wrong=still_used((done.document or {})["schedules"]))
    return visit.then("/calendars", FlashMessage("calendars.deleted", values={"name": name}))


def _found(visit: PageRequest) -> CalendarShown:
    name = visit.path["calendar_id"]
    try:
        found = StoreCalendars.on(visit.context.service).calendar(check_name(name))
    except InvalidCalendar:
        found = None
    if found is None:
        raise unknown(name)
    return found


def _year(visit: PageRequest) -> int:
    text = request.args.get("year") or str(utc_day(visit.context.clock.time()).year)
    if text not in map(str, YEARS):
        raise Problem(BAD_QUERY, f"year: write one from {YEARS[0]} to {YEARS[-1]}")
    return int(text)


def _page(visit: PageRequest, found: CalendarShown, year: int, status: int = 200, **values: object) -> Response:
    calendar = Calendar.of_document(found)
    values = {"given": {}, "seen": _texts(calendar)} | values
    months = [[date(year, month, day + 1) for day in range(monthrange(year, month)[1])] for month in range(1, 13)]
    return visit.page(
        "calendar.html",
        status,
        found=found,
        calendar=calendar,
        year=year,
        years=YEARS,
        months=months,
        listed=[day for month in months for day in month if calendar.kind_of(day) in ("holiday", "workday")],
        today=utc_day(visit.context.clock.time()),
        **values,
    )


PAGES = [
    PageRoute("GET", "/calendars", role_of(StoreCalendars.calendars), list_calendars, menu="calendars"),
    PageRoute("POST", "/calendars", role_of(StoreCalendars.put_calendar), create),
    PageRoute("GET", "/calendars/<calendar_id>", role_of(StoreCalendars.calendar), show),
    PageRoute("POST", "/calendars/<calendar_id>", role_of(StoreCalendars.put_calendar), change, tall=True),
    PageRoute("POST", "/calendars/<calendar_id>/delete", role_of(StoreCalendars.delete_calendar), delete),
]
