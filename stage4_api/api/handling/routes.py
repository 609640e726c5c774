"""Routes, and what their handlers get and return.

Each route is declared once. Requests are validated by these declarations, and the OpenAPI document lists them. A
handler gets the Context and a Request. The Reply that it returns, or the error that it raises, becomes the response.

A request that is being handled holds a worker slot. One that only waits, for example for a task's end, holds a waiting
slot instead. Both kinds are limited. An ETag is a hash that names one version of a document.
"""

import hashlib
import json
import logging
import re
import select
import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass, field
from math import ceil
from typing import Any

from flask import Flask, Response, g, request
from pydantic import BaseModel, ConfigDict
from pydantic.alias_generators import to_camel
from pydantic_core import PydanticSerializationError, to_json
from werkzeug.datastructures import Headers
from werkzeug.exceptions import HTTPException
from werkzeug.http import parse_etags

from common.clock import Clock
from common.domain.errors import DtsError, Unanswered
from common.domain.ids import IdGenerator
from common.domain.rights import Rights, Role
from common.domain.task import TaskSpec
from common.features.admission.field_mistakes import strategy_warning
from common.features.admission.variables import When
from common.features.notifications.urls import hide_urls
from common.features.operations.declarations import retry_once as retry_once  # noqa: PLC0414  # handlers import it from here
from common.features.queries.documents import PlacementCheck, with_warnings
from common.features.queries.reader import Progress
from common.features.stage5.teams.projects import DEFAULT_PROJECT
from common.service.tasks import TaskService
from common.text.phrases import phrase
from stage4_api.api.handling import problems
from stage4_api.api.handling.problems import (
    CONTENT_TYPE,
    UNANSWERED,
    Problem,
    ProblemType,
    problem_from_error,
    task_not_found,
)
from stage4_api.api.handling.task_watcher import HintedWatcher

log = logging.getLogger("dts.api")

PATH_PARAMETERS = {
    "taskId": (r"^[A-Za-z0-9][A-Za-z0-9._-]{0,127}$", "task"),
    "agent": (r"^[A-Za-z0-9][A-Za-z0-9._-]{0,63}$", "agent"),
    "scheduleId": (r"^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$", "schedule"),
    "workflowId": (r"^[A-Za-z0-9][A-Za-z0-9._-]{0,83}$", "workflow"),
}
"""Parameters in paths: their pattern, and the type of object that they identify."""
WORKER_SLOT_TIMEOUT = 10.0
"""How many seconds a request waits for a worker slot before it is refused."""
SHORT_WAIT_SECONDS = 1.0
"""A request that has waited so many seconds for a worker slot counts against the limit of waiting requests."""
BUSY_MESSAGE = phrase("access.busy", "the server is handling too many requests; try again in a moment")


@dataclass(frozen=True, slots=True)
class Context:
    """What all handlers of a process share. Thread-safe."""

    service: TaskService
    # Lets a request wait until a task changes.
    watcher: HintedWatcher
    clock: Clock
    ids: IdGenerator
    ready: Callable[[], str]
    """Returns why this process can't serve requests now; '' if it can."""
    worker_slots: threading.BoundedSemaphore
    """Limits how many requests are handled at once."""
    waiting_slots: threading.BoundedSemaphore
    """Limits how many requests keep their connection open and wait."""
    openapi_document: Callable[[], dict[str, Any]]
    leaving: threading.Event = field(default_factory=threading.Event)
    """Set when the process will stop soon. Clients should then use another task-api."""
    # Set when the process stops. Requests must not wait any longer.
    stopping: threading.Event = field(default_factory=threading.Event)
    project: str = ""
    """The project that the request has chosen, or the only one in which its caller can submit."""
    max_poll_interval: float = field(default=float("inf"), kw_only=True)
    """A request that waits reads its task again after at most so many seconds."""
    record_wait: Callable[[float], None] = field(default=lambda _: None, kw_only=True)
    """Is called with the seconds that a request has waited for a worker slot."""
    inherited: tuple[When, ...] = field(default=(), kw_only=True)
    """The conditions of variables that a submitting task may fulfil for its children."""
    shared_placement_check: PlacementCheck | None = field(default=None, kw_only=True)
    """Like `placement_check`, but it outlives a context that is made for one request."""
    # Finds out whether any agent could run a task.
    placement_check: PlacementCheck = field(init=False)

    def __post_init__(self) -> None:
        object.__setattr__(self, "placement_check", PlacementCheck(self.service.agents, self.clock))

    def progress(self, task_id: str) -> Progress:
        """Return the task's progress. Raises Problem if the task does not exist."""
        (progress,) = self.service.progress([task_id])
        if progress is None:
            raise task_not_found(task_id)
        return progress

    def placement_warning(self, task: TaskSpec) -> str | None:
        """Return why no agent can run the task now; None if an agent can, or if that is unknown."""
        return self._why_no_agent_can_run(self.placement_check, task)

    def _why_no_agent_can_run(self, placement_check: PlacementCheck, task: TaskSpec) -> str | None:
        """Return why no agent can run the task now; None if an agent can, or if that is unknown."""
        # TaskSpec has no field `project`; only its subclass Submission has one.
        task_project = vars(task).get("project") or self.project or DEFAULT_PROJECT
        if self.project and self.project != task_project:
            # This request sees only the agents of its own project, so it can't judge a task of another one.
            return None
        try:
            return placement_check.warning(task, task_project) or None
        except DtsError:
            # The task is stored already, so the request succeeds without the warning.
            return None

    def warning_fields(self, task: TaskSpec, mistakes: Sequence[str]) -> dict[str, Any]:
        """Return the JSON fields that warn about a submitted task, if there is anything to warn of.

        There are two fields. `warning` says why the task can't start now, such as "no agent has this label".
        `warnings` lists the `mistakes`: likely errors in the task's definition.
        """
        # A typo in the name of the scheduling strategy is reported in `warning` too.
        warning = self._warning_if_no_agent_fits(task) or strategy_warning(task)
        fields: dict[str, Any] = {}
        if warning:
            fields["warning"] = warning
        return with_warnings(fields, mistakes)

    def _warning_if_no_agent_fits(self, task: TaskSpec) -> str | None:
        """Return why no agent can run the task now; None if an agent can, or if that is unknown."""
        # Fast path: the cached list of agents, which all requests share, has an agent that fits.
        if self.shared_placement_check and not self._why_no_agent_can_run(self.shared_placement_check, task):
            return None
        # The cache may lack an agent that has just joined, so check a fresh list before warning.
        return self.placement_warning(task)

    @contextmanager
    def hold_worker_slot(self) -> Iterator[None]:
        """Hold one of the slots that limit how many requests are handled at once.

        Raises Problem if no slot becomes free in time, or if the client disconnects during a long wait for one.
        """
        began_at = self.clock.monotonic()
        acquired = self.worker_slots.acquire(timeout=SHORT_WAIT_SECONDS)
        if not acquired:
            acquired = self._wait_longer_for_worker_slot()
        seconds_waited = self.clock.monotonic() - began_at
        self.record_wait(seconds_waited)
        if not acquired:
            raise Problem(problems.UNAVAILABLE, BUSY_MESSAGE)
        try:
            if seconds_waited >= SHORT_WAIT_SECONDS and client_has_left(request.environ):
                raise Problem(problems.UNAVAILABLE, BUSY_MESSAGE)
            yield
        finally:
            self.worker_slots.release()

    def _wait_longer_for_worker_slot(self) -> bool:
        """Keep waiting for a worker slot after the first, short wait has failed. Returns whether it was acquired.

        A request occupies a thread while it waits, so it needs a waiting slot. If none is free, it gives up at once.
        """
        if not self.waiting_slots.acquire(blocking=False):
            return False
        try:
            return self.worker_slots.acquire(timeout=WORKER_SLOT_TIMEOUT - SHORT_WAIT_SECONDS)
        finally:
            self.waiting_slots.release()

    @contextmanager
    def hold_waiting_slot(self) -> Iterator[bool]:
        """Exchange this request's worker slot for a waiting slot, so that others are handled while it waits.

        Yields False, and keeps the worker slot, if too many requests wait already.
        """
        if not self.waiting_slots.acquire(blocking=False):
            yield False
            return
        self.worker_slots.release()
        try:
            yield True
        finally:
            self.worker_slots.acquire()
            self.waiting_slots.release()

    def wait_for_end(self, task_id: str, deadline: float) -> bool:
        """Wait until the task has probably ended, or until the monotonic time `deadline`.

        Returns False without waiting if the deadline has passed, the API is stopping, or too many requests wait.
        """
        seconds_left = deadline - self.clock.monotonic()
        if seconds_left <= 0 or self.stopping.is_set():
            return False
        with self.hold_waiting_slot() as may_wait:
            if may_wait:
                self.watcher.wait_for_end(task_id, min(seconds_left, self.max_poll_interval))
            return may_wait


class ApiModel(BaseModel):
    """A JSON object in a request or response: camelCase names, no unknown fields, no conversions."""

    # Most of these models only describe responses for the OpenAPI document, so validators are built at their first use.
    model_config = ConfigDict(
        strict=True, extra="forbid", frozen=True, alias_generator=to_camel, allow_inf_nan=False, defer_build=True
    )


class NoQuery(BaseModel):
    """No query parameters."""

    model_config = ConfigDict(extra="forbid", frozen=True, defer_build=True)


@dataclass(frozen=True, slots=True)
class Request:
    """A valid request. Its values have the types that the route declares."""

    path: Mapping[str, str]
    query: Any
    body: Any
    headers: Headers
    actor: str
    """The caller's name, for the histories of tasks."""
    token: str = ""
    """The name of the caller's token; '' if the route or the API needs none."""
    jobs: Sequence[str] | None = None
    """The job patterns of the caller if it is a runner; otherwise None."""
    admin: bool = False
    """Whether the caller has the role admin, if only in a project. Without tokens, every caller has that role."""
    rights: Rights | None = None
    """Where the caller has which role; None if the API needs no tokens."""


@dataclass(frozen=True, slots=True)
class Reply:
    """A response with a JSON document."""

    document: Any
    status: int = 200
    headers: Mapping[str, str] = field(default_factory=dict)


Handler = Callable[[Context, Request], Reply | Response]


@dataclass(frozen=True, slots=True)
class Body:
    """The body that a route accepts."""

    model: type[BaseModel]
    parse: Callable[[bytes], Any]
    max_bytes: int | None = None
    """None for DTS_API_BODY."""
    optional: bool = False
    """Whether the body can be left out. A missing body then counts as an empty object."""
    raw: bool = False
    """Whether `parse` gets the bytes exactly as they were sent, whatever their Content-Type."""


@dataclass(frozen=True, slots=True)
class ResponseSpec:
    """A successful response of a route."""

    about: str
    model: type | None = None
    """The model of the response's body: a pydantic model, or the TypedDict that the operation
    returns.
    """
    content_type: str = "application/json"
    headers: Mapping[str, str] = field(default_factory=dict)


@dataclass(frozen=True, slots=True, kw_only=True)
class Route:
    """One HTTP method of one path. If `role` is None, the route needs no token."""

    method: str
    path: str
    role: Role | None
    handler: Handler
    answers: Mapping[int, ResponseSpec]
    """The successful responses, by status."""
    problems: Sequence[ProblemType] = ()
    query: type[BaseModel] = NoQuery
    reads_query: bool = True
    """If False, the query is ignored. Otherwise unknown parameters are refused."""
    body: Body | None = None
    headers: Mapping[str, str] = field(default_factory=dict)
    """The request headers that the route uses, with their descriptions."""
    # The operation's id in the OpenAPI document. If it is empty, the name of the handler is used.
    named: str = ""
    about: str = ""
    """The description for users. If it is empty, the docstring of the handler is used."""
    tag: str = ""
    """The route's group in the OpenAPI document, if that does not follow from the path."""
    ids: Mapping[str, tuple[str, str]] = field(default_factory=lambda: PATH_PARAMETERS)
    """Like PATH_PARAMETERS, for a path with other parameters."""
    server: bool = False
    """Whether it needs its role on the whole server, and not only in a project. Plug-ins of other packages do."""
    receipt: bool = False
    """Whether a route with another method than POST obeys the Idempotency-Key; see `keeps_receipt`."""
    refuses_key: bool = False
    """Whether it refuses a repeated Idempotency-Key. Set this if the answer has a secret, which must not be stored."""
    read_only: bool = False
    """Whether it changes nothing although it is a POST, like a preview. It then ignores the Idempotency-Key."""

    def __call__(self, context: Context, request: Request) -> Reply | Response:
        """Handle a request."""
        return self.handler(context, request)

    @property
    def name(self) -> str:
        """The operation's id in the OpenAPI document."""
        return self.named or to_camel(self.handler.__name__)

    @property
    def text(self) -> str:
        """The description for users."""
        return self.about or " ".join((self.handler.__doc__ or "").split())

    @property
    def has_etag(self) -> bool:
        """Whether it reads a JSON document, which has an ETag."""
        is_json = any(answer.content_type == "application/json" for answer in self.answers.values())
        return self.method == "GET" and is_json

    @property
    def keeps_receipt(self) -> bool:
        """Whether this route's reply is stored, to be returned to a request with the same Idempotency-Key.

        That is the default for a POST; other methods opt in with `receipt`. It is off if the route only reads, or
        if its handler obeys the key itself and so lists it in `headers`. It is also off for routes that need no token,
        whose callers could fill the store, and read each other's answers.
        """
        if self.read_only or "Idempotency-Key" in self.headers or not self.role:
            return False
        return self.method == "POST" or self.receipt

    @property
    def parameters(self) -> Sequence[str]:
        """The names of the parameters in the path."""
        return re.findall(r"\{(\w+)\}", self.path)


hides_urls = ContextVar("hides_urls", default=False)
"""Whether the caller of the current request has a lower role than operator.

`encode_json` then hides the URLs of notification receivers, so that no route can forget to hide them.
"""
shows_urls_of = ContextVar[frozenset[str]]("shows_urls_of", default=frozenset())
"""The projects that are exempt from `hides_urls`, because the caller is an operator there."""
# Finds a field `notify` that is not null, so that other documents need not be parsed again.
_HAS_RECEIVERS = re.compile(rb'"notify":[^n]')


def encode_json(document: Any) -> bytes:
    """Encode a document as JSON. Invalid Unicode, which a task can print, is replaced.

    The URLs in a field `notify` can contain secrets. So they are hidden from a caller with a lower role than operator
    (`hides_urls`), except in the projects in which it is an operator (`shows_urls_of`).
    """
    text = _as_json(document)
    if hides_urls.get() and _HAS_RECEIVERS.search(text):
        without_urls = hide_urls(json.loads(text), shows_urls_of.get())
        return _as_json(without_urls)
    return text


def _as_json(document: Any) -> bytes:
    try:
        return to_json(document)
    except PydanticSerializationError:
        # pydantic refuses a text with invalid Unicode, like a lone surrogate. This way, that character becomes "?".
        return json.dumps(document, ensure_ascii=False, separators=(",", ":")).encode(errors="replace")


def is_not_modified(headers: Headers, text: bytes) -> bool:
    """Return whether the client already has this document, according to its If-None-Match header."""
    known = headers.get("If-None-Match")
    return known is not None and parse_etags(known).contains_weak(etag_of(text))


def make_response(reply: Reply) -> Response:
    """Return the response for a reply. Answers to GET have an ETag; 304 means that the client has the document."""
    text = encode_json(reply.document)
    response = Response(text, reply.status, content_type="application/json")
    response.headers.update(reply.headers)
    if request.method in ("GET", "HEAD") and reply.status == 200:
        # For a stored definition, such as a schedule, the ETag begins with its revision, like "7-".
        etag = _revision_prefix(reply) + etag_of(text)
        response.set_etag(etag)
        if request.if_match and not request.if_match.contains_weak(etag):
            raise Problem(problems.PRECONDITION_FAILED, "If-Match: the document has another ETag now")
        if request.if_none_match.contains_weak(etag):
            response.status_code = 304
            response.set_data(b"")
    elif request.method == "PUT" and (prefix := _revision_prefix(reply)):
        # A definition was stored. Send its new ETag, so that the client can use If-Match for its next change.
        response.set_etag(prefix + etag_of(text))
    return response


def etag_of_reply(reply: Reply) -> str:
    """Return the ETag that a GET sends with this reply."""
    return _revision_prefix(reply) + etag_of(encode_json(reply.document))


def _revision_prefix(reply: Reply) -> str:
    """Return how the ETag of a definition begins; '' for other documents. See preconditions.py."""
    revision = str(reply.document.get("revision")) if isinstance(reply.document, dict) else ""
    return f"{revision}-" if revision.isdecimal() else ""


def problem_response(problem: Problem) -> Response:
    """Return the response for a problem."""
    text = encode_json(problems.document(problem, g.get("request_id", "")))
    response = Response(text, problem.kind.status, content_type=CONTENT_TYPE)
    if problem.retry_after is not None:
        response.headers["Retry-After"] = str(max(1, ceil(problem.retry_after)))
    if problem.kind is problems.UNAUTHENTICATED:
        response.headers["WWW-Authenticate"] = 'Bearer realm="dts"'
    return response


def register_error_handlers(app: Flask) -> None:
    """Answer all errors with a problem document."""

    @app.errorhandler(Problem)
    def handle_problem(problem: Problem) -> Response:
        return problem_response(problem)

    @app.errorhandler(DtsError)
    def handle_dts_error(error: DtsError) -> Response:
        if isinstance(error, Unanswered) and (request.method == "GET" or error.of_read):
            # A read changes nothing, so it needs no warning that it may have been carried out.
            return problem_response(Problem(UNANSWERED, str(error)))
        return problem_response(problem_from_error(error))

    @app.errorhandler(HTTPException)
    def handle_flask_error(error: HTTPException) -> Response:
        kind = problems.BY_STATUS.get(error.code or 500, problems.BAD_REQUEST)
        detail = problems.NO_ROUTE if kind is problems.NOT_FOUND else error.description
        response = problem_response(Problem(kind, detail or kind.title))
        allowed = getattr(error, "valid_methods", None)
        if allowed:
            response.headers["Allow"] = ", ".join(sorted(allowed))
        return response

    @app.errorhandler(Exception)
    def handle_bug(error: Exception) -> Response:
        log.error("request %s failed with an unexpected error", g.request_id, exc_info=error)
        return problem_response(Problem(problems.INTERNAL, f"see the log of this process for request {g.request_id}"))


def etag_of(text: bytes) -> str:
    """Return the ETag of a document."""
    return hashlib.blake2b(text, digest_size=12).hexdigest()


def client_has_left(environ: Mapping[str, Any]) -> bool:
    """Return whether the client of a WSGI request has closed its connection."""
    connection = environ.get("gunicorn.socket")
    if connection is None:
        return False
    poller = select.poll()
    poller.register(connection, select.POLLRDHUP)
    return bool(poller.poll(0))
