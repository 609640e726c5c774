"""Routes for a task's history, its attempts, and the last decision on it."""

from collections.abc import Sequence

from common.features.operations.declarations import Document, role_of
from common.features.queries.answers import HistoryEntry
from common.service.store_service import StoreService
from stage4_api.api.handling import models
from stage4_api.api.handling.operation_routes import route_for
from stage4_api.api.handling.problems import CORRUPT_TASK, NOT_FOUND, task_not_found
from stage4_api.api.handling.routes import Context, Reply, Request, ResponseSpec, Route

ATTEMPT_ENDING_VERBS = ("report", "requeue", "cancel")
"""The operations that end an attempt, if they change the status."""
_ATTEMPT_FIELDS = ("agent", "boot", "assignedAt", "startedAt", "endedAt", "ended")


def task_history(context: Context, request: Request) -> Reply:
    """Get all changes of a task, oldest first: time, operation, old and new status, and who made it."""
    return Reply({"taskId": request.path["taskId"], "history": _read_history(context, request)})


def task_attempts(context: Context, request: Request) -> Reply:
    """Get all attempts of a task: agent, times of assignment, start and end, and how each ended."""
    history = _read_history(context, request)
    return Reply({"taskId": request.path["taskId"], "attempts": attempts_of(history)})


def explain_task(context: Context, request: Request) -> Reply:
    """Get the scheduler's last decision on a task: why it runs on this agent, or why it waits."""
    decision = context.service.explain(request.path["taskId"])
    if decision is None:
        raise task_not_found(request.path["taskId"])
    return Reply(decision)


def attempts_of(history: Sequence[HistoryEntry]) -> list[Document]:
    """Return one summary for each attempt in a task's history, in order: its agent, its times, and how it ended.

    Each entry of the history is one operation (`verb`), such as "assign", with the status before and after it.
    """
    attempts: dict[int, Document] = {}
    for entry in history:
        number = entry.get("attempt")
        if not isinstance(number, int) or number < 1:
            continue  # the entry belongs to no attempt, like the task's submission
        attempt = attempts.setdefault(number, {"attempt": number} | dict.fromkeys(_ATTEMPT_FIELDS))
        verb = entry.get("verb")
        at = entry.get("at")
        changes_status = entry.get("from") != entry.get("to")
        if verb == "assign":
            attempt |= {"agent": entry.get("agent"), "boot": entry.get("boot"), "assignedAt": at}
        elif verb == "start":
            attempt["startedAt"] = at
        elif verb in ATTEMPT_ENDING_VERBS and changes_status and not attempt["endedAt"]:
            attempt |= {"endedAt": at, "ended": dict(entry)}
    return [attempts[number] for number in sorted(attempts)]


def _read_history(context: Context, request: Request) -> list[HistoryEntry]:
    history = context.service.history(request.path["taskId"])
    if not history:
        raise task_not_found(request.path["taskId"])
    return history


_PROBLEMS = (NOT_FOUND, CORRUPT_TASK)
ROUTES = [
    route_for(
        StoreService.history, task_history, {200: ResponseSpec("The history.", models.History)}, problems=_PROBLEMS
    ),
    Route(
        method="GET",
        path="/api/v1/tasks/{taskId}/attempts",
        role=role_of(StoreService.history),
        handler=task_attempts,
        answers={200: ResponseSpec("The attempts.", models.Attempts)},
        problems=_PROBLEMS,
    ),
    route_for(
        StoreService.explain, explain_task, {200: ResponseSpec("The decision.", models.Decision)}, problems=_PROBLEMS
    ),
]
