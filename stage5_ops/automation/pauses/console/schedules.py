"""Pauses and resumes schedules alone, without the other ways in which their jobs start."""

from collections.abc import Sequence
from functools import partial
from urllib.parse import urlencode

from flask import Response, request

from common.domain.errors import Rejected, Unavailable
from common.text.phrases import phrase
from stage4_api.api.handling.routes import retry_once
from stage5_ops.automation.jobs.console.job_list import LISTED
from stage5_ops.automation.pause_records.documents import LONGEST_REASON
from stage5_ops.automation.pauses.console.forms import back_path, count_message, warning_messages
from stage5_ops.automation.repairs.plan_pages import LONGEST_QUERY
from stage5_ops.console.caching_service import reset_deadline
from stage5_ops.console.page_request import FlashMessage, PageRequest


def schedule_form(visit: PageRequest, schedule_id: str, wrong: str = "") -> Response:
    """Ask for the reason and the end of a schedule's pause. `wrong` says why the form was refused."""
    return visit.page(
        "schedule-pause-form.html",
        422 if wrong else 200,
        live=False,
        wrong=wrong,
        schedule_id=schedule_id,
        sent=request.form,
        back=back_path(),
        longest=LONGEST_REASON,
    )


def resume_schedules(visit: PageRequest, schedule_ids: Sequence[str]) -> Response:
    """Resume each schedule. It continues after a refusal, but stops if the server does not answer."""
    done: list[str] = []
    refused: list[str] = []
    warnings: list[str] = []
    left_out: list[str] = []
    for schedule_id in schedule_ids[:LISTED]:
        reset_deadline()
        try:
            changed = retry_once(partial(visit.context.service.resume_schedule, schedule_id, visit.by))
        except Unavailable:
            break
        except Rejected as error:
            refused.append(schedule_id)
            warnings.insert(0, phrase("in-field", "{}: {}", schedule_id, str(error)))
            continue
        document = changed.document or {}
        warnings += document.get("warnings", ())
        left_out += document.get("leftOutWork", ())
        (done if changed.answer.done else refused).append(schedule_id)
    messages = [count_message(visit, done, "jobs.resumed-one", "jobs.resumed-many")] if done else []
    if refused:
        messages.append(FlashMessage("jobs.refused", "note", {"n": len(refused), "id": refused[0]}))
    if unknown := len(schedule_ids) - len(done) - len(refused):
        messages.append(FlashMessage("jobs.unconfirmed", "note", {"n": unknown}))
    messages += warning_messages(visit, warnings)
    return offer_left_out(visit, left_out, messages) if left_out else visit.then(back_path(), *messages)


def offer_left_out(visit: PageRequest, left_out_work: Sequence[str], messages: Sequence[FlashMessage]) -> Response:
    """Lead to the plan of a repair in which the `leftOutWork` of resumed schedules is ticked."""
    jobs = sorted({choice.partition("/")[0] for choice in left_out_work})
    query = urlencode({"job": jobs, "choose": left_out_work}, doseq=True)
    if len(query) > LONGEST_QUERY:
        query = urlencode({"choose": "schedule-paused"} if jobs[1:] else {"job": jobs[0], "choose": "schedule-paused"})
    return visit.then(f"/repairs/new?{query}", *messages)
