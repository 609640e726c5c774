"""Routes for schedules.

A schedule's revision is a number that grows with each change. A request can name the revision that it expects, so that
it doesn't overwrite somebody else's change. `retry_once` repeats a call whose reply was lost.
"""

from common.domain.errors import InvalidSchedule
from common.domain.responses import ChangeResult
from common.domain.rights import Role
from common.domain.status import Answer
from common.features.admission.checks import as_warnings
from common.features.admission.refusal import refuse
from common.features.operations.declarations import Document
from common.features.queries.documents import with_warnings
from common.features.schedules.documents import preview_of
from common.features.schedules.mistakes import mistakes_of_schedule
from common.features.schedules.schedule import Schedule
from common.features.schedules.timing import parse_time
from common.service.store_service import StoreService
from stage4_api.api.handling.operation_routes import page_of, plain_route, route_for
from stage4_api.api.handling.preconditions import IF_MATCH, PRECONDITIONS, conflict, expected_revision
from stage4_api.api.handling.problems import (
    INVALID_BODY,
    INVALID_SCHEDULE,
    NOT_FOUND,
    RUN_UNDER_WAY,
    SCHEDULE_CHANGED,
    Problem,
)
from stage4_api.api.handling.requests import json_body
from stage4_api.api.handling.routes import Body, Context, Reply, Request, ResponseSpec, Route, retry_once
from stage4_api.api.more_routes import schedule_models as models

LARGEST = 2_500_000
PREFER_EFFECTIVE = {"Prefer": "`effective` adds that field to the answer"}


def preferred_fields(request: Request, changed: ChangeResult) -> Document:
    """Return the extra field `effective` if the request has `Prefer: effective`, and otherwise no field.

    The field has the values that apply to the stored job or schedule, including defaults. It is sent only on request,
    because programs expect the same document from PUT as from GET.
    """
    is_wanted = "effective" in request.headers.get("Prefer", "").lower()
    if not is_wanted:
        return {}
    return {"effective": changed.effective}


def put_schedule(context: Context, request: Request) -> Reply:
    """Create or replace a schedule. Its times count from now on; if nothing changed, it continues as before. Without
    `paused`, a paused schedule stays paused.
    """
    schedule_id = request.path["scheduleId"]
    revision = expected_revision(request, lambda: context.service.schedule(schedule_id), request.query.revision)
    changed = retry_once(lambda: context.service.put_schedule(schedule_id, request.body, request.actor, revision))
    try:
        document = _document_after_change(changed, schedule_id)
    except Problem as problem:
        raise conflict(request, problem) from None
    document |= preferred_fields(request, changed)
    status = 201 if changed.created else 200
    return Reply(document, status, {"Location": f"/api/v1/schedules/{schedule_id}"})


def put_schedules(context: Context, request: Request) -> Reply:
    """Create or replace up to 200 schedules, in order, each like a PUT. It stops at the first that can't be stored, and
    `problem` says why. Repeating it is safe.
    """
    schedules = list(request.body.schedules.items())
    return Reply(retry_once(lambda: context.service.put_schedules(schedules, request.actor)))


def _delete_schedule(context: Context, request: Request) -> Reply:
    """Delete a schedule. The tasks that it created stay, and running ones continue."""
    schedule_id = request.path["scheduleId"]
    # With If-Match, delete the schedule only if it has not changed since the client read it.
    revision = expected_revision(request, lambda: context.service.schedule(schedule_id))
    answer = retry_once(lambda: context.service.delete_schedule(schedule_id, request.actor, revision))
    if answer is Answer.NOT_FOUND:
        raise _schedule_not_found(schedule_id)
    if answer is Answer.CONFLICT:
        raise conflict(request, Problem(SCHEDULE_CHANGED, "it has changed; read it again before you delete it"))
    return Reply({"scheduleId": schedule_id})


def delete_schedules(context: Context, request: Request) -> Reply:
    """Delete up to 200 schedules. The answer for each is OK, NOT_FOUND, or FENCED if it belongs to a job and stays."""
    ids = request.body.schedule_ids
    answers = retry_once(lambda: context.service.delete_schedules(ids, request.actor))
    return Reply({"answers": answers})


def preview_schedule(context: Context, request: Request) -> Reply:
    """Show when a schedule would run, without creating it."""
    schedule = request.body
    if schedule.after:
        after = parse_time(schedule.after)
    else:
        after = int(context.clock.time())
    preview = preview_of(context.service, schedule, after, schedule.count)
    refuse(mistakes_of_schedule(schedule), InvalidSchedule)
    warnings = as_warnings(mistakes_of_schedule(schedule))
    return Reply(with_warnings(preview, warnings))


def run_schedule(context: Context, request: Request) -> Reply:
    """Start an additional run now, by the same rules: the schedule's overlap applies."""
    schedule_id = request.path["scheduleId"]
    # The time identifies the run. Read it only once, so that no second run starts if `retry_once` repeats the call.
    at = context.clock.time()
    changed = retry_once(lambda: context.service.run_schedule(schedule_id, request.actor, at))
    if changed.answer is Answer.CONFLICT:
        schedule = changed.document or {}
        running = ", ".join(schedule.get("running", ())) or "another one"
        raise Problem(
            RUN_UNDER_WAY, f"nothing was started: the previous run has not ended ({running}), and overlap is `skip`"
        )
    document = _document_after_change(changed, schedule_id)
    if "workflowId" in document:
        location = f"/api/v1/workflows/{document['workflowId']}"
    else:
        location = f"/api/v1/tasks/{document['taskId']}"
    status = 202 if document["waits"] else 201  # the run may have to wait, for example until the previous one has ended
    return Reply(document, status, {"Location": location})


def backfill_schedule(context: Context, request: Request) -> Reply:
    """Create the missing runs between two times, at most 1,000. They start one after the other or, if the schedule's
    overlap is `allow`, all at once.
    """
    schedule_id = request.path["scheduleId"]
    span = request.body
    changed = retry_once(lambda: context.service.backfill_schedule(schedule_id, span.start, span.end, request.actor))
    return Reply(_document_after_change(changed, schedule_id))


def _document_after_change(changed: ChangeResult, schedule_id: str) -> Document:
    """Return the schedule after a change. Raises Problem if the change was refused."""
    if changed.answer is Answer.NOT_FOUND or changed.document is None:
        raise _schedule_not_found(schedule_id)
    if not changed.answer.done:
        revision = changed.document.get("revision", "")
        detail = f"it has revision {revision} now; read it again before you change it"
        raise Problem(SCHEDULE_CHANGED, detail, revision=revision)
    return changed.document


def _schedule_not_found(schedule_id: str) -> Problem:
    return Problem(NOT_FOUND, f"there is no schedule {schedule_id!r}")


_REFUSALS = (NOT_FOUND, SCHEDULE_CHANGED, RUN_UNDER_WAY, INVALID_SCHEDULE)
LOCATION = {"Location": "its address"}
_SHOWN = ResponseSpec("The schedule after the change.", models.ScheduleShown)
get_schedule = plain_route(
    StoreService.schedule,
    ResponseSpec("The schedule.", models.ScheduleShown),
    named="getSchedule",
    problems=(NOT_FOUND,),
)
list_schedules = plain_route(
    StoreService.schedules,
    ResponseSpec("A page of schedules.", models.SchedulePage),
    page_of("schedules"),
    named="listSchedules",
    query=models.ScheduleListing,
)
delete_schedule = route_for(
    StoreService.delete_schedule,
    _delete_schedule,
    {200: ResponseSpec("The schedule is deleted.", models.ScheduleDeleted)},
    named="deleteSchedule",
    headers=IF_MATCH,
    problems=(NOT_FOUND, INVALID_SCHEDULE),
)
pause_schedule = plain_route(
    StoreService.pause_schedule,
    _SHOWN,
    _document_after_change,
    body=json_body(models.Pause, optional=True),
    problems=(*_REFUSALS, INVALID_BODY),
)
resume_schedule = plain_route(StoreService.resume_schedule, _SHOWN, _document_after_change, problems=_REFUSALS)
ROUTES = [
    route_for(
        StoreService.put_schedule,
        put_schedule,
        query=models.ScheduleRevision,
        headers=PREFER_EFFECTIVE | PRECONDITIONS,
        body=Body(Schedule, Schedule.parse, LARGEST),
        answers={
            201: ResponseSpec("The schedule is created.", models.ScheduleShown, headers=LOCATION),
            200: ResponseSpec(
                "The schedule is replaced, or was the same already.", models.ScheduleShown, headers=LOCATION
            ),
        },
        problems=(INVALID_SCHEDULE, SCHEDULE_CHANGED, NOT_FOUND),
    ),
    route_for(
        StoreService.put_schedules,
        put_schedules,
        body=json_body(models.ScheduleBatch, LARGEST),
        answers={200: ResponseSpec("The schedules that are stored.", models.SchedulesWritten)},
        problems=(INVALID_BODY, INVALID_SCHEDULE),
    ),
    route_for(
        StoreService.delete_schedules,
        delete_schedules,
        body=json_body(models.ScheduleIds),
        answers={200: ResponseSpec("The answer for each id, in order.", models.SchedulesDeleted)},
        problems=(INVALID_BODY,),
    ),
    get_schedule,
    delete_schedule,
    list_schedules,
    Route(
        method="POST",
        path="/api/v1/schedules:preview",
        role=Role.VIEWER,
        handler=preview_schedule,
        read_only=True,
        body=Body(models.SchedulePreview, models.SchedulePreview.parse, LARGEST),
        answers={200: ResponseSpec("Its next times.", models.Previewed)},
        problems=(INVALID_SCHEDULE,),
    ),
    pause_schedule,
    resume_schedule,
    route_for(
        StoreService.run_schedule,
        run_schedule,
        answers={
            201: ResponseSpec("The run's task is created.", models.RunStarted, headers=LOCATION),
            202: ResponseSpec("The run waits for the previous one.", models.RunStarted, headers=LOCATION),
        },
        problems=_REFUSALS,
    ),
    route_for(
        StoreService.backfill_schedule,
        backfill_schedule,
        answers={200: ResponseSpec("The runs that were created.", models.Filled)},
        body=json_body(models.Backfill),
        problems=(*_REFUSALS, INVALID_BODY),
    ),
]
