"""Sets and clears the field `paused` of schedules, which is separate from the pauses of jobs."""

from collections.abc import Sequence
from typing import Literal

from flask import Response

from common.domain.errors import Rejected, Unavailable
from common.domain.status import Answer
from common.features.schedules.unfinished import schedule_stop_warnings
from common.text.phrases import phrase
from stage4_api.api.routes import retry_once
from stage5_ops.automation.jobs.console.job_list import LISTED
from stage5_ops.automation.pauses.console.forms import back_path, count_message, warning_messages
from stage5_ops.console.caching_service import reset_deadline
from stage5_ops.console.page_request import FlashMessage, PageRequest


def change_schedules(visit: PageRequest, schedule_ids: Sequence[str], verb: Literal["paused", "resumed"]) -> Response:
    """Pause or resume each schedule. It continues after a refusal, but stops if the server does not answer."""
    done: list[str] = []
    refused: list[str] = []
    warnings: list[str] = []
    for schedule_id in schedule_ids[:LISTED]:
        reset_deadline()
        try:
            answer, own_warnings = _change(visit, schedule_id, verb)
        except Unavailable:
            break
        except Rejected as error:
            refused.append(schedule_id)
            warnings.insert(0, phrase("in-field", "{}: {}", schedule_id, str(error)))
            continue
        warnings += own_warnings
        (done if answer.done else refused).append(schedule_id)
    messages = [count_message(visit, done, f"jobs.{verb}-one", f"jobs.{verb}-many")] if done else []
    if refused:
        messages.append(FlashMessage("jobs.refused", "note", {"n": len(refused), "id": refused[0]}))
    if unknown := len(schedule_ids) - len(done) - len(refused):
        messages.append(FlashMessage("jobs.unconfirmed", "note", {"n": unknown}))
    return visit.then(back_path(), *messages, *warning_messages(visit, warnings))


def _change(visit: PageRequest, schedule_id: str, verb: str) -> tuple[Answer, list[str]]:
    service = visit.context.service
    before = service.schedule(schedule_id) if verb == "paused" else None
    change = service.pause_schedule if verb == "paused" else service.resume_schedule
    changed = retry_once(lambda: change(schedule_id, visit.by))
    unfinished = schedule_stop_warnings(before, changed.document) if before and changed.answer.done else []
    return changed.answer, [*unfinished, *(changed.document or {}).get("warnings", ())]
