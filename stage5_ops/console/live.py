"""Live updates: an open page keeps one request open, and gets its content again when something has changed."""

from collections.abc import Hashable, Iterator, Mapping
from typing import Any

from flask import Response, request, stream_with_context

from common.domain.errors import DtsError
from stage4_api.api.handling.problems import BAD_REQUEST, Problem
from stage4_api.api.handling.routes import Context, encode_json
from stage5_ops.console.caching_service import Stale, reset_deadline, stale
from stage5_ops.console.page_request import Console, PageRoute
from stage5_ops.console.render_cache import SPACING
from stage5_ops.console.security import NoSession, authorize_request, origin

SINCE = "X-Live-Since"
"""The header with which a page asks for all further changes. It says when the page was rendered."""
LOOK = 0.4
"""Seconds between two checks whether something has changed. They are made once for all open pages."""
SHORTEST_REST = 0.25
"""The shortest time between two checks of one page, in seconds."""
FIRST_REST, LONGEST_REST = 1.0, 10.0
"""After so many seconds a page is sent again even if its mark is the same, because marks don't contain everything, like
why a task waits. The time doubles as long as the mark stays the same."""
MOVING_BAR = b'"progress s-RUNNING'
"""Marks don't contain the progress of tasks either. The time does not double for a page that has this."""
SIGN_OF_LIFE = 2.0
"""After so many seconds without content, an empty line is sent."""
RUNNER_EVERY = 2
"""Seconds between two updates of a runner's or a team's page that is not that of a task. With the shared marks, the
moment of an update would reveal to them that a foreign task or an agent has changed."""
BYTES_PER_SECOND = 250_000
LONGEST_SPACING = 3.0
"""In seconds. With SIGN_OF_LIFE, it must stay well below the time for which the browser accepts silence."""
LASTS = 60.0
"""How many seconds one request stays open."""


def follow(console: Console, page: PageRoute, path: Mapping[str, str]) -> Response:
    """Send the content of a page now, and again after each change: one JSON text per line."""
    open_page = _OpenPage(console, page, path)
    content = open_page.content(_since())
    streams = open_page.streams
    if not streams.acquire(blocking=False):
        # The browser asks again after a moment.
        return Response(content, content_type="application/x-ndjson")
    changes = stream_with_context(open_page.changes(content))
    response = Response(changes, content_type="application/x-ndjson", headers={"X-Accel-Buffering": "no"})
    response.call_on_close(streams.release)
    return response


class _OpenPage:
    def __init__(self, console: Console, page: PageRoute, path: Mapping[str, str]) -> None:
        self._console, self._page, self._path = console, page, path
        self.streams = console.context.waiting_slots
        """The connection slots for requests that stay open. After `content`, it is the share of the user's projects."""
        task_id = path.get("task_id", "")
        # A step's id has a dot. Its page also shows the other steps, so it follows all tasks.
        self._task_id = "" if "." in task_id else task_id
        self._mark: Hashable = None
        self._stale: Stale | None = None
        self._confined: Context | None = None
        """The context of the user if it is a runner, or has only some projects."""

    def content(self, since: float, newest: Any = None) -> bytes:
        """Return the page's content, which is not older than `since`. Raises what its handler raises."""
        # The token may have been removed since the last time.
        reset_deadline()
        visit = authorize_request(self._console, self._page)
        self.streams = visit.context.waiting_slots
        visit.path, self._confined = self._path, None if visit.may_open("viewer", server=True) else visit.context

        def render() -> bytes:
            with visit.context.hold_worker_slot(), self._page.handler(visit) as response:
                if response.is_streamed:
                    # Reading it to its end could occupy a worker for ever.
                    raise Problem(BAD_REQUEST, f"this is a download or a stream; leave out the header {SINCE}")
                return encode_json(response.get_data(as_text=True)) + b"\n"

        # Pages show their own address in commands, so visitors who use different ones must not share them.
        name = (origin() + request.full_path, visit.words.language, visit.rights, visit.project)
        key = visit.session.form_key(self._console.seal)
        newest = newest or self._newest_mark()
        text, (self._mark, self._stale) = self._console.sheets.latest(
            name, newest, key.encode(), render, since, shareable=lambda: visit.shareable
        )
        return text

    def changes(self, shown: bytes) -> Iterator[bytes]:
        """Yield the content, then each new one. An empty line says that the server still answers."""
        context, rest, pause = self._console.context, FIRST_REST, SPACING
        begun = sent = context.clock.monotonic()
        yield shown
        while not context.clock.wait(context.stopping, pause) and not context.leaving.is_set():
            mark = self._wait()
            now, pause = context.clock.monotonic(), SHORTEST_REST
            if now - begun > LASTS:
                return
            try:
                own, old = self._newest_mark()
                newest = own if self._confined else mark, old
                changed = newest != (self._mark, self._stale)
                if not changed and now - sent < rest:
                    yield b"\n"
                    continue
                content = self.content(0.0 if changed else context.clock.time() - rest / 2, newest)
            except NoSession, Problem, DtsError:
                # The browser asks again, and gets the error.
                return
            rest = FIRST_REST if changed or MOVING_BAR in content else min(2 * rest, LONGEST_REST)
            sent = now
            pause = _spacing_after(content) if content != shown else SHORTEST_REST
            yield content if content != shown else b"\n"
            shown = content

    def _wait(self) -> Hashable:
        """Wait for a change of the shared mark, and return it. A confined user's page only waits a moment."""
        if not self._confined:
            return self._console.follower.wait(self._task_id, self._mark, SIGN_OF_LIFE)
        self._confined.clock.wait(self._confined.stopping, LOOK)
        return None

    def _newest_mark(self) -> tuple[Hashable, Stale | None]:
        reset_deadline()
        if not self._confined:
            return self._console.marks.read([self._task_id])[0], stale()
        if self._task_id:
            return self._confined.service.progress([self._task_id])[0], stale()
        return self._confined.clock.time() // RUNNER_EVERY, None


def _spacing_after(content: bytes) -> float:
    """Return the seconds until the next update. A long list is expensive to render and send, so it waits longer."""
    return min(max(SPACING, len(content) / BYTES_PER_SECOND), LONGEST_SPACING)


def _since() -> float:
    try:
        return float(request.headers[SINCE])
    except ValueError:
        return 0.0
