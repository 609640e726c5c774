"""Watchdog: enforces the time limit of tasks with a custom executor. Built-in executors do that themselves.

1. At the time limit, the watchdog sets `cancelled`.
2. If the executor still runs DTS_GRACE + ESCALATION_DELAY seconds later, it raises Interrupted in that thread.
3. If it still runs after another ESCALATION_DELAY, it parks the thread (blocks it for ever), and the task ends.
"""

import logging
import os
import signal
import threading
import time
from collections.abc import Callable, Collection
from contextlib import suppress
from dataclasses import dataclass, field, replace
from pathlib import Path

from common.domain.result import Reason, Result, stopped_result
from common.executors.containment.processes import descendants, proc_file, send_signal
from common.process.service import SLEEP_UNTIL_WOKEN, Service
from common.process.threads import raise_in
from stage1_mvp.agent.running_tasks import RunningAttempt, RunningAttempts

log = logging.getLogger("dts.agent")

CHECK_INTERVAL = 0.1
"""Seconds between two checks while tasks run."""
ESCALATION_DELAY = 2.0
"""Seconds that an executor gets beyond the grace period, and again after it was interrupted."""
HUNG_EXECUTOR_HINT = (
    "Its executor ignores `cancelled` and still hangs. Correct it, and restart the agent to free its thread"
)


class Interrupted(BaseException):
    """Raised in an executor that ignores `cancelled`. `except Exception` does not catch it."""


class _Parked(BaseException):
    """Blocks the thread in which it is raised for ever.

    That thread runs the constructor, which never returns. So not even a bare `except` can catch this error.
    """

    def __init__(self) -> None:
        threading.Event().wait()


@dataclass(slots=True)
class _ExecutorCall:
    """A call of an executor that has not returned yet."""

    thread: threading.Thread
    deadline: float = 0.0
    """The monotonic time of the next escalation; 0 until the attempt is cancelled."""
    interrupted: bool = False
    lock: threading.Lock = field(default_factory=threading.Lock)
    """Prevents the thread from leaving `watch` while the watchdog raises an error in it."""


class Watchdog(Service):
    """Watches the attempts of these task types. Without it, the leader would evict the agent with all its tasks."""

    name = "watchdog"

    def __init__(self, running_attempts: RunningAttempts, types: Collection[str], grace: float) -> None:
        self._running_attempts = running_attempts
        self.watched_types = types
        self._grace = grace
        self._calls: dict[RunningAttempt, _ExecutorCall] = {}
        self.wakeup = threading.Event()

    def watch(self, attempt: RunningAttempt, execute: Callable[[], Result]) -> Result:
        """Call `execute` in this thread, under the attempt's time limit, and return its result.

        If `execute` overruns the limit or ignores a cancellation, the watchdog's thread raises Interrupted in this one.
        If that doesn't end it either, the watchdog blocks this thread for ever and reports the result itself.
        """
        if attempt.task.spec.type not in self.watched_types:
            return execute()
        call = _ExecutorCall(threading.current_thread())
        self._calls[attempt] = call
        try:
            result = execute()
            # Interrupted can still arrive during the next line, so that line must be inside the `try`.
            self._stop_watching(attempt, call)
        except Interrupted:
            result = _cancellation_result(attempt)
            self._stop_watching(attempt, call)
        # An attempt that has passed its time limit has timed out, whatever its executor returns afterwards.
        if attempt.cancelled.reason == Reason.TIMEOUT and result.reason is not Reason.TIMEOUT:
            result = _as_timeout_result(result, attempt)
        return result

    def step(self) -> float:
        """Cancel attempts that have passed their time limit, and stop by force the executors that ignore that."""
        for attempt, call in self._calls.copy().items():
            if attempt.elapsed_seconds >= attempt.task.spec.timeout:
                attempt.cancelled.set(Reason.TIMEOUT)
            with call.lock:
                # Check `_calls` again, because the executor may have returned since the copy was made.
                if attempt.cancelled.is_set() and attempt in self._calls:
                    self._escalate(attempt, call, time.monotonic())
        # An idle agent has nothing to watch. `wakeup` ends the sleep when the next attempt starts.
        if self._running_attempts.may_sleep(self.wakeup):
            return SLEEP_UNTIL_WOKEN
        return CHECK_INTERVAL

    def _escalate(self, attempt: RunningAttempt, call: _ExecutorCall, now: float) -> None:
        """Take the next step against the executor of a cancelled attempt, if that step is due.

        First the executor gets a grace period. Then Interrupted is raised in its thread. If it still runs after that,
        its thread is blocked for ever (parked), and the watchdog ends the attempt itself.
        """
        if not call.deadline:
            call.deadline = now + self._grace + ESCALATION_DELAY
        if now < call.deadline:
            return
        if not call.interrupted:
            call.deadline = now + ESCALATION_DELAY
            call.interrupted = True
            _interrupt(attempt, call.thread, Interrupted)
            return
        stopped = _cancellation_result(attempt)
        if stopped.handed_back:
            # The attempt was cancelled because of the agent, for example at a shutdown, so this result would requeue
            # the task. The thread may still be working in a blocking call, and the task would run twice at once. So
            # keep waiting for the thread.
            return
        log.error("executor %s hangs", attempt.task.spec.type, extra={"task_id": attempt.task.task_id})
        del self._calls[attempt]
        _interrupt(attempt, call.thread, _Parked)
        result = replace(stopped, error=f"{stopped.error}. {HUNG_EXECUTOR_HINT}", retryable=False)
        self._running_attempts.finish(attempt, result)

    def _stop_watching(self, attempt: RunningAttempt, call: _ExecutorCall) -> None:
        with call.lock:
            self._calls.pop(attempt, None)


def _interrupt(attempt: RunningAttempt, thread: threading.Thread, error: type[BaseException]) -> None:
    """Raise `error` in the executor's thread, and kill the processes that the thread has started for this attempt."""
    processes = _processes_of(thread, attempt.elapsed_seconds)
    raise_in(thread, error)
    send_signal(processes, signal.SIGKILL)


def _cancellation_result(attempt: RunningAttempt) -> Result:
    return stopped_result(Reason(attempt.cancelled.reason), None, attempt.task.spec.timeout)


def _as_timeout_result(late_result: Result, attempt: RunningAttempt) -> Result:
    """Turn a late result into a timeout. It keeps its artifacts, and the record of how its processes were ended."""
    return replace(_cancellation_result(attempt), proof=late_result.proof, has_artifacts=late_result.has_artifacts)


def _processes_of(thread: threading.Thread, seconds: float) -> list[int]:
    """Return the processes that a thread has started within the last `seconds`, and their descendants.

    The thread's older processes, like a warm interpreter, work for other tasks.
    """
    # Linux gives a process's start time in clock ticks since the machine started, so convert the limit to those.
    seconds_since_boot = time.clock_gettime(time.CLOCK_BOOTTIME)
    first_tick = int((seconds_since_boot - seconds) * os.sysconf("SC_CLK_TCK"))
    pids: list[int] = []
    with suppress(OSError):
        children = Path(f"/proc/self/task/{thread.native_id}/children").read_text()
        for pid in map(int, children.split()):
            start_tick = _read_start_tick(pid)
            if start_tick is not None and start_tick >= first_tick:
                pids += [pid, *descendants(pid)]
    return pids


def _read_start_tick(pid: int) -> int | None:
    """Return when a process started, in clock ticks since the machine booted. Returns None if it is gone."""
    _, _, after_name = proc_file(pid, "stat").rpartition(b")")
    fields = after_name.split()
    if not fields:
        return None
    return int(fields[19])  # starttime in proc_pid_stat(5)
