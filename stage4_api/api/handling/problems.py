"""All errors of the API in one table. Each is sent as a problem document (RFC 9457)."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from common.domain.errors import (
    AlreadyDone,
    CorruptTask,
    DtsError,
    InvalidCalendar,
    InvalidJob,
    InvalidProject,
    InvalidSchedule,
    InvalidTask,
    InvalidWorkflow,
    NeedsAdmin,
    NeedsProject,
    QueueFull,
    Unanswered,
    Unavailable,
)
from common.domain.status import Answer
from common.features.stage5.jobs.once import obstacle_of
from common.text.phrases import id_of, phrase
from dts_client.bundle_format import InvalidBundle

CONTENT_TYPE = "application/problem+json"


@dataclass(frozen=True, slots=True)
class ProblemType:
    """A type of error. Programs compare its code, so code and title must not change."""

    code: str
    status: int
    title: str

    @property
    def type(self) -> str:
        """The address of this problem type's description."""
        return f"/docs#{self.code}"


KINDS: dict[str, ProblemType] = {}


def _kind(code: str, status: int, title: str) -> ProblemType:
    return KINDS.setdefault(code, ProblemType(code, status, title))


BAD_REQUEST = _kind("BAD_REQUEST", 400, "The request can't be understood")
BAD_PATH = _kind("BAD_PATH", 400, "The path is written in a way that could mean another one")
BAD_QUERY = _kind("BAD_QUERY", 400, "A query parameter is unknown or can't be used")
BAD_HEADER = _kind("BAD_HEADER", 400, "A header can't be used")
NOT_JSON = _kind("NOT_JSON", 400, "The body is not JSON")
BODY_NOT_TAKEN = _kind("BODY_NOT_TAKEN", 400, "This request takes no body")
UNAUTHENTICATED = _kind("UNAUTHENTICATED", 401, "The token is missing or invalid")
BAD_SIGNATURE = _kind("BAD_SIGNATURE", 401, "The webhook's signature is invalid, or there is no such hook")
FORBIDDEN = _kind("FORBIDDEN", 403, "The token's role does not allow this")
FOREIGN_CALLER = _kind("FOREIGN_CALLER", 403, "Without tokens only this machine itself is served")
JOIN_REFUSED = _kind("JOIN_REFUSED", 403, "The join token is invalid, or the credential was revoked")
LOGIN_REFUSED = _kind("LOGIN_REFUSED", 403, "The provider refused the login, or its answer is invalid")
UNKNOWN_GROUP = _kind("UNKNOWN_GROUP", 403, "The person is in no group that has a role")
OWN_APPROVAL = _kind("OWN_APPROVAL", 403, "Who asked for a run can't decide on its approval")
NOT_FOUND = _kind("NOT_FOUND", 404, "There is no such thing")
METHOD_NOT_ALLOWED = _kind("METHOD_NOT_ALLOWED", 405, "This can't be done here")
ID_TAKEN = _kind("ID_TAKEN", 409, "The taskId or requestId belongs to a task with another body")
ALREADY_FINAL = _kind("ALREADY_FINAL", 409, "The task has ended already")
ALREADY_DONE = _kind("ALREADY_DONE", 409, "Another run has done this work, is doing it, or may have done it")
NOT_FINAL = _kind("NOT_FINAL", 409, "The task has not ended yet")
NOT_WAITING = _kind("NOT_WAITING", 409, "The task does not wait for an approval")
APPROVAL_EXPIRED = _kind("APPROVAL_EXPIRED", 409, "The request for approval has expired")
STILL_UPLOADING = _kind("STILL_UPLOADING", 409, "The file is still being uploaded")
SUCCEEDED = _kind("SUCCEEDED", 409, "The task succeeded; submit a new task to run it again")
SCHEDULE_CHANGED = _kind("SCHEDULE_CHANGED", 409, "The schedule was changed since it was looked at")
JOB_CHANGED = _kind("JOB_CHANGED", 409, "The job has another revision")
CALENDAR_CHANGED = _kind("CALENDAR_CHANGED", 409, "The calendar has another revision")
CALENDAR_IN_USE = _kind("CALENDAR_IN_USE", 409, "Schedules use the calendar")
RUN_UNDER_WAY = _kind("RUN_UNDER_WAY", 409, "The run before it has not ended")
JOB_PAUSED = _kind("JOB_PAUSED", 409, "The job is paused")
TOKEN_REFUSED = _kind("TOKEN_REFUSED", 409, "The token's name is taken, or there are too many tokens")
NAME_TAKEN = _kind("NAME_TAKEN", 409, "The agent can't join with this name")
TOO_MANY_AGENTS = _kind("TOO_MANY_AGENTS", 409, "The servers have no room for another agent")
LABELS_REFUSED = _kind("LABELS_REFUSED", 409, "The labels of this agent can't be changed like that")
MACHINE_REFUSED = _kind("MACHINE_REFUSED", 409, "The machine can't be given away or lent like that")
AGENT_CONNECTED = _kind("AGENT_CONNECTED", 409, "The agent has a lease, so it can't be declared lost")
SECRET_IN_USE = _kind("SECRET_IN_USE", 409, "Jobs or schedules use the secret")
SECRET_REFUSED = _kind("SECRET_REFUSED", 409, "Secrets need a key file and TLS, or there are too many")
PROJECT_REFUSED = _kind("PROJECT_REFUSED", 409, "The project exists, would break something, or is not empty")
OPEN_API = _kind("OPEN_API", 409, "This API requires no tokens, so it creates none")
APPLY_CONFLICT = _kind("APPLY_CONFLICT", 409, "Somebody else is changing the same objects")
KEY_IN_USE = _kind("KEY_IN_USE", 409, "The Idempotency-Key belongs to another or an unfinished request")
PRECONDITION_FAILED = _kind("PRECONDITION_FAILED", 412, "The condition in If-Match or If-None-Match is false")
TOO_LARGE = _kind("TOO_LARGE", 413, "The body is too large")
URI_TOO_LONG = _kind("URI_TOO_LONG", 414, "The address is too long")
UNSUPPORTED_MEDIA_TYPE = _kind("UNSUPPORTED_MEDIA_TYPE", 415, "The body's type is not taken")
INVALID_TASK = _kind("INVALID_TASK", 422, "What was submitted is not a task")
INVALID_SCHEDULE = _kind("INVALID_SCHEDULE", 422, "What was given is not a schedule")
INVALID_WORKFLOW = _kind("INVALID_WORKFLOW", 422, "The workflow is invalid")
INVALID_JOB = _kind("INVALID_JOB", 422, "The job is invalid")
INVALID_CALENDAR = _kind("INVALID_CALENDAR", 422, "The calendar is invalid")
INVALID_PARAMS = _kind("INVALID_PARAMS", 422, "A parameter of the job is missing or invalid")
INVALID_FILES = _kind("INVALID_FILES", 422, "The files have errors; nothing was changed")
UNKNOWN_NEED = _kind("UNKNOWN_NEED", 422, "The task needs another one that does not exist")
INVALID_BODY = _kind("INVALID_BODY", 422, "The body is not what this request takes")
QUEUE_FULL = _kind("QUEUE_FULL", 429, "As many tasks wait as may")
RATE_LIMITED = _kind("RATE_LIMITED", 429, "Too many requests with this token")
HEADERS_TOO_LARGE = _kind("HEADERS_TOO_LARGE", 431, "The request's headers are too large")
INTERNAL = _kind("INTERNAL", 500, "An error that dts did not expect")
CORRUPT_TASK = _kind("CORRUPT_TASK", 500, "Something other than dts wrote over the task")
UNAVAILABLE = _kind("UNAVAILABLE", 503, "It can't be done now, and was not done")
UNANSWERED = _kind("UNANSWERED", 503, "The answer was lost: it may have been done")
TOO_MANY_STREAMS = _kind("TOO_MANY_STREAMS", 503, "As many streams are open as may")
NOT_READY = _kind("NOT_READY", 503, "This process can't serve now")

BY_STATUS = {
    400: BAD_REQUEST,
    404: NOT_FOUND,
    405: METHOD_NOT_ALLOWED,
    413: TOO_LARGE,
    414: URI_TOO_LONG,
    415: UNSUPPORTED_MEDIA_TYPE,
    431: HEADERS_TOO_LARGE,
}
"""Errors that Flask and gunicorn find, by their status."""

NO_ROUTE = "this server has no such route. Check the path; a client may need a newer server, or stage 5 (`dts server`)"
"""The detail of a 404 for a path that no route has."""

RETRY_AFTER = {QUEUE_FULL: 5, UNAVAILABLE: 1, UNANSWERED: 1, TOO_MANY_STREAMS: 5, NOT_READY: 1, RATE_LIMITED: 1}
"""Seconds after which to try again."""


class Problem(Exception):
    """Ends a request with an error. `more` are further fields of the problem document.

    One of them is `advised`: if it is true, the client prints `detail` without adding its usual advice.
    """

    def __init__(self, kind: ProblemType, detail: str, *, retry_after: float | None = None, **more: Any) -> None:
        super().__init__(detail)
        self.kind = kind
        self.detail = detail
        self.more = more
        if retry_after is None:
            retry_after = RETRY_AFTER.get(kind)
        self.retry_after = retry_after


@dataclass(frozen=True, slots=True)
class StoreProblem:
    """The problem for an answer of the store."""

    kind: ProblemType
    detail: str

    def problem(self, reason: str = "", /, **more: Any) -> Problem:
        """Return the problem. If the store has given a `reason`, that replaces the usual text."""
        return Problem(self.kind, reason or self.detail, **more)


REFUSED: Mapping[tuple[str, Answer], StoreProblem] = {
    ("submit", Answer.CONFLICT): StoreProblem(
        ID_TAKEN,
        "a task with that Idempotency-Key, taskId or requestId was submitted with other fields; nothing was submitted",
    ),
    ("submit", Answer.FULL): StoreProblem(QUEUE_FULL, "the task queue is full; nothing was submitted. Try again later"),
    ("submit", Answer.NOT_FOUND): StoreProblem(UNKNOWN_NEED, "it needs a task that does not exist; `taskId` names it"),
    ("cancel", Answer.TERMINAL): StoreProblem(ALREADY_FINAL, "it has ended already"),
    ("retry", Answer.STALE_STATE): StoreProblem(
        NOT_FINAL, "it has not ended yet, or a task that needs it is ready or running, or waits for an approval"
    ),
    ("retry", Answer.FULL): StoreProblem(
        QUEUE_FULL,
        "the task queue has no room for it or its workflow, by its bound or by the quota maxWaiting; "
        "retry it later, or retry it or its workflow alone",
    ),
    ("retry", Answer.CONFLICT): StoreProblem(ALREADY_DONE, "its work is done or may be; retry it alone to see why"),
    ("retry", Answer.TERMINAL): StoreProblem(SUCCEEDED, "it succeeded; submit it again to repeat it"),
}
"""The problem for each pair of operation and refusing answer. The command line uses the same texts."""


_REFUSALS: Mapping[type[DtsError], ProblemType] = {
    InvalidTask: INVALID_TASK,
    InvalidSchedule: INVALID_SCHEDULE,
    InvalidWorkflow: INVALID_WORKFLOW,
    InvalidJob: INVALID_JOB,
    InvalidCalendar: INVALID_CALENDAR,
    InvalidProject: INVALID_BODY,
    InvalidBundle: INVALID_BODY,
    NeedsAdmin: FORBIDDEN,
    NeedsProject: BAD_QUERY,
    QueueFull: QUEUE_FULL,
}


def task_not_found(task_id: str) -> Problem:
    """Return the problem for a task that does not exist."""
    return Problem(NOT_FOUND, f"there is no task {_shorten(task_id)!r}")


def _already_done(error: AlreadyDone) -> Problem:
    found = obstacle_of(error)
    advice = (
        "To do it again, an operator posts `jobId` and `workId` to /api/v1/open-work/again, and repeats the request"
    )
    if found.state == "partial":
        advice = f"To finish {found.run_name}, retry it. {advice}"
    details = {"jobId": found.job_id, "workId": found.work_id, "state": found.state, "run": found.run_name or None}
    return Problem(ALREADY_DONE, str(error), retry_after=None, **details, advice=advice)


def problem_from_error(error: DtsError) -> Problem:
    """Return the problem for an error of dts."""
    if isinstance(error, AlreadyDone):
        return _already_done(error)
    for refusal, kind in _REFUSALS.items():
        if isinstance(error, refusal):
            return Problem(kind, str(error))
    if isinstance(error, Unanswered):
        return Problem(UNANSWERED, phrase("page.unanswered", "{}. The request may have been carried out", str(error)))
    if isinstance(error, Unavailable):
        return Problem(UNAVAILABLE, phrase("page.unavailable", "{}. Nothing was done", str(error)))
    if isinstance(error, CorruptTask):
        return Problem(CORRUPT_TASK, str(error))
    return Problem(INTERNAL, "see the log of this process")


def document(problem: Problem, request_id: str) -> dict[str, Any]:
    """Return the JSON document with which the API reports a problem. `request_id` may be '' if there is none."""
    kind = problem.kind
    fields = {"type": kind.type, "title": kind.title, "status": kind.status, "code": kind.code}
    # A client adds its usual advice to a FORBIDDEN, unless `advised` is set. Refusals about projects already say what
    # to do. They are recognized by the id under which their text is translated, which begins with its topic.
    if kind is FORBIDDEN and id_of(problem.detail).startswith(("project.", "manage.")):
        fields["advised"] = True
    fields["detail"] = _shorten(problem.detail, 2000)
    if request_id:
        fields["instance"] = f"urn:dts:request:{request_id}"
    return fields | problem.more


def _shorten(text: str, longest: int = 130) -> str:
    if len(text) <= longest:
        return text
    return f"{text[: longest - 1]}…"
