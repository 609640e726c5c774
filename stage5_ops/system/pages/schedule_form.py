"""The form to create and edit schedules, and its preview of the next times."""

from collections.abc import Mapping
from contextlib import suppress
from typing import Any
from zoneinfo import available_timezones

from flask import Response, request

from common.domain.errors import DtsError, InvalidSchedule, NeedsAdmin, Rejected
from common.features.admission.checks import as_warnings
from common.features.operations.declarations import role_of
from common.features.queries.documents import with_warnings
from common.features.schedules.documents import preview_of
from common.features.schedules.files import schedule_from_document
from common.features.schedules.mistakes import mistakes_of_schedule
from common.features.schedules.schedule import Schedule, Timetable, check_id
from common.process.tokens import Role
from common.service.store_service import StoreService
from common.text.decoding import trimmed, with_unix_lines
from common.text.phrases import phrase
from stage4_api.api.routes import retry_once
from stage5_ops.automation.calendars.operations import StoreCalendars
from stage5_ops.console.page_request import FlashMessage, PageRequest, PageRoute
from stage5_ops.console.sources import refuse_if_applied
from stage5_ops.system.pages.fields import BY_NAME
from stage5_ops.system.pages.schedules import id_of, unknown

TIMES = ("cron", "every", "timezone", "except", "calendar", "workday", "onDayOff", "from", "until")
CHOICES = ("overlap", "catchUp", "jitter", "lateAfter")
OF_TASK = ("content", "timeout", "retries", "startWithin")


def new(visit: PageRequest) -> Response:
    """Show the form for a new schedule."""
    return _form(visit, {name: request.args.get(name, "") for name in (*TIMES, *CHOICES, *OF_TASK, "scheduleId")})


def edit(visit: PageRequest) -> Response:
    """Show the form with an existing schedule."""
    schedule_id = id_of(visit)
    found = visit.context.service.schedule(schedule_id)
    if found is None:
        raise unknown(schedule_id)
    refuse_if_applied(visit, found)
    spec = schedule_from_document(found).as_request()
    cron, task = spec.get("cron", ""), spec.get("task", {})
    given = {name: str(spec.get(name, "")) for name in (*TIMES, *CHOICES)}
    given |= {name: str(task.get(name, "")) for name in OF_TASK}
    given["cron"] = cron if isinstance(cron, str) else "\n".join(cron)
    given["except"] = " ".join(spec.get("except", ()))
    if not isinstance(task.get("content"), str):
        given["content"] = ""
    return _form(visit, given | {"scheduleId": schedule_id, "revision": found["revision"]}, stored=found)


def save(visit: PageRequest) -> Response:
    """Create or change the schedule, or show the form again with the error."""
    names = (*TIMES, *CHOICES, *OF_TASK, "scheduleId", "revision")
    given = {name: with_unix_lines(request.form.get(name, "")) for name in names}
    found = None
    try:
        schedule_id = check_id(trimmed(given["scheduleId"]))
        found = visit.context.service.schedule(schedule_id)
        if found and not given["revision"]:
            raise InvalidSchedule(phrase("document.exists", "a schedule {} already exists", repr(schedule_id)))
        refuse_if_applied(visit, found)
        schedule = _schedule(given, schedule_from_document(found).document() if found else {})
        put = visit.context.service.put_schedule
        changed = retry_once(lambda: put(schedule_id, schedule, visit.by, given["revision"]))
    except Rejected as error:
        return _form(visit, given, 403 if isinstance(error, NeedsAdmin) else 422, str(error), stored=found)
    kind = "good" if changed.answer.done else "note"
    notes = visit.warnings((changed.document or {}).get("warnings", ()))
    return visit.then(f"/schedules/{schedule_id}", FlashMessage(f"save.{changed.answer}", kind), *notes)


def preview(visit: PageRequest) -> Response:
    """Return a part of a page with the next times for the current form, or with the error."""
    given = {name: request.args.get(name, "") for name in TIMES}
    if not (given["cron"].strip() or given["every"].strip()):
        return visit.page("preview.html", wrong="", found=None)
    try:
        timetable = Timetable.of(_times(given))
        found = preview_of(visit.context.service, timetable, int(visit.context.clock.time()))
    except InvalidSchedule as error:
        return visit.page("preview.html", wrong=str(error), found=None)
    return visit.page(
        "preview.html", wrong="", found=with_warnings(found, as_warnings(mistakes_of_schedule(timetable)))
    )


def _form(
    visit: PageRequest,
    given: Mapping[str, str],
    status: int = 200,
    wrong: str = "",
    stored: Mapping[str, Any] | None = None,
) -> Response:
    task = (stored or {}).get("task") or {}
    # The form can't edit these; they are kept.
    listed = "listed" if isinstance(task.get("content"), list) else ""
    kept = next((name for name in ("workflow", "job") if (stored or {}).get(name)), listed)
    choices = {"zones": sorted(available_timezones()), "calendars": _calendars(visit, given["calendar"])}
    return visit.page("schedule-form.html", status, live=False, given=given, wrong=wrong, kept=kept, **choices)


def _calendars(visit: PageRequest, chosen: str) -> list[str]:
    """Return the names to choose from. The chosen one is always among them, so that saving never drops it."""
    names = {chosen}
    # Task-managers before 0.5.0 have no calendars.
    with suppress(DtsError):
        names.update(one["calendarId"] for one in StoreCalendars.on(visit.context.service).calendars())
    return sorted(names - {""})


def _times(given: Mapping[str, str]) -> dict[str, Any]:
    """Return the fields about times that are not empty."""
    spec: dict[str, Any] = {name: trimmed(given[name]) for name in TIMES if trimmed(given[name])}
    lines = [trimmed(line) for line in given["cron"].splitlines() if trimmed(line)]
    if lines:
        spec["cron"] = lines if len(lines) > 1 else lines[0]
    if "except" in spec:
        spec["except"] = spec["except"].replace(",", " ").split()
    return spec


def _schedule(given: Mapping[str, str], before: Mapping[str, Any]) -> Schedule:
    """Return the schedule in the form. What it runs is kept, as far as the form has no field for it."""
    task = before.get("task", {})
    spec = _times(given) | {name: given[name] for name in ("overlap", "catchUp") if given[name]}
    asked = {name: BY_NAME[name].read(given[name]) for name in OF_TASK if trimmed(given[name])}
    kept = {name: value for name, value in task.items() if name not in OF_TASK or name == "content"}
    spec |= {name: trimmed(given[name]) for name in ("jitter", "lateAfter") if trimmed(given[name])}
    spec |= {name: before[name] for name in ("notify", "startByNext", "files") if name in before}
    runs = {name: before[name] for name in ("workflow", "job", "params") if name in before}
    return Schedule.of(spec | (runs or {"task": kept | asked}))


PAGES = [
    PageRoute("GET", "/schedules/new", role_of(StoreService.put_schedule), new),
    PageRoute("POST", "/schedules/new", role_of(StoreService.put_schedule), save, tall=True),
    PageRoute("GET", "/schedules/preview", Role.VIEWER, preview),
    PageRoute("GET", "/schedules/<schedule_id>/edit", role_of(StoreService.put_schedule), edit),
]
