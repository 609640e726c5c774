"""Pauses and resumes schedules from the list of jobs: one by its switch, or all that are ticked. Internal."""

import re
from collections.abc import Callable
from dataclasses import dataclass, field

from flask import Response, request

from common.domain.errors import Rejected, Unavailable
from common.domain.status import Answer
from common.features.schedules.schedule import ID
from common.features.schedules.unfinished import schedule_stop_warnings
from common.text.phrases import phrase
from stage4_api.api.routes import retry_once
from stage5_ops.automation.jobs.console.job_list import LISTED
from stage5_ops.automation.jobs.console.lookup import job_title
from stage5_ops.console.caching_service import reset_deadline
from stage5_ops.console.page_request import FlashMessage, PageRequest
from stage5_ops.console.security import safe_return_path

Change = Callable[[PageRequest, str], tuple[Answer, list[str]]]
"""Changes one schedule, and returns the answer and its warnings."""


@dataclass(slots=True)
class _Outcome:
    done: list[str] = field(default_factory=list)
    refused: list[str] = field(default_factory=list)
    warnings: list[str] = field(default_factory=list)


def pause_selected(visit: PageRequest) -> Response:
    """Pause the schedules until they are resumed."""
    return _change_selected(visit, _pause, "paused")


def resume_selected(visit: PageRequest) -> Response:
    """Resume the schedules."""
    return _change_selected(visit, _resume, "resumed")


def _pause(visit: PageRequest, schedule_id: str) -> tuple[Answer, list[str]]:
    service = visit.context.service
    before = service.schedule(schedule_id)
    changed = retry_once(lambda: service.pause_schedule(schedule_id, visit.by))
    return changed.answer, schedule_stop_warnings(before, changed.document) if changed.answer.done else []


def _resume(visit: PageRequest, schedule_id: str) -> tuple[Answer, list[str]]:
    return retry_once(lambda: visit.context.service.resume_schedule(schedule_id, visit.by)).answer, []


def _change_selected(visit: PageRequest, change: Change, verb: str) -> Response:
    back = safe_return_path(request.form.get("back", "/jobs"))
    # A switch sends the ticks too, but means only its own row.
    sent = request.form.getlist("one") or request.form.getlist("schedule")
    selected = [schedule_id for schedule_id in dict.fromkeys(sent) if re.fullmatch(ID, schedule_id)]
    if not selected:
        return visit.then(back, FlashMessage("jobs.none-ticked", "note"))
    outcome = _change_each(visit, change, selected[:LISTED])
    return visit.then(back, *_messages(visit, outcome, verb, len(selected)))


def _change_each(visit: PageRequest, change: Change, schedule_ids: list[str]) -> _Outcome:
    """Continue after a refusal, but stop if the server does not answer."""
    outcome = _Outcome()
    for schedule_id in schedule_ids:
        reset_deadline()
        try:
            answer, warnings = change(visit, schedule_id)
        except Unavailable:
            break
        except Rejected as error:
            outcome.refused.append(schedule_id)
            outcome.warnings.insert(0, phrase("in-field", "{}: {}", schedule_id, str(error)))
            continue
        outcome.warnings += warnings
        if answer.done:
            outcome.done.append(schedule_id)
        else:
            outcome.refused.append(schedule_id)
    return outcome


def _messages(visit: PageRequest, outcome: _Outcome, verb: str, selected: int) -> list[FlashMessage]:
    messages = []
    if len(outcome.done) == 1:
        messages.append(FlashMessage(f"jobs.{verb}-one", values={"name": job_title(visit, outcome.done[0])}))
    elif outcome.done:
        messages.append(FlashMessage(f"jobs.{verb}-many", values={"n": len(outcome.done)}))
    if outcome.refused:
        messages.append(FlashMessage("jobs.refused", "note", {"n": len(outcome.refused), "id": outcome.refused[0]}))
    if unknown := selected - len(outcome.done) - len(outcome.refused):
        messages.append(FlashMessage("jobs.unconfirmed", "note", {"n": unknown}))
    warnings = visit.warnings(outcome.warnings)
    if more := len(outcome.warnings) - len(warnings):
        warnings.append(FlashMessage("jobs.more-warnings", "note", {"n": more}))
    return messages + warnings
