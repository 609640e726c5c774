"""Calendars in the REST API."""

from typing import TypedDict

from pydantic import BaseModel, ConfigDict, Field

from common.domain.rights import Role
from common.domain.status import Answer
from common.features.schedules.timetable import ID
from common.features.stage5.teams.projects import DEFAULT_PROJECT
from stage4_api.api.handling import problems
from stage4_api.api.handling.operation_routes import plain_route, route_for
from stage4_api.api.handling.preconditions import IF_MATCH, PRECONDITIONS, conflict, expected_revision
from stage4_api.api.handling.problems import NOT_FOUND, Problem
from stage4_api.api.handling.requests import Condition
from stage4_api.api.handling.routes import ApiModel, Body, Context, Reply, Request, ResponseSpec, retry_once
from stage5_ops.automation.calendars.documents import CalendarListed, CalendarShown
from stage5_ops.automation.calendars.model import LARGEST, Calendar
from stage5_ops.automation.calendars.operations import PATH, StoreCalendars, still_used
from stage5_ops.base.project_refusals import lacks_role

IDS = {"calendarId": (rf"^{ID}$", "calendar")}
LOCATION = {"Location": "its address"}


class CalendarRevision(BaseModel):
    """Selects which revision may be replaced."""

    model_config = ConfigDict(extra="forbid", frozen=True, defer_build=True)

    revision: Condition = Field(
        "", max_length=40, description="replace it only if it still has this revision; 0: only create"
    )


class CalendarList(TypedDict):
    """All calendars, sorted by name."""

    calendars: list[CalendarListed]


class CalendarDeleted(ApiModel):
    """A deleted calendar."""

    calendar_id: str


def put_calendar(context: Context, request: Request) -> Reply:
    """Create or replace a calendar. The schedules that use it follow it at once."""
    name = request.path["calendarId"]
    calendars = StoreCalendars.on(context.service)
    seen = expected_revision(request, lambda: calendars.calendar(name), request.query.revision)
    fields = request.body.document() | {"calendarId": request.body.calendar_id}
    changed = retry_once(lambda: calendars.put_calendar(name, fields, request.actor, seen))
    if changed.document is None:
        raise conflict(request, unknown(name))
    if not changed.answer.done:
        now = changed.document["revision"]
        detail = f"the calendar {name!r} has revision {now} now; read it again before you change it"
        raise conflict(request, Problem(problems.CALENDAR_CHANGED, detail, revision=now))
    return Reply(changed.document, 201 if changed.created else 200, {"Location": f"{PATH}/{name}"})


def delete_calendar(context: Context, request: Request) -> Reply:
    """Delete a calendar. It is refused while schedules use it; `schedules` lists them."""
    name = request.path["calendarId"]
    calendars = StoreCalendars.on(context.service)
    revision = expected_revision(request, lambda: calendars.calendar(name))
    changed = retry_once(lambda: calendars.delete_calendar(name, request.actor, revision))
    if changed.answer is Answer.CONFLICT:
        detail = f"the calendar {name!r} has changed; read it again before you delete it"
        raise conflict(request, Problem(problems.CALENDAR_CHANGED, detail))
    if changed.document:
        users = changed.document["schedules"]
        detail = f"the calendar {name!r} was not deleted; {still_used(users)}"
        raise Problem(problems.CALENDAR_IN_USE, detail, schedules=users)
    if changed.answer is Answer.NOT_FOUND:
        # Every project can read the calendars of `default`, so "there is none" would be wrong.
        if calendars.calendar(name):
            raise lacks_role(Role.OPERATOR, DEFAULT_PROJECT)
        raise unknown(name)
    return Reply({"calendarId": name})


def unknown(name: str) -> Problem:
    """Return the problem for a calendar that does not exist."""
    return Problem(NOT_FOUND, f"there is no calendar {name[:100]!r}")


ROUTES = [
    plain_route(
        StoreCalendars.calendars,
        ResponseSpec("All calendars.", CalendarList),
        lambda found, _: {"calendars": found},
        named="listCalendars",
        tag="calendars",
    ),
    route_for(
        StoreCalendars.put_calendar,
        put_calendar,
        {
            201: ResponseSpec("The calendar is created.", CalendarShown, headers=LOCATION),
            200: ResponseSpec("The calendar is replaced, or was the same already.", CalendarShown, headers=LOCATION),
        },
        query=CalendarRevision,
        headers=PRECONDITIONS,
        body=Body(Calendar, Calendar.parse, LARGEST),
        problems=(problems.INVALID_CALENDAR, problems.CALENDAR_CHANGED, NOT_FOUND),
        ids=IDS,
        tag="calendars",
    ),
    plain_route(
        StoreCalendars.calendar,
        ResponseSpec("The calendar.", CalendarShown),
        named="getCalendar",
        problems=(NOT_FOUND,),
        ids=IDS,
        tag="calendars",
    ),
    route_for(
        StoreCalendars.delete_calendar,
        delete_calendar,
        {200: ResponseSpec("The calendar is deleted.", CalendarDeleted)},
        headers=IF_MATCH,
        problems=(NOT_FOUND, problems.CALENDAR_IN_USE),
        ids=IDS,
        tag="calendars",
    ),
]
