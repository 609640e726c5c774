"""Watches a task until it ends. Its news end each wait; without them, it is read up to four times a second."""

import threading
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import TYPE_CHECKING, TypeVar

from common.clock import Clock
from common.domain.errors import Unavailable
from common.domain.responses import LARGEST_RESULT, LogPage
from dts_tools.cli.api_task import AnyTask
from dts_tools.cli.errors import NotFound
from dts_tools.cli.wakeups import wakeups_of

if TYPE_CHECKING:
    from common.service.tasks import Tasks
    from dts_tools.cli.task_client import TaskClient

T = TypeVar("T")

FIRST_REST, LONGEST_REST = 0.01, 0.25
"""Seconds between two polls."""
LATE = 10.0
"""How long to wait for the last output of an ended attempt, in seconds without new output."""
PATIENCE = 30.0
"""How long a server may be away before watching fails, in seconds."""


class TaskWatcher:
    """Polls a task, and tolerates short outages of the server. Not thread-safe. Ctrl-C ends any wait."""

    def __init__(self, tasks: "Tasks | TaskClient", clock: Clock, task_id: str) -> None:
        self._tasks, self._clock, self._task_id = tasks, clock, task_id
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

    def log(self, attempt: int, offset: int = 0) -> Iterator[LogPage]:
        """Yield the attempt's log from `offset` on, in parts. The last one says whether it is complete."""
        while True:
            page = self.request(lambda at=offset: self._tasks.read_log(self._task_id, attempt, at))  # type: ignore[misc]
            yield page
            if page.complete or page.next_offset == offset:
                return
            offset = page.next_offset

    def with_output(self, task: AnyTask) -> AnyTask:
        """Wait until the result of an ended task is complete, at most LATE seconds. Return the task."""
        patience = self._clock.monotonic() + LATE
        while is_output_pending(task) and self._clock.monotonic() < patience:
            self.rest(news=False)
            task = self.task()
        return task

    def read(self, attempt: int, offset: int, show: Callable[[bytes], None], *, over: bool) -> "LogPosition":
        """Pass on the log from `offset` on. If the attempt is `over`, its last output may still arrive."""
        patience = self._clock.monotonic() + LATE
        while True:
            for page in self.log(attempt, offset):
                if page.data:
                    show(page.data)
                    patience = self._clock.monotonic() + LATE
                offset = page.next_offset
            if page.complete is not False or not over or self._clock.monotonic() >= patience:
                return LogPosition(offset, page.lost, complete=page.complete is not False or not over)
            self.rest(news=False)

    def rest(self, *, news: bool) -> None:
        """Wait before the next poll. The wait is longer if nothing changes."""
        self._clock.wait(threading.Event(), self._next_rest(news=news))

    def await_end(self, task_id: str, *, brief: bool) -> None:
        """Like `rest`, but the end of this task ends the wait; see Wakeups."""
        self._wakeups.wait_for_end(task_id, self._next_rest(news=False), brief=brief)

    def await_output(self, attempt: int, offset: int, *, news: bool, brief: bool = False) -> None:
        """Like `rest`, but output at this position ends the wait, and so does the task's end; see Wakeups."""
        self._wakeups.wait_for_output(self._task_id, attempt, offset, self._next_rest(news=news), brief=brief)

    def _next_rest(self, *, news: bool) -> float:
        self._rest = FIRST_REST if news else min(self._rest * 1.5, LONGEST_REST)
        return self._rest

    def request(self, question: Callable[[], T]) -> T:
        """Return the answer to a question, which is repeated while the server is away, at most PATIENCE seconds."""
        give_up: float | None = None
        while True:
            try:
                return question()
            except Unavailable:
                now = self._clock.monotonic()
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

    def __add__(self, other: "LogPosition") -> "LogPosition":
        return LogPosition(other.offset, self.lost + other.lost, self.complete and other.complete)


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
    so_far, offset = LogPosition(0), 0
    while True:
        # Read the task before its log: if the attempt has ended by then, the log is complete.
        task = watcher.task()
        over = task.attempt > attempt or task.status.final
        reached = watcher.read(attempt, offset, show, over=over)
        news, offset = reached.offset > offset, reached.offset
        if over:
            so_far += reached
        if task.attempt > attempt:
            attempt, offset = attempt + 1, 0
            begins(attempt)
        elif task.status.final:
            return task, so_far
        else:
            watcher.await_output(attempt, offset, news=news)
