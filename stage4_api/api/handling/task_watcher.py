"""Lets requests wait for tasks.

A hint is a notification from the store that a task has changed. It wakes the requests that wait for that task. One
thread also polls all awaited tasks, in case a hint is lost. A task's progress is the little that is read to notice a
change: its status, its attempt, and the time of its last update.
"""

import logging
import threading
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager

from common.clock import Clock
from common.domain.batches import batches
from common.domain.errors import DtsError
from common.domain.tracing import as_server
from common.features.queries.hints import HintListener
from common.features.queries.reader import Progress
from common.features.queries.watches import CHANGE, END
from common.service.tasks import TaskService

log = logging.getLogger("dts.api")

POLL_INTERVAL = 0.1
"""Seconds between two polls without hints."""
RETRY_DELAY = 1.0
"""Seconds to wait after a poll has failed."""
POLL_INTERVAL_WITH_HINTS = 1.0
BATCH_SIZE = 1000
"""The most tasks in one call."""


class Waiter[T]:
    """One waiting thread. Each waiter has its own event, so that a change of one task doesn't wake the waiters of
    others.
    """

    def __init__(self, known: T, should_wake: Callable[[T], bool] | None = None) -> None:
        """`known` is the task's progress as the waiting thread last saw it.

        `should_wake` is called with each newly read progress. By default, any other than `known` wakes the thread.
        """
        self.known = known
        self.newest = known
        self.should_wake = should_wake or (lambda progress: progress != self.known)
        self.wakeup = threading.Event()


class TaskWatcher[T]:
    """Lets threads wait until a task changes. One background thread polls all these tasks. Thread-safe."""

    def __init__(
        self, read: Callable[[Sequence[str]], list[T]], clock: Clock, poll_interval: float = POLL_INTERVAL
    ) -> None:
        """`read` returns the progress of each given task. `poll_interval` is in seconds."""
        self._read_progress = read
        self._clock = clock
        self._shortest_interval = poll_interval
        self._changed = threading.Condition()
        self._waiting: dict[str, set[Waiter[T]]] = {}
        self._stopped = threading.Event()
        self._thread: threading.Thread | None = None

    def wait(self, task_id: str, known: T, seconds: float) -> T:
        """Block until the task's progress differs from `known`, until `seconds` have passed, or until `stop`.

        Returns the progress that the poll has read last. It can be out of date: a poll reads PENDING, the task starts,
        the caller reads RUNNING and waits, and only then that poll wakes it, with PENDING. So read the task afterwards,
        and wait again if it has not changed.
        """
        with self._register_waiter(task_id, Waiter(known)) as waiter:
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
    def _register_waiter(self, task_id: str, waiter: Waiter[T]) -> Iterator[Waiter[T]]:
        """Let the background thread poll this task for the waiter, until the block ends."""
        with self._changed:
            self._waiting.setdefault(task_id, set()).add(waiter)
            self._changed.notify()
            if self._stopped.is_set():
                waiter.wakeup.set()
            elif self._thread is None:
                # Start the thread only now, because a process that forks after its start would lose the thread.
                # as_server: the thread acts with this process's own rights, not those of a request.
                self._thread = threading.Thread(
                    target=as_server(self._poll_until_stopped), name="follower", daemon=True
                )
                self._thread.start()
        try:
            yield waiter
        finally:
            with self._changed:
                self._waiting[task_id].remove(waiter)
                if not self._waiting[task_id]:
                    del self._waiting[task_id]

    def _current_interval(self) -> float:
        """Return the seconds between two polls. The polling thread also calls this while it sleeps, to wake early."""
        return self._shortest_interval

    def _poll_until_stopped(self) -> None:
        """Poll the tasks that threads wait for, and sleep while there are none. This is the background thread."""
        while not self._stopped.is_set():
            with self._changed:
                self._changed.wait_for(lambda: self._waiting or self._stopped.is_set())
            # A waiter has just read its task, so sleep before the first poll, too.
            self._sleep_until_next_poll()
            if self._stopped.is_set():
                return
            succeeded = self._poll_tasks()
            if not succeeded:
                self._clock.wait(self._stopped, RETRY_DELAY)

    def _sleep_until_next_poll(self) -> None:
        """Sleep until the next poll is due, or until `stop` is called."""
        waited = 0.0
        # Sleep in short steps, because the interval shrinks if the store's change notifications stop working.
        while waited < self._current_interval():
            stopped = self._clock.wait(self._stopped, self._shortest_interval)
            if stopped:
                return
            waited += self._shortest_interval

    def _poll_tasks(self) -> bool:
        """Read all awaited tasks, and wake the waiters of those that have changed. Returns False after an error."""
        with self._changed:
            task_ids = list(self._waiting)
        try:
            for batch in batches(task_ids, BATCH_SIZE):
                self._poll_batch(batch)
        except DtsError as error:
            # Waiting requests read their task themselves when their time is over.
            log.debug("can't check the tasks that requests wait for: %s", error)
            return False
        return True

    def _poll_batch(self, task_ids: Sequence[str]) -> None:
        """Read the progress of these tasks with one call, and wake each waiter whose condition it meets."""
        progress_of_tasks = self._read_progress(task_ids)
        with self._changed:
            for task_id, progress in zip(task_ids, progress_of_tasks, strict=True):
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
        return self._wait_for_hint_or_poll(task_id, CHANGE, Waiter(known), seconds)

    def wait_for_end(self, task_id: str, seconds: float) -> None:
        """Block until the task has probably ended or is gone, until `seconds` have passed, or until `stop`."""
        waiter: Waiter[Progress | None] = Waiter(known=None, should_wake=_is_gone_or_final)
        self._wait_for_hint_or_poll(task_id, END, waiter, seconds)

    @contextmanager
    def following(self, task_id: str) -> Iterator[OutputWatch]:
        """Yield a watch for the task's changes and its output."""
        waiter: Waiter[Progress | None] = Waiter(None)
        with self._register_waiter(task_id, waiter), self.hints.listening(task_id, CHANGE, waiter.wakeup):
            yield OutputWatch(task_id, waiter, self.hints, self._stopped)

    def _wait_for_hint_or_poll(
        self, task_id: str, kind: str, waiter: Waiter[Progress | None], seconds: float
    ) -> Progress | None:
        """Block up to `seconds`, until a notification from the store (a hint) or the poll wakes the waiter.

        `kind` is END or CHANGE: the event that the store reports. Returns the task's newest known progress.
        """
        with self._register_waiter(task_id, waiter), self.hints.listening(task_id, kind, waiter.wakeup):
            # This subscribes to the hint, and returns the current progress.
            progress = self.hints.watch(task_id, kind)
            # The task may have changed since the caller read it, and no hint would come for that change.
            if progress and waiter.should_wake(progress):
                return progress
            waiter.wakeup.wait(seconds)
        return waiter.newest

    def _current_interval(self) -> float:
        """Return the seconds between two polls: more while the store's change notifications (hints) work."""
        return POLL_INTERVAL_WITH_HINTS if self.hints.working else self._shortest_interval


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
        """Ask the store to announce the task's next change or output (a hint). Returns whether it will.

        The store sends only one hint for each such request, so call this again in each round.
        """
        # Forget earlier wake-ups: the caller reads the task next, and so sees the changes that they stood for.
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
