"""RunningAttempts: the tasks that this agent has, from the permission to start until their result is stored.

Each attempt has a CancelToken, with which the agent can end it.

An attempt is in flight until its result is stored, but it uses a slot only while it runs.
"""

import logging
import os
import threading
import time
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field

from common.domain.attempt import Attempt
from common.domain.output import TaskOutput
from common.domain.result import Reason, Result
from common.domain.task import Task

log = logging.getLogger("dts.agent")

STAY_AWAKE_SECONDS = 1.0
"""Seconds for which services stay awake after an idle agent got an attempt, so that a series of short attempts doesn't
have to wake them each time.
"""
MORE_SLOTS_TIMEOUT = 0.001
"""How long a busy agent waits for more free slots before it takes tasks, in seconds."""
SHORT_ATTEMPTS_TIMEOUT = 0.005
"""How long an agent waits for attempts that it expects to be short, in seconds. A request to a server takes about as
long.
"""
MAX_IN_FLIGHT_PER_SLOT = 2
"""Results pile up while the store is unavailable. This limit then stops the agent from taking more tasks."""


class CancelToken:
    """A contracts.Cancellation that the agent sets. Thread-safe; never blocks.

    A file descriptor is only created when `fileno` is called.
    """

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._reason = ""
        self._eventfd: int | None = None
        self._closed = False

    def set(self, reason: Reason) -> None:
        """Cancel the attempt. Only the first call has an effect."""
        with self._lock:
            if not self._reason:
                self._reason = reason.value
                if self._eventfd is not None:
                    os.eventfd_write(self._eventfd, 1)

    @property
    def reason(self) -> str:
        return self._reason

    def is_set(self) -> bool:
        return bool(self._reason)

    def fileno(self) -> int:
        """Return a file descriptor that becomes readable when the attempt is cancelled.

        Raises OSError if no descriptors are left, and ValueError after `close`.
        """
        with self._lock:
            if self._closed:
                raise ValueError("this cancellation is closed: its attempt is over")
            if self._eventfd is None:
                # An eventfd is readable while its counter is above 0.
                counter = 1 if self._reason else 0
                self._eventfd = os.eventfd(counter)
            return self._eventfd

    def close(self) -> None:
        """Close the descriptor after the executor has returned. Repeated calls, and `set` afterwards, do nothing."""
        with self._lock:
            self._closed = True
            if self._eventfd is not None:
                os.close(self._eventfd)
                self._eventfd = None


@dataclass(slots=True, eq=False)
class RunningAttempt:
    """An attempt in this process. `result` is set once, when the attempt has ended."""

    task: Task
    output: TaskOutput
    cancelled: CancelToken = field(default_factory=CancelToken)
    result: Result | None = None
    start_reported: bool = False
    started_at: float = field(default_factory=time.monotonic)
    ended_at: float = 0.0

    @property
    def elapsed_seconds(self) -> float:
        """For how many seconds the attempt has run so far, or ran until it ended."""
        until = self.ended_at or time.monotonic()
        return until - self.started_at


class RunningAttempts:
    """All attempts of one boot that run, or whose result is not stored yet. Thread-safe."""

    def __init__(self) -> None:
        self.report_results: Callable[[], None] = lambda: None
        """Reports the results of ended attempts. The thread that ran an attempt calls this function itself, because
        waking another thread takes longer.
        """
        self.wait_until_started: Callable[[float], None] = lambda _: None
        """Waits until all attempts that were added have started. Its argument is the longest wait, in seconds."""
        self.on_added: Callable[[list[RunningAttempt]], None] = lambda _: None
        """Called with new attempts before they start. An attempt that this function cancels does not run."""
        self.on_ended: Callable[[RunningAttempt, Result], Result] = lambda _, result: result
        """Called when an attempt has ended. Returns the result to report."""
        self._lock = threading.Lock()
        # One condition for each event, so that an event wakes only the threads that wait for it.
        self._slots_freed = threading.Condition(self._lock)
        self._idle = threading.Condition(self._lock)
        self._attempt_added = threading.Condition(self._lock)
        self._in_flight: dict[Attempt, RunningAttempt] = {}
        self._ended_attempts: list[tuple[RunningAttempt, Result]] = []
        self._busy_slots = 0
        self._slots = 0
        self._slots_expected_free_soon = 0
        """How many slots `expect_short_attempts` expects to be free again soon."""
        self._wanted_slots = 0
        """How many free slots the thread in `wait_for_free_slots` waits for; 0 if no thread waits."""
        self._cancel_reason: Reason | None = None
        self._reporting_stopped = False
        self._became_busy_at = 0.0
        self._wakeups: list[threading.Event] = []
        """The events of the services that sleep until the next attempt is added."""

    def add(self, tasks: Iterable[Task]) -> list[RunningAttempt]:
        """Create a running attempt for each task, which takes a slot. After `cancel_all`, it is cancelled at once."""
        attempts = []
        for task in tasks:
            output = TaskOutput(task.spec.output_limit, encoding=task.spec.output_encoding)
            attempts.append(RunningAttempt(task, output))
        with self._lock:
            if attempts and not self._in_flight:
                self._became_busy_at = attempts[0].started_at
                self._wake_sleeping_services()
            for attempt in attempts:
                if self._cancel_reason:
                    attempt.cancelled.set(self._cancel_reason)
                self._in_flight[Attempt.of(attempt.task)] = attempt
            self._busy_slots += len(attempts)
        self.on_added(attempts)
        return attempts

    def finish(self, attempt: RunningAttempt, result: Result) -> None:
        """Set the result of an attempt, free its slot, and report the result."""
        # This hook may replace the result. By default it returns the result unchanged.
        result = self.on_ended(attempt, result)
        with self._lock:
            attempt.ended_at = time.monotonic()
            attempt.result = result
            self._busy_slots -= 1
            self._ended_attempts.append((attempt, result))
            self._notify_if_enough_free_slots()
            if self._busy_slots == 0:
                self._idle.notify_all()
        attempt.cancelled.close()  # frees the file descriptor that signals a cancellation
        self.report_results()

    def remove(self, attempts: Iterable[RunningAttempt]) -> None:
        """Forget attempts whose result is stored."""
        with self._lock:
            for attempt in attempts:
                self._in_flight.pop(Attempt.of(attempt.task), None)
            self._notify_if_enough_free_slots()

    def in_flight(self) -> list[RunningAttempt]:
        """Return all attempts that run, or whose result is not stored yet."""
        with self._lock:
            return list(self._in_flight.values())

    def wait_for_attempt(self, timeout: float) -> bool:
        """Wait up to `timeout` seconds until an attempt is in flight. Returns whether one is."""
        with self._lock:
            return bool(self._attempt_added.wait_for(lambda: self._in_flight, timeout))

    def may_sleep(self, wakeup: threading.Event | None = None) -> bool:
        """Return whether the agent has been without attempts for a while. If so, the next new attempt sets `wakeup`."""
        with self._lock:
            if self._in_flight or time.monotonic() < self._became_busy_at + STAY_AWAKE_SECONDS:
                return False
            if wakeup and wakeup not in self._wakeups:
                self._wakeups.append(wakeup)
            return True

    def running(self) -> list[RunningAttempt]:
        """Return the attempts that have not ended."""
        return [attempt for attempt in self.in_flight() if attempt.result is None]

    def in_flight_keys(self) -> set[Attempt]:
        """Return the key of each attempt in flight: its task id, number, agent and boot id."""
        with self._lock:
            return set(self._in_flight)

    def busy_slots(self) -> int:
        with self._lock:
            return self._busy_slots

    def cancel(self, task_id: str, attempt: int | None = None) -> None:
        """Cancel the running attempts of a task. If the number `attempt` is given, cancel only that attempt."""
        for running in self.running():
            if running.task.task_id == task_id and attempt in (None, running.task.attempt):
                if not running.cancelled.is_set():
                    log.info("cancelling", extra={"task_id": task_id, "attempt": running.task.attempt})
                running.cancelled.set(Reason.CANCELLED)

    def cancel_all(self, reason: Reason) -> None:
        """Cancel all attempts, including those that are added later."""
        with self._lock:
            self._cancel_reason = reason
        for attempt in self.running():
            attempt.cancelled.set(reason)

    def stop_reporting(self) -> None:
        """Make `take_ended_attempts` return no more results.

        Call it when this process is about to die. The next boot then reports what has happened to the attempts.
        """
        with self._lock:
            self._reporting_stopped = True

    def wait_for_free_slots(self, slots: int, timeout: float) -> int:
        """Wait up to `timeout` seconds until one of the agent's `slots` is free, and return how many are free.

        One request fetches many tasks as cheaply as one. So this may wait a moment longer, until more slots are free.
        """
        with self._lock:
            self._slots = slots
            # If the tasks that have just started are expected to be short, give them a moment to end.
            if self._slots_expected_free_soon:
                self._wait_for_short_attempts()
            min_batch_size = slots // 4
            free_slots = self._free_slots()
            if free_slots > min_batch_size:
                return free_slots
            # Most slots are busy. Wait for the first free slot, and then briefly for a whole batch.
            self._wait_until_slots_free(1, timeout)
            self._wait_until_slots_free(min_batch_size, MORE_SLOTS_TIMEOUT)
            return self._free_slots()

    def expect_short_attempts(self) -> None:
        """Internal. Announce that the attempts that are added next will probably be short.

        The next `wait_for_free_slots` then waits up to SHORT_ATTEMPTS_TIMEOUT seconds for those attempts to end.
        """
        with self._lock:
            self._slots_expected_free_soon = self._free_slots()

    def has_capacity_for(self, count: int) -> bool:
        """Internal. Return whether `count` further attempts may start even if no result is stored until then."""
        return len(self._in_flight) + count <= MAX_IN_FLIGHT_PER_SLOT * self._slots

    def wait_until_idle(self, timeout: float | None = None) -> bool:
        """Wait until no attempt runs, for up to `timeout` seconds or without a limit. Returns whether none runs."""
        with self._lock:
            return self._idle.wait_for(lambda: self._busy_slots == 0, timeout)

    def has_ended_attempts(self) -> bool:
        """Return whether `take_ended_attempts` would return any attempts."""
        return bool(self._ended_attempts) and not self._reporting_stopped

    def take_ended_attempts(self) -> list[tuple[RunningAttempt, Result]]:
        """Return the attempts that have ended since the last call, each with its result."""
        with self._lock:
            if self._reporting_stopped:
                return []
            ended = self._ended_attempts
            self._ended_attempts = []
            return ended

    def _wake_sleeping_services(self) -> None:
        """Wake the services that sleep while no attempt is in flight. The caller holds the lock."""
        self._attempt_added.notify_all()
        while self._wakeups:
            wakeup = self._wakeups.pop()
            wakeup.set()

    def _free_slots(self) -> int:
        """Return how many more tasks may start: none after `cancel_all`, and fewer if unstored results pile up."""
        if self._cancel_reason:
            return 0
        unused_slots = self._slots - self._busy_slots
        max_in_flight = MAX_IN_FLIGHT_PER_SLOT * self._slots
        remaining_capacity = max_in_flight - len(self._in_flight)
        return max(0, min(unused_slots, remaining_capacity))

    def _wait_for_short_attempts(self) -> None:
        """Give attempts that are expected to be short a moment to end, so that one request can refill their slots."""
        self._wait_until_slots_free(self._slots_expected_free_soon, SHORT_ATTEMPTS_TIMEOUT)
        self._slots_expected_free_soon = 0

    def _wait_until_slots_free(self, wanted: int, timeout: float) -> None:
        """Wait up to `timeout` seconds until `wanted` slots are free. The caller holds the lock."""
        self._wanted_slots = wanted
        self._slots_freed.wait_for(lambda: self._free_slots() >= wanted, timeout)
        self._wanted_slots = 0

    def _notify_if_enough_free_slots(self) -> None:
        """Wake the thread that waits for free slots, if as many are free as it wants. The caller holds the lock."""
        if self._wanted_slots and self._free_slots() >= self._wanted_slots:
            self._slots_freed.notify()
