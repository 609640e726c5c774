"""Lets requests wait for tasks.

A hint is a notification from the store that a task has changed. It wakes the requests that wait for that task. One
thread also polls all awaited tasks, in case a hint is lost.
"""

import logging
import threading
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from typing import Generic, TypeVar

from common.clock import Clock
from common.domain.batches import batches
from common.domain.errors import DtsError
from common.domain.tracing import as_server
from common.features.queries.hints import HintListener
from common.features.queries.reader import Progress
from common.features.queries.watches import CHANGE, END
from common.service.tasks import TaskService

T = TypeVar("T")

log = logging.getLogger("dts.api")

POLL_INTERVAL = 0.1
"""Seconds between two checks without hints."""
RETRY_DELAY = 1.0
"""Seconds to wait after a check has failed."""
POLL_INTERVAL_WITH_HINTS = 1.0
"""Seconds between two checks while hints work."""
BATCH_SIZE = 1000
"""The most tasks in one call."""


class Waiter(Generic[T]):
    """One waiting thread. Each waiter has its own event, so that a change of one task doesn't wake the waiters of
    others.
    """

    def __init__(self, known: T, should_wake: Callable[[T], bool] | None = None) -> None:
        """`should_wake` returns whether a progress wakes the thread. By default, any progress other than `known` does."""
        self.known = known
        self.newest = known
        self.should_wake = should_wake or (lambda progress: progress != self.known)
        self.wakeup = threading.Event()


class TaskWatcher(Generic[T]):
    """Lets threads wait until a task changes. One background thread polls all these tasks. Thread-safe."""

    def __init__(
        self, read: Callable[[Sequence[str]], list[T]], clock: Clock, poll_interval: float = POLL_INTERVAL
    ) -> None:
        """`read` returns the progress of each given task. `poll_interval` is the pause between two checks, in seconds."""
        self._read = read
        self._clock = clock
        self._every = poll_interval
        self._changed = threading.Condition()
        self._waiting: dict[str, set[Waiter[T]]] = {}
        self._stopped = threading.Event()
        self._thread: threading.Thread | None = None

    def wait(self, task_id: str, known: T, seconds: float) -> T:
        """Block until the task's progress differs from `known`, until `seconds` have passed, or until `stop`.

        Returns the newest progress that the poll has read, which can be older than `known`. So read the task
        afterwards, and wait again if it has not changed.
        """
        with self._polling(task_id, Waiter(known)) as waiter:
            waiter.wakeup.wait(seconds)
        return waiter.newest

    def stop(self) -> None:
        """End all waits, now and from now on. Returns when the polling thread has ended."""
        with self._changed:
            self._stopped.set()
            self._changed.notify()
            for waiters in self._waiting.values():
                for waiter in waiters:
                    waiter.wakeup.set()
            thread = self._thread
        if thread:
            thread.join()

    @contextmanager
    def _polling(self, task_id: str, waiter: Waiter[T]) -> Iterator[Waiter[T]]:
        with self._changed:
            self._waiting.setdefault(task_id, set()).add(waiter)
            self._changed.notify()
            if self._stopped.is_set():
                waiter.wakeup.set()
            elif self._thread is None:
                # Start the thread only now, because a process that forks after its start would lose the thread.
                self._thread = threading.Thread(target=as_server(self._run), name="follower", daemon=True)
                self._thread.start()
        try:
            yield waiter
        finally:
            with self._changed:
                self._waiting[task_id].remove(waiter)
                if not self._waiting[task_id]:
                    del self._waiting[task_id]

    def _interval(self) -> float:
        """Return the seconds between two checks. The polling thread also calls this during a pause, to end it early."""
        return self._every

    def _run(self) -> None:
        while not self._stopped.is_set():
            with self._changed:
                self._changed.wait_for(lambda: self._waiting or self._stopped.is_set())
            # A waiter has just read its task, so the first check comes after a pause, too.
            self._pause()
            if self._stopped.is_set():
                return
            succeeded = self._check()
            if not succeeded:
                self._clock.wait(self._stopped, RETRY_DELAY)

    def _pause(self) -> None:
        """Wait until the next check is due. It waits in short steps, because the interval can shrink meanwhile."""
        waited = 0.0
        while waited < self._interval():
            stopped = self._clock.wait(self._stopped, self._every)
            if stopped:
                return
            waited += self._every

    def _check(self) -> bool:
        """Read all awaited tasks, and wake the waiters of those that have changed. Returns False after an error."""
        with self._changed:
            task_ids = list(self._waiting)
        try:
            for batch in batches(task_ids, BATCH_SIZE):
                self._check_batch(batch)
        except DtsError as error:
            # Waiting requests read their task themselves when their time is over.
            log.debug("can't check the tasks that requests wait for: %s", error)
            return False
        return True

    def _check_batch(self, task_ids: Sequence[str]) -> None:
        found = self._read(task_ids)
        with self._changed:
            for task_id, progress in zip(task_ids, found, strict=True):
                for waiter in self._waiting.get(task_id, ()):
                    waiter.newest = progress
                    if waiter.should_wake(progress):
                        waiter.wakeup.set()


class HintedWatcher(TaskWatcher[Progress | None]):
    """A TaskWatcher whose waiters are woken at once by hints. It polls less often while hints work."""

    def __init__(self, service: TaskService, clock: Clock) -> None:
        super().__init__(service.progress, clock)
        self.hints = HintListener(service, clock)

    def wait(self, task_id: str, known: Progress | None, seconds: float) -> Progress | None:
        return self._wait(task_id, CHANGE, Waiter(known), seconds)

    def wait_for_end(self, task_id: str, seconds: float) -> None:
        """Block until the task has probably ended or is gone, until `seconds` have passed, or until `stop`."""
        self._wait(task_id, END, Waiter(None, _is_gone_or_final), seconds)

    @contextmanager
    def following(self, task_id: str) -> Iterator["OutputWatch"]:
        """Yield a watch for the task's changes and its output."""
        waiter: Waiter[Progress | None] = Waiter(None)
        with self._polling(task_id, waiter), self.hints.listening(task_id, CHANGE, waiter.wakeup):
            yield OutputWatch(task_id, waiter, self.hints, self._stopped)

    def _wait(self, task_id: str, kind: str, waiter: Waiter[Progress | None], seconds: float) -> Progress | None:
        with self._polling(task_id, waiter), self.hints.listening(task_id, kind, waiter.wakeup):
            # The task may have changed since the caller read it, and no hint would come for that change.
            progress = self.hints.watch(task_id, kind)
            if progress and waiter.should_wake(progress):
                return progress
            waiter.wakeup.wait(seconds)
        return waiter.newest

    def _interval(self) -> float:
        return POLL_INTERVAL_WITH_HINTS if self.hints.working else self._every


def _is_gone_or_final(progress: Progress | None) -> bool:
    return progress is None or progress.status.final


class OutputWatch:
    """Lets one thread wait for a task's changes and output.

    The thread repeats three steps: call `renew`, read the task and its log, call `wait`. In that order it misses no
    change.
    """

    def __init__(
        self, task_id: str, waiter: Waiter[Progress | None], hints: HintListener, stopped: threading.Event
    ) -> None:
        self._task_id = task_id
        self._waiter = waiter
        self._hints = hints
        self._stopped = stopped

    def renew(self) -> bool:
        """Ask for the next hint. Returns whether a hint can be expected."""
        self._waiter.wakeup.clear()
        # `watch` asks for the hint, and returns the task's current progress; None if no hint will come.
        self._waiter.known = self._hints.watch(self._task_id, CHANGE)
        return self._waiter.known is not None

    def wait(self, known: Progress, seconds: float) -> None:
        """Block until a hint arrives, until the progress differs from `known`, or until `seconds` have passed.

        The polling thread does not check the log, so the caller must read the log after each wait.
        """
        self._waiter.known = known
        if not self._stopped.is_set():
            self._waiter.wakeup.wait(seconds)
