"""Routes for a task's output: in parts, as a whole, or as a stream of server-sent events.

The *head* is the first part of an attempt's output, up to half of the task's outputLimit. Once it is full, the newest
output of a running attempt is kept as its *live tail*, and there can be a gap between the two. For example, the head
has bytes 0 to 500,000, the tail has 900,000 to 1,000,000, and those between are lost. `read_log` reads the stored log,
which begins with the head. `read_tail` also reads the live tail. Both return a LogPage.

A task's *progress* is its status and the number of its current attempt. A *hint* is a notification from the store that
a task has changed or has new output. Hints can be lost, so readers also poll.
"""

import logging
import re
from base64 import b64encode
from collections.abc import Callable, Generator, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial
from typing import Any

from flask import Response

from common.domain.errors import DtsError, Unavailable
from common.domain.output import gap_marker
from common.domain.responses import LogPage
from common.features.operations.declarations import role_of
from common.features.queries.reader import Progress
from common.service.store_service import StoreService
from stage4_api.api.handling import models, requests
from stage4_api.api.handling.long_polling import preferred_wait
from stage4_api.api.handling.operation_routes import route_for
from stage4_api.api.handling.problems import BAD_HEADER, CORRUPT_TASK, NOT_FOUND, TOO_MANY_STREAMS, Problem
from stage4_api.api.handling.routes import Context, Handler, Reply, Request, ResponseSpec, Route, encode_json
from stage4_api.api.handling.task_watcher import OutputWatch
from stage4_api.api.security.access import Logins

log = logging.getLogger("dts.api")

PIECE = 65_536
"""How many bytes of output a stream reads at once."""
FIRST_REST = 0.1
"""Seconds between two reads after new output. The pause grows while no output comes."""
LONGEST_REST = 1.0
"""The longest pause between two reads without hints, in seconds."""
WITH_HINTS = 5.0
"""Seconds between two reads while hints announce new output."""
LATE = 10.0
"""How many seconds to wait for the last output of an attempt that has ended."""
KEEPALIVE_EVERY = 10.0
"""After this many seconds without output, a stream sends a comment to find out whether the client is still there."""

_LARGE_PAGE_BYTES = 8 * PIECE
"""How many bytes a download of the whole output reads at once."""

Read = Callable[[str, int, int, int], LogPage]
"""`read_log` or `read_tail` of the service."""


def read_log(context: Context, request: Request) -> Reply:
    """Read a part of an attempt's output. Continue at nextOffset; while the task runs, more can follow. With
    `Prefer: wait=N` the answer waits up to N seconds until there is output, or until no more can follow.
    """
    return _read_part(context, request, context.service.read_log)


def read_tail(context: Context, request: Request) -> Reply:
    """Like …/log, but with the newest output of a running attempt at any size. Offsets count all bytes that it has
    printed. If the answer's offset is larger than the one you asked for, the bytes in between are not kept.
    """
    return _read_part(context, request, context.service.read_tail)


def _read_part(context: Context, request: Request, read: Read) -> Reply:
    """Answer a request for one page of a task's output. With `Prefer: wait=N`, first wait for that output."""
    task_id = request.path["taskId"]
    wanted = request.query
    seconds = preferred_wait(request)
    progress = context.progress(task_id)
    headers = {}
    if seconds:
        progress = _wait_for_output(context, task_id, wanted, seconds, read)
        headers["Preference-Applied"] = f"wait={seconds}"
    attempt = _choose_attempt(progress, wanted.attempt)
    page = read(task_id, attempt, wanted.offset, wanted.limit).read_as(wanted.encoding)
    return Reply(_page_document(task_id, attempt, page), headers=headers)


def _page_document(task_id: str, attempt: int, page: LogPage) -> dict[str, Any]:
    """Return the JSON for one page of an attempt's output. Its field `complete` says that no more output will come."""
    document: dict[str, Any] = {
        "taskId": task_id,
        "attempt": attempt,
        "text": page.text,
        "base64": None,
        "offset": page.offset,
        "nextOffset": page.next_offset,
        "complete": page.complete,
        "lostBytes": page.lost,
    }
    if page.raw is not None:
        document["base64"] = b64encode(page.raw).decode()
    if page.tail is not None:
        document["tail"] = page.tail
    return document


def _has_ended(attempt: int, progress: Progress) -> bool:
    """Return whether an attempt has ended: either its task has ended, or a later attempt exists."""
    return progress.status.final or progress.attempt > attempt


def _wait_for_output(context: Context, task_id: str, wanted: requests.ReadLog, seconds: float, read: Read) -> Progress:
    """Wait up to `seconds` until the wanted output exists, or no more can follow. Returns the task's progress."""
    deadline = context.clock.monotonic() + seconds
    pause = FIRST_REST
    with context.watcher.following(task_id) as watch:
        while True:
            # Ask the store to announce new output (a hint). That ends the wait early, so the pauses may be longer.
            expects_hint = watch.renew()
            progress = context.progress(task_id)
            attempt = wanted.attempt or progress.attempt
            seconds_left = deadline - context.clock.monotonic()
            if _has_ended(attempt, progress) or seconds_left <= 0 or context.stopping.is_set():
                return progress
            attempt_exists = 0 < attempt <= progress.attempt
            if attempt_exists and _has_output(read, task_id, attempt, wanted):
                return progress
            pause = min(_next_pause(pause, expects_hint=expects_hint), context.max_poll_interval)
            with context.hold_waiting_slot() as may_wait:
                if not may_wait:  # too many requests wait already
                    return progress
                watch.wait(progress, min(pause, seconds_left))


def _has_output(read: Read, task_id: str, attempt: int, wanted: requests.ReadLog) -> bool:
    """Return whether the attempt has output at the wanted offset. Reading a few bytes is enough to see that."""
    page = read(task_id, attempt, wanted.offset, 64).read_as(wanted.encoding)
    return page.next_offset > page.offset


def _next_pause(last_pause: float, *, expects_hint: bool) -> float:
    """Return how many seconds to pause before the next read, if the last read has found no new output.

    The pause grows up to a limit. If the store will announce new output (a hint), it may be longer. It is limited even
    then, because such a notification can be lost.
    """
    if expects_hint:
        return min(2 * last_pause, WITH_HINTS)
    return min(1.5 * last_pause, LONGEST_REST)


def raw_log(context: Context, request: Request) -> Response:
    """Read all output of an attempt so far, as the original bytes. If it printed more than the task's outputLimit,
    Dts-Lost-Bytes says how much is missing in the middle.
    """
    task_id = request.path["taskId"]
    attempt = _choose_attempt(context.progress(task_id), request.query.attempt)
    # The offset -1 counts from the end, and 4 is the page's size in bytes. The text is not needed: this page says where
    # the stored log ends (`next_offset`), and how much a running attempt with a full head has printed (`tail`).
    last_page = context.service.read_log(task_id, attempt, -1, 4)
    has_live_tail = last_page.tail and last_page.tail > last_page.next_offset
    if has_live_tail:
        # The live tail is read now, because the header needs the size of the gap before it.
        tail_page = context.service.read_tail(task_id, attempt, last_page.next_offset, _LARGE_PAGE_BYTES)
        lost = tail_page.offset - last_page.next_offset
        body = _with_tail(partial(context.service.read_tail, task_id, attempt), last_page, tail_page)
    else:
        lost = last_page.lost
        body = _stored_output(partial(context.service.read_log, task_id, attempt))
    response = Response(body, content_type=f"text/plain; charset={last_page.encoding or 'utf-8'}")
    if lost:
        response.headers["Dts-Lost-Bytes"] = str(lost)
    return response


def _stored_output(read: Callable[[int, int], LogPage]) -> Iterator[bytes]:
    """Yield the stored log of an attempt, page by page."""
    offset = 0
    while True:
        page = read(offset, _LARGE_PAGE_BYTES)
        if page.next_offset <= offset:
            return
        yield page.data
        offset = page.next_offset


def _with_tail(read: Callable[[int, int], LogPage], last_head_page: LogPage, tail_page: LogPage) -> Iterator[bytes]:
    """Yield the output of a running attempt, first its head and then its live tail, with a marker at each gap.

    `read(position, size)` returns the first page that is kept from that position on. The caller has read two pages
    already: the last one of the head, and the first one of the tail.
    """
    end_of_head = last_head_page.next_offset
    end_of_output = last_head_page.tail or 0
    position = 0
    while position < end_of_output:
        if position == end_of_head:
            # Don't read it again: the tail may have moved on, and the caller has announced this gap's size in a header.
            page = tail_page
        else:
            page = read(position, _LARGE_PAGE_BYTES)
        if page.next_offset <= position:
            return
        # The marker is empty if the page begins at `position`.
        yield gap_marker(position, page.offset, page.encoding) + page.data
        position = page.next_offset


def stream_log(context: Context, request: Request, form: Form | None = None, *, by_position: bool = False) -> Response:
    """Follow a task's output, through all further attempts, as server-sent events: `log` with `{"attempt", "offset",
    "text"}` and, when the task has ended, `end` with `{"taskId", "status", "attempt"}`. To continue after a lost
    connection, send the id of the last event as Last-Event-ID. With `tail=true`, output beyond the first half of
    outputLimit comes at once, as `tail` with `{"attempt", "offset", "skipped", "text"}`.
    """
    # Only the web console passes `form`, its own format for the data of events, and `by_position` (see _Stream.events).
    task_id = request.path["taskId"]
    progress = context.progress(task_id)
    position = _start_position(request, progress)
    if progress.status.final and position.attempt:
        # Read 4 bytes as a test, so that an unreadable log is answered with an HTTP error. Once the stream has begun,
        # the status 200 is sent, and the client would wait for the output without learning why.
        context.service.read_log(task_id, position.attempt, position.offset, 4)
    # A stream keeps a thread, so it holds one of the limited waiting slots until it is closed.
    if not context.waiting_slots.acquire(blocking=False):
        raise Problem(TOO_MANY_STREAMS, "read the log in parts, or try again later")
    stream = _Stream(context, task_id, position, request.query, form or _as_text)
    events = stream.events(by_position=by_position)
    response = Response(events, content_type="text/event-stream")
    # X-Accel-Buffering makes nginx pass on each event at once.
    response.headers.update({"Cache-Control": "no-store", "X-Accel-Buffering": "no"})
    response.call_on_close(context.waiting_slots.release)
    response.call_on_close(events.close)
    return response


def end_with_session(response: Response, logins: Logins | None, secret: str) -> Response:
    """If the response is a stream for a login session, make the stream end when the session ends.

    A task can run for days, so its stream could otherwise outlast the session.
    """
    if logins and logins.is_session(secret) and response.mimetype == "text/event-stream":
        response.response = _while_valid(response.iter_encoded(), logins, secret)
    return response


def _while_valid(events: Iterator[bytes], logins: Logins, secret: str) -> Iterator[bytes]:
    """Pass on the events of a stream, until the login session with this secret has ended."""
    for event in events:
        # If the session can't be checked now, the stream continues, and the next event checks it again.
        with suppress(Unavailable):
            if logins.whose(secret) is None:
                return
        yield event


@dataclass(frozen=True, slots=True)
class Position:
    """A position in a task's output."""

    attempt: int
    offset: int
    in_tail: bool = False
    """Whether `offset` is a position for `read_tail`; see LogPage. Such pages become events named `tail`.

    A stream gets there only with the query `tail=true`, or begins there with `position=N`.
    """

    def __str__(self) -> str:
        if self.in_tail:
            return f"{self.attempt}:{self.offset}:tail"
        return f"{self.attempt}:{self.offset}"


Form = Callable[[Position, LogPage], tuple[Position, Mapping[str, Any]]]
"""A function that turns a page of output at a position into an event.

It returns the position at which to continue after a lost connection, and the event's data.
"""


def _as_text(at: Position, page: LogPage) -> tuple[Position, Mapping[str, Any]]:
    """Turn a page that was read from `at` into an event: return the position after the page, and the event's data.

    In the live tail, a page can begin later than asked. If byte 500 was wanted and it begins at 900, `skipped` is 400.
    """
    data = {"attempt": at.attempt, "offset": page.offset, "text": page.text}
    if at.in_tail:
        data["skipped"] = page.offset - at.offset
    return Position(at.attempt, page.next_offset, at.in_tail), data


class _Stream:
    """Produces the server-sent events for one client, through all further attempts of a task."""

    def __init__(
        self, context: Context, task_id: str, position: Position, query: requests.StreamLog, form: Form
    ) -> None:
        """Set up a stream of the task's output from `position` on. `form` turns each page into an event's data."""
        self._context = context
        self._task_id = task_id
        self._position = position
        self._encoding = query.encoding
        self._page_to_event = form
        self._wants_tail = query.tail or position.in_tail
        self._is_output_complete = True
        """Whether the attempt's output was complete at the last read."""
        self._seconds_overdue = 0.0
        """For how many seconds the last output of an ended attempt has been missing."""
        self._pause = FIRST_REST
        """The current pause between two reads, in seconds."""
        self._seconds_silent = 0.0
        """For how many seconds nothing was sent to the client."""
        self._expects_hint = False
        """Whether a hint will announce the next output."""

    def events(self, *, by_position: bool) -> Generator[bytes]:
        """Yield the events, until the task has ended or the API stops.

        The web console sets `by_position`. Then even the head is read with `read_tail`, whose offsets count all bytes
        that the attempt has printed. A gap shows as a jump in these offsets, instead of as a marker in the text.
        """
        self._position = replace(self._position, in_tail=self._position.in_tail or by_position)
        # In server-sent events, a line that begins with a colon is a comment, which clients ignore.
        yield b": output follows\n\n"
        with self._context.watcher.following(self._task_id) as watch:
            yield from self._events(watch, by_position=by_position)

    def _events(self, watch: OutputWatch, *, by_position: bool) -> Iterator[bytes]:
        """Yield the task's output as events, attempt after attempt, and an `end` event when the task has ended.

        Each round sends the output that is new. Then it waits for more, moves on to the next attempt, or ends the
        stream. For `by_position`, see `events`.
        """
        while not self._context.stopping.is_set():
            # Ask the store to announce the next output (a hint). If it will, `_wait` can poll less often.
            self._expects_hint = watch.renew()
            try:
                # Read the task before its log: if the attempt has ended by then, the log is complete.
                progress = self._context.progress(self._task_id)
                had_output = False
                # This also updates `_position` and `_is_output_complete`, which decide below how to continue.
                for event in self._send_new_output():
                    had_output = True
                    yield event
            except Unavailable as error:
                # Keep the stream open: only a client that knows another API can do better than wait.
                log.debug("a stream waits: %s", error)
                yield b": unavailable\n\n"
                yield from self._wait(watch, None, had_output=False)
                continue
            except (Problem, DtsError) as error:
                log.debug("a stream ends: %s", error)
                return
            lacks_last_output = _has_ended(self._position.attempt, progress) and not self._is_output_complete
            if lacks_last_output and self._seconds_overdue < LATE:
                # The attempt has ended, but its last output has not arrived in the store yet. Wait up to LATE seconds.
                self._wait_for_last_output(had_output=had_output)
            elif progress.attempt > self._position.attempt:
                # The task was retried, so continue at the beginning of its next attempt.
                self._position = Position(self._position.attempt + 1, offset=0, in_tail=by_position)
                self._seconds_overdue = 0.0
            elif progress.status.final:
                data = {"taskId": self._task_id, "status": progress.status, "attempt": progress.attempt}
                yield _encode_event("end", self._position, data)
                return
            else:
                yield from self._wait(watch, progress, had_output=had_output)

    def _send_new_output(self) -> Iterator[bytes]:
        """Yield an event for each page of the current attempt that has not been sent, and advance the position."""
        self._is_output_complete = True
        # The attempt is 0 while the task has not started.
        while self._position.attempt and not self._context.stopping.is_set():
            read_from = self._position
            service = self._context.service
            read = service.read_tail if read_from.in_tail else service.read_log
            page = read(self._task_id, read_from.attempt, read_from.offset, PIECE).read_as(self._encoding)
            self._is_output_complete = bool(page.complete)
            # At the end of a full head, `read_log` has nothing more while the attempt runs. A client that wants the
            # live tail continues there.
            is_head_exhausted = page.tail is not None
            in_tail = read_from.in_tail or (self._wants_tail and is_head_exhausted)
            self._position = Position(read_from.attempt, page.next_offset, in_tail)
            if self._position == read_from:
                return  # nothing new
            page_has_output = page.next_offset > read_from.offset  # if not, only `in_tail` has changed
            if page_has_output:
                name = "tail" if read_from.in_tail else "log"
                # This position becomes the event's id, which a client sends back to continue after a lost connection.
                resume_at, data = self._page_to_event(read_from, page)
                yield _encode_event(name, resume_at, data)

    def _wait_for_last_output(self, *, had_output: bool) -> None:
        """Pause briefly, and count for how many seconds no output of the ended attempt has arrived."""
        if had_output:
            self._seconds_overdue = 0.0
        else:
            self._seconds_overdue += FIRST_REST
        self._context.clock.wait(self._context.stopping, FIRST_REST)

    def _wait(self, watch: OutputWatch, progress: Progress | None, *, had_output: bool) -> Iterator[bytes]:
        """Pause before the next read. Yields a keep-alive comment if nothing was sent for long.

        The pause grows while no output comes. `progress` is the task's last known state, or None if the store is
        unavailable.
        """
        if had_output:
            self._pause = FIRST_REST
            self._seconds_silent = 0.0
        else:
            self._pause = _next_pause(self._pause, expects_hint=self._expects_hint)
            self._seconds_silent += self._pause
        if self._seconds_silent >= KEEPALIVE_EVERY:
            self._seconds_silent = 0.0
            yield b": still running\n\n"
        if progress is None:
            # There is no known state whose change could end the wait, so just sleep.
            self._context.clock.wait(self._context.stopping, self._pause)
        else:
            # This returns early if the task changes, or if new output is announced.
            watch.wait(progress, min(self._pause, self._context.max_poll_interval))


def _encode_event(name: str, position: Position, data: Mapping[str, Any]) -> bytes:
    return f"event: {name}\nid: {position}\ndata: ".encode() + encode_json(data) + b"\n\n"


def _start_position(request: Request, progress: Progress) -> Position:
    """Return where the stream begins: after the last event that the client has received, if any."""
    last_event_id = request.headers.get("Last-Event-ID", "")
    if last_event_id:
        return _position_of_event(last_event_id, progress)
    attempt = _choose_attempt(progress, request.query.attempt)
    # The query's `position` is an offset in the live tail, and its `offset` is one in the stored log.
    if request.query.position:
        return Position(attempt, request.query.position, in_tail=True)
    return Position(attempt, request.query.offset)


def _position_of_event(event_id: str, progress: Progress) -> Position:
    """Parse an event's id: "2:500" is byte 500 of attempt 2, and "2:500:tail" is in its live tail. Raises Problem."""
    found = re.fullmatch(r"([0-9]{1,9}):([0-9]{1,15})(:tail)?", event_id, re.ASCII)
    if not found:
        detail = f"Last-Event-ID: {event_id[:50]!r} is not an id of this stream"
        raise Problem(BAD_HEADER, detail, header="Last-Event-ID")
    attempt_number, offset, tail_suffix = found.groups()
    attempt = _choose_attempt(progress, int(attempt_number))
    return Position(attempt, int(offset), in_tail=bool(tail_suffix))


def _choose_attempt(progress: Progress, wanted: int) -> int:
    """Return the wanted attempt, or the latest one for 0. Raises Problem if it does not exist yet."""
    if wanted > progress.attempt:
        raise Problem(NOT_FOUND, f"there is no attempt {wanted}; it has had {progress.attempt} so far")
    return wanted or progress.attempt


def _part_route(operation: Callable[..., LogPage], handler: Handler, query: type[requests.ReadLog]) -> Route:
    """Return a route that reads one page of a task's output, and can wait for that output."""
    return route_for(
        operation,
        handler,
        query=query,
        headers={"Prefer": "wait=N: wait up to N seconds (at most 60) for output"},
        answers={200: ResponseSpec("The part.", models.LogPart)},
        problems=(NOT_FOUND, CORRUPT_TASK),
    )


ROUTES = [
    _part_route(StoreService.read_log, read_log, requests.ReadLog),
    _part_route(StoreService.read_tail, read_tail, requests.ReadTail),
    Route(
        method="GET",
        path="/api/v1/tasks/{taskId}/log/raw",
        role=role_of(StoreService.read_log),
        handler=raw_log,
        query=requests.RawLog,
        answers={
            200: ResponseSpec(
                "The output.",
                content_type="text/plain",
                headers={"Dts-Lost-Bytes": "how many bytes are missing, because of the outputLimit"},
            )
        },
        problems=(NOT_FOUND, CORRUPT_TASK),
    ),
    Route(
        method="GET",
        path="/api/v1/tasks/{taskId}/log/stream",
        role=role_of(StoreService.read_log),
        handler=stream_log,
        query=requests.StreamLog,
        headers={"Last-Event-ID": "the id of the last event; takes precedence over attempt and offset"},
        answers={200: ResponseSpec("The stream.", content_type="text/event-stream")},
        problems=(NOT_FOUND, CORRUPT_TASK, TOO_MANY_STREAMS),
    ),
]
