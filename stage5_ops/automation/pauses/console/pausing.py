"""Pauses jobs: one by its switch or button, or all that are ticked."""

from collections.abc import Mapping, Sequence
from contextlib import suppress

from flask import Response, request

from common.domain.errors import DtsError, Rejected, Unavailable
from common.features.schedules.timetable import with_zone
from common.text.phrases import Phrase, id_of, values_of
from stage5_ops.automation.jobs.console.job_list import all_matches
from stage5_ops.automation.pause_records.documents import LONGEST_REASON, NewPause, Pause
from stage5_ops.automation.pause_records.texts import short_time
from stage5_ops.automation.pauses.console.forms import NONE_TICKED, back_path, count_message, selected_rows, sent_ids
from stage5_ops.automation.pauses.console.operations import Selection, StorePausePages
from stage5_ops.automation.pauses.console.schedules import schedule_form
from stage5_ops.automation.pauses.operations import StorePauses
from stage5_ops.console.page_request import FlashMessage, PageRequest
from stage5_ops.console.zones import as_typed, named_zone

_PERIOD_REFUSALS = ("pauses.over", "pauses.order", "pauses.begun")


def pause_selected(visit: PageRequest) -> Response:
    """Ask for the reason and the times or, if the form has them, store the pause."""
    if own := sent_ids("own"):
        return schedule_form(visit, own[0])
    if "extends" in request.form and "reason" not in request.form:
        return _extension_form(visit, request.form["extends"])
    if "all-pages" in request.form:
        return _form(visit, all_matches(visit, request.form.get("search", "")[:200], request.form.get("only", "")[:20]))
    if not (rows := selected_rows()):
        return visit.then(back_path(), NONE_TICKED)
    if "reason" not in request.form:
        return _form(visit, rows)
    return _store_pause(visit, rows)


def _store_pause(visit: PageRequest, rows: Sequence[str]) -> Response:
    reason = " ".join(request.form["reason"].split())
    zone = named_zone(request.form)
    start = with_zone(request.form.get("from", "")[:100], zone) or None
    end = with_zone(request.form.get("until", "")[:100], zone, end=True) or None
    try:
        if earlier := _equal_pause(visit, rows, reason, start, end):
            return visit.then(f"/pauses/{earlier['pauseId']}", FlashMessage("pausing.same", "note"))
        pause = StorePauses.on(visit.context.service).pause_jobs(rows, reason, visit.by, start, end)
    except Unavailable as error:
        return _form(visit, rows, visit.words("pausing.unanswered") if error.may_have_happened else str(error), 503)
    except Rejected as error:
        return _form(visit, rows, _in_zone(str(error), zone), 422)
    return _report(visit, pause)


def _form(
    visit: PageRequest, rows: Sequence[str], wrong: str = "", status: int = 200, filled: Mapping[str, str] | None = None
) -> Response:
    selection = Selection(jobs=[], pausedSchedules={}, workflows={})
    # The form works without its marks.
    with suppress(DtsError):
        selection = StorePausePages.on(visit.context.service).pause_selection(rows)
    listed = list(dict.fromkeys([*selection["workflows"], *rows]))
    return visit.page(
        "pause-form.html",
        status,
        live=False,
        wrong=wrong,
        rows=listed,
        ticked=listed if filled else rows,
        selection=selection,
        sent=filled or request.form,
        back=back_path(),
        longest=LONGEST_REASON,
    )


def _extension_form(visit: PageRequest, pause_id: str) -> Response:
    """Fill the form from a pause, and add the workflows that have its jobs as steps."""
    pauses = StorePauses.on(visit.context.service).pauses()["pauses"]
    pause = next((pause for pause in pauses if pause["pauseId"] == pause_id), None)
    if pause is None:
        return visit.then("/", FlashMessage("pausing.gone", "note"))
    zone = named_zone(request.form)
    filled = {"extends": pause_id, "reason": pause["reason"], "zone": zone}
    if pause["state"] == "planned":
        filled["from"] = as_typed(pause["startsAt"], zone)
    if pause["endsAt"]:
        filled["until"] = as_typed(pause["endsAt"], zone)
    return _form(visit, pause["jobs"], filled=filled)


def _in_zone(refusal: str, zone: str) -> str:
    """Return a refusal with its times in the zone of the form."""
    if id_of(refusal) not in _PERIOD_REFUSALS:
        return refusal
    times = [f"{as_typed(stamp, zone).replace('T', ' ')} {zone}" for stamp in values_of(refusal)]
    english = refusal
    for stamp, time in zip(values_of(refusal), times, strict=True):
        english = english.replace(stamp, time)
    return Phrase(english, id_of(refusal), *times)


def _equal_pause(
    visit: PageRequest, rows: Sequence[str], reason: str, start: str | None, end: str | None
) -> Pause | None:
    """A form that is sent twice must not make two pauses, because Resume would end only one."""
    service = visit.context.service
    for pause in StorePauses.on(service).pauses()["pauses"]:
        same_start = short_time(pause["startsAt"]) == start if start else pause["state"] == "active"
        same_end = (pause["endsAt"] and short_time(pause["endsAt"])) == end
        is_alike = same_start and same_end and pause["reason"] == reason
        if is_alike and pause["jobs"] == StorePausePages.on(service).pause_selection(rows)["jobs"]:
            return pause
    return None


def _report(visit: PageRequest, pause: NewPause) -> Response:
    """Go back after a pause of one job. Otherwise go to the pause's page, which has room for all warnings."""
    message = count_message(visit, pause["jobs"], "pausing.paused-one", "pausing.paused-many")
    if pause["state"] == "planned":
        message = FlashMessage("pausing.is-planned")
    warnings = visit.warnings(pause["warnings"])
    if len(pause["jobs"]) == 1 and len(warnings) == len(pause["warnings"]):
        return visit.then(back_path(), message, *warnings)
    return visit.then(f"/pauses/{pause['pauseId']}", message)
