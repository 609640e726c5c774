"""Watches a task until it ends. Its news end each wait; without them, it is read up to four times a second."""

import threading
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from functools import cached_property
from typing import TYPE_CHECKING

from common.clock import Clock
from common.domain.errors import Unavailable
from common.domain.output import gap_marker, truncation_marker
from common.domain.responses import LARGEST_RESULT, LogPage
from dts_tools.cli.api_task import AnyTask
from dts_tools.cli.errors import NotFound
from dts_tools.cli.wakeups import WantedOutput, wakeups_of
from dts_tools.output.console import print_note

if TYPE_CHECKING:
    from common.service.tasks import Tasks
    from dts_tools.cli.task_client import TaskClient


FIRST_REST, LONGEST_REST = 0.01, 0.25
"""Seconds between two polls."""
LATE = 10.0
"""How long to wait for the last output of an ended attempt, in seconds without new output."""
PATIENCE = 30.0
"""How long a server may be away before watching fails, in seconds."""
FOLLOWER_PATIENCE = 3600.0
"""The same while output is followed, which has to outlast a restart or an upgrade of the server."""
TAIL_PAGE = 1_000_000
"""Large pages keep a reader ahead of the output that overwrites the live tail."""


class TaskWatcher:
    """Polls a task, and tolerates short outages of the server. Not thread-safe. Ctrl-C ends any wait."""

    def __init__(self, tasks: Tasks | TaskClient, clock: Clock, task_id: str, *, follows: bool = False) -> None:
        self._tasks, self._clock, self._task_id = tasks, clock, task_id
        self._follows = follows
        self._rest = FIRST_REST
        self._wakeups = wakeups_of(tasks, clock)

    def task(self) -> AnyTask:
        """Return the current task. Raises NotFound, or Unavailable after PATIENCE."""
        task = self.request(lambda: self._tasks.get(self._task_id))
        if task is None:
            raise NotFound(f"there is no task {self._task_id}")
        return task

    def until_final(self, *, brief: bool = True) -> Iterator[AnyTask]:
        """Yield the task after each read, until it has ended. If `brief`, that is at least once a second."""
        while True:
            task = self.task()
            yield task
            if task.status.final:
                return
            self.await_end(self._task_id, brief=brief)

    def with_output(self, task: AnyTask) -> AnyTask:
        """Wait until the result of an ended task is complete, at most LATE seconds. Return the task."""
        patience = self._clock.monotonic() + LATE
        while is_output_pending(task) and self._clock.monotonic() < patience:
            self.rest(news=False)
            task = self.task()
        return task

    def read(self, attempt: int, at: LogPosition, show: Callable[[bytes], None], *, over: bool) -> LogPosition:
        """Pass on the output after `at`, with a mark for each gap. If the attempt is `over`, wait for all of it."""
        patience = self._clock.monotonic() + LATE
        newest = None
        while True:
            page = self._page(attempt, at)
            if page.offset > at.offset:
                show(gap_marker(at.offset, page.offset, self._encoding))
            if page.data:
                show(page.data)
                patience = self._clock.monotonic() + LATE
            before = at
            at = at.after(page)
            newest = newest or page.tail
            # A slow reader would never catch up with a running task.
            if page.complete or (newest and at.offset >= newest and not over):
                return at
            if at != before:
                continue
            if page.complete is None or not over:
                return at
            if self._clock.monotonic() >= patience:
                return replace(at, complete=False)
            self.rest(news=False)

    def _page(self, attempt: int, at: LogPosition) -> LogPage:
        if at.head:
            return self.request(lambda: self._tasks.read_tail(self._task_id, attempt, at.offset, TAIL_PAGE))
        return self.request(lambda: self._tasks.read_log(self._task_id, attempt, at.offset))

    @cached_property
    def _encoding(self) -> str:
        return self.task().spec.output_encoding

    def rest(self, *, news: bool) -> None:
        """Wait before the next poll. The wait is longer if nothing changes."""
        self._clock.wait(threading.Event(), self._next_rest(news=news))

    def await_end(self, task_id: str, *, brief: bool) -> None:
        """Like `rest`, but the end of this task ends the wait; see Wakeups."""
        self._wakeups.wait_for_end(task_id, self._next_rest(news=False), brief=brief)

    def await_output(self, attempt: int, at: LogPosition, *, news: bool, brief: bool = False) -> None:
        """Like `rest`, but output at this position ends the wait, and so does the task's end; see Wakeups."""
        wanted = WantedOutput(self._task_id, attempt, at.offset, in_tail=at.head > 0)
        self._wakeups.wait_for_output(wanted, self._next_rest(news=news), brief=brief)

    def _next_rest(self, *, news: bool) -> float:
        self._rest = FIRST_REST if news else min(self._rest * 1.5, LONGEST_REST)
        return self._rest

    def request[T](self, question: Callable[[], T]) -> T:
        """Return the answer to a question, which is repeated while the server is away; see PATIENCE."""
        give_up: float | None = None
        while True:
            try:
                return question()
            except Unavailable as error:
                now = self._clock.monotonic()
                if self._follows and give_up is None:
                    give_up = now + FOLLOWER_PATIENCE
                    print_note(f"Waiting up to an hour for the server: {error}")
                give_up = give_up or now + PATIENCE
                if now >= give_up:
                    raise
            self.rest(news=False)


@dataclass(frozen=True, slots=True)
class LogPosition:
    """How far a log was read, and whether the output is complete."""

    offset: int
    lost: int = 0
    """How many bytes were not kept, because the output exceeded its limit."""
    complete: bool = True
    """False if output was sent but has not arrived."""
    head: int = 0
    """Where the reader went on with the live tail, or 0. From there, `offset` is a position; see LogPage."""
    printed: int = 0
    """How many bytes the attempt has printed up to here, including those that were not kept."""

    def after(self, page: LogPage) -> LogPosition:
        """Return the position after this page, which was read here."""
        end = page.next_offset
        if self.head:
            return replace(self, offset=end, lost=self.lost + page.offset - self.offset, printed=end)
        if page.lost:
            return LogPosition(end, page.lost, printed=end + page.lost - len(truncation_marker(page.lost)))
        return LogPosition(end, head=0 if page.tail is None else end, printed=end)

    def __add__(self, other: LogPosition) -> LogPosition:
        complete = self.complete and other.complete
        # The limit counts for each attempt.
        printed = max(self.printed, other.printed)
        return LogPosition(other.offset, self.lost + other.lost, complete, printed=printed)


def is_output_pending(task: AnyTask) -> bool:
    """Return whether the complete output of an ended task is still to arrive."""
    result = task.result
    if not task.status.final or not result or result.whole:
        return False
    return result.output_bytes <= min(LARGEST_RESULT, task.spec.output_limit)


def follow(
    watcher: TaskWatcher, attempt: int, show: Callable[[bytes], None], begins: Callable[[int], None]
) -> tuple[AnyTask, LogPosition]:
    """Pass on the log of `attempt` and all later ones as it grows. Returns the task when it has ended.

    `begins` is called with each further attempt before its first output.
    """
    so_far = at = LogPosition(0)
    while True:
        # Read the task before its log: if the attempt has ended by then, the log is complete.
        task = watcher.task()
        over = task.attempt > attempt or task.status.final
        reached = watcher.read(attempt, at, show, over=over)
        news = reached.offset > at.offset
        at = reached
        if over:
            so_far += reached
        if task.attempt > attempt:
            attempt += 1
            at = LogPosition(0)
            begins(attempt)
        elif task.status.final:
            return task, so_far
        else:
            watcher.await_output(attempt, at, news=news)
