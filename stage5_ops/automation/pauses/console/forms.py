"""What the forms that pause and resume have in common."""

import re
from collections.abc import Sequence

from flask import request

from common.features.schedules.timetable import ID
from stage5_ops.automation.jobs.console.lookup import job_title
from stage5_ops.console.page_request import FlashMessage, PageRequest
from stage5_ops.console.security import safe_return_path

NONE_TICKED = FlashMessage("jobs.none-ticked", "note")
ROOM = 800
"""How many characters of the cookie warnings may take. That is enough for two of any length."""
OVERHEAD = 50
"""What a message takes besides its text."""


def sent_ids(field: str) -> list[str]:
    """Return the valid ids in a field of the form, each once."""
    return [name for name in dict.fromkeys(request.form.getlist(field)) if re.fullmatch(ID, name)]


def selected_rows() -> list[str]:
    """Return the chosen jobs and schedules. A switch sends the ticks too, but means only its own row."""
    return sent_ids("one" if "one" in request.form else "schedule")


def back_path() -> str:
    """Return the page that the user came from."""
    return safe_return_path(request.form.get("back", "/jobs"))


def count_message(visit: PageRequest, ids: Sequence[str], one: str, many: str) -> FlashMessage:
    """Return the message with the text id `one`, which names a job, or `many`, which counts them."""
    if len(ids) == 1:
        return FlashMessage(one, values={"name": job_title(visit, ids[0])})
    return FlashMessage(many, values={"n": len(ids)})


def warning_messages(visit: PageRequest, warnings: Sequence[str]) -> list[FlashMessage]:
    """Return the warnings that fit into the cookie, and count the others."""
    messages = []
    room = ROOM
    for warning in warnings:
        (message,) = visit.warnings([warning])
        room -= OVERHEAD + len(str(message.values["why"]))
        if room < 0:
            break
        messages.append(message)
    if more := len(warnings) - len(messages):
        messages.append(FlashMessage("pausing.more-warnings", "note", {"n": more}))
    return messages
