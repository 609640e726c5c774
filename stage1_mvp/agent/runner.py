"""TaskRunner: takes tasks while the agent has free slots, and runs each of them in a thread, with its executor."""

import logging
import threading
from collections import deque
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from reprlib import Repr
from typing import Any

from common.contracts import Cancellation, Executor, Inbox, Output
from common.domain.result import Reason, Result, TerminationProof, failure, stopped_result, success
from common.domain.status import Status
from common.domain.task import Task
from common.process.failpoints import failpoint
from common.process.running import Signals
from common.process.service import LONG_WAIT, Service, interrupt_of
from common.process.settings import Settings
from stage1_mvp.agent.running_tasks import RunningTask, RunningTasks

log = logging.getLogger("dts.agent")

TAKE_WITHIN = 0.3
"""How long one step waits for tasks, in seconds. It is short, so that the process can stop soon."""
LONGEST_ERROR = 4096
"""The longest error to store, in characters."""

_SUCCESS = success()
_shown = Repr()
"""A repr of limited length that never raises."""
_shown.maxother = LONGEST_ERROR


class TaskRunner(Service):
    """Runs the tasks from its inbox, up to DTS_SLOTS at the same time. It takes no more after `signals.stop` is set.

    `close` waits for the running tasks, up to DTS_DRAIN seconds or until `signals.hurry` is set. Then it ends the
    others. They become PENDING again, which does not count as a retry.
    """

    name = "agent"

    def __init__(
        self,
        inbox: Inbox,
        runs: RunningTasks,
        executors: Mapping[str, Executor],
        settings: Settings,
        signals: Signals,
        *,
        able: threading.Event | None = None,
    ) -> None:
        """With `able`, tasks are taken only while it is set."""
        self._inbox, self._runs, self._executors, self._able = inbox, runs, executors, able
        self._settings, self._signals = settings, signals
        self._threads = ThreadPool(self._run, self._no_thread)
        self.interrupt = interrupt_of(inbox)
        runs.wait_begun = self._threads.wait_taken

    def step(self) -> float:
        room = self._runs.wait_for_room(self._settings.slots, TAKE_WITHIN)
        if self._signals.stop.is_set():
            # This step repeats until `close`, which is called after the services before it have closed.
            return TAKE_WITHIN
        if self._able and not self._able.is_set():
            self._able.wait(TAKE_WITHIN)
            return 0
        if not room:
            return 0
        within = LONG_WAIT if self.interrupt and room == self._settings.slots else TAKE_WITHIN
        runs = self._runs.add(self._inbox.take(room, within))
        if runs:
            failpoint("task-accepted")
        self._threads.run(runs)
        return 0

    def close(self) -> None:
        if not self._drained():
            log.warning("ending %d running tasks; they will run again", self._runs.busy())
            self._runs.end_all(Reason.AGENT_STOPPED)
        self._runs.wait_idle()
        self._threads.close()

    def _drained(self) -> bool:
        """Wait for the running tasks. Returns whether all have ended."""
        if self._runs.busy():
            log.info("stopping: waiting for %d running tasks", self._runs.busy())
        waited = 0.0
        while waited < self._settings.drain and not self._signals.hurry.is_set():
            if self._runs.wait_idle(0.1):
                return True
            waited += 0.1
        return self._runs.wait_idle(0)

    def _run(self, run: RunningTask) -> None:
        failpoint("task-started")
        if log.isEnabledFor(logging.INFO):
            log.info("started", extra={"task_id": run.task.task_id, "attempt": run.task.attempt})
        self._end(run, execute(run.task, self._executors, run.cancelled, run.output))

    def _no_thread(self, run: RunningTask, error: RuntimeError) -> None:
        self._end(run, failure(Reason.AGENT_ERROR, f"the agent's machine can't run it now: {error}"))

    def _end(self, run: RunningTask, result: Result) -> None:
        if log.isEnabledFor(logging.INFO):
            # Without the error, because that may contain data of the task.
            reason = f" ({result.reason})" if result.reason else ""
            about = {"task_id": run.task.task_id, "attempt": run.task.attempt}
            log.info("ended %s%s", result.status, reason, extra=about)
        self._runs.ended(run, result)


class ThreadPool:
    """A thread pool. `work` is called for each run, and must not raise.

    Threads are started when they are needed, and used again. `refused` is called with runs for which the machine has no
    thread. Thread-safe.
    """

    def __init__(
        self, work: Callable[[RunningTask], None], refused: Callable[[RunningTask, RuntimeError], None]
    ) -> None:
        self._work, self._refused = work, refused
        self._lock = threading.Lock()
        self._ready: deque[RunningTask] = deque()
        self._all_taken = threading.Condition(self._lock)
        self._idle = 0
        self._asleep: list[threading.Lock] = []
        """The locks for which idle threads wait. The last one is woken first: its memory is still in the caches."""
        self._waking = False
        """Whether a thread was notified and has not woken up yet."""
        self._closed = False

    def run(self, runs: Sequence[RunningTask]) -> None:
        """Start these runs, each in its own thread. Does not block."""
        with self._lock:
            reused = self._idle - len(self._ready)
            self._ready.extend(runs[:reused])
            self._wake()
        for run in runs[reused:]:
            try:
                threading.Thread(target=self._repeat, args=[run], name="slot", daemon=True).start()
            except RuntimeError as error:
                self._refused(run, error)

    def wait_taken(self, seconds: float) -> None:
        """Wait up to `seconds` until each run has a thread that works on it."""
        if self._ready:
            with self._lock:
                self._all_taken.wait_for(lambda: not self._ready, seconds)

    def close(self) -> None:
        """End the threads. Those that are busy finish their run first."""
        with self._lock:
            self._closed = True
            while self._asleep:
                self._asleep.pop().release()

    def _repeat(self, run: RunningTask | None) -> None:
        alarm = threading.Lock()
        alarm.acquire()
        while run:
            self._work(run)
            run = self._next(alarm)

    def _next(self, alarm: "threading.Lock") -> RunningTask | None:
        """Wait for another run. Returns None if the pool is closed."""
        with self._lock:
            self._idle += 1
            while not (self._ready or self._closed):
                self._asleep.append(alarm)
                self._lock.release()
                alarm.acquire()
                self._lock.acquire()
                self._waking = False
            self._idle -= 1
            run = self._ready.popleft() if self._ready else None
            if self._ready:
                self._wake()
            else:
                self._all_taken.notify_all()
            return run

    def _wake(self) -> None:
        """Wake a thread if runs wait. It wakes the next one if there are more.

        A thread that has finished a short run takes another one, too. So short runs need few threads, and to wake one
        for each would cost more than the run.
        """
        if self._ready and self._asleep and not self._waking:
            self._waking = True
            self._asleep.pop().release()


def execute(task: Task, executors: Mapping[str, Executor], cancelled: Cancellation, output: Output) -> Result:
    """Run a task with the executor for its type. Never raises, even if an executor of another package does."""
    executor = executors.get(task.spec.type)
    if executor is None:
        known = ", ".join(sorted(executors))
        return failure(Reason.UNKNOWN_TYPE, f"this agent can't run tasks of type {task.spec.type}, only {known}")
    if cancelled.is_set():
        # Don't even start the executor: if the lease is over, another agent may run this task now.
        return stopped_result(Reason(cancelled.reason), None, task.spec.timeout)
    try:
        returned = executor.run(task, cancelled, output)
    # Also SystemExit: it would end this thread, and the task would stay RUNNING.
    except BaseException as error:
        log.exception("executor failed", extra={"task_id": task.task_id, "attempt": task.attempt})
        returned = failure(Reason.EXECUTOR_ERROR, f"executor {task.spec.type} raised {_shown.repr(error)}")
    if _is_plain_success(returned):
        return returned
    result = _checked(returned, task)
    if result.status is not Status.SUCCESS:
        result = _with_reason(result, task, cancelled)
    if type(returned) is Result and returned.has_artifacts:
        result = replace(result, error=result.error or _text(returned.error or ""), has_artifacts=True)
    if type(returned) is not Result or not isinstance(returned.proof, TerminationProof):
        return result
    return replace(
        result,
        # A success may have a warning.
        error=result.error or _text(returned.error or ""),
        proof=returned.proof,
        background_ended=returned.background_ended,
        returned_json=returned.returned_json,
        retryable=returned.retryable,
    )


def _is_plain_success(returned: Any) -> bool:
    """Return whether it is a success in which nothing has to be corrected, like most results."""
    return (
        type(returned) is Result
        and returned.status is Status.SUCCESS
        and type(returned.exit_code) is int
        and (returned.reason, returned.error, returned.output, returned.output_bytes) == (None, "", "", 0)
        and (type(returned.proof) is TerminationProof or returned == _SUCCESS)
    )


def _checked(returned: Any, task: Task) -> Result:
    """Return the result with fields of the right types, or a failure if the executor returned something else."""
    try:
        status = Status(returned.status)
        reason = Reason(returned.reason) if returned.reason else None
        exit_code = None if returned.exit_code is None else int(returned.exit_code)
        error = _text(returned.error) if returned.error else ""
    except (AttributeError, TypeError, ValueError):
        status = Status.RUNNING
    if not status.final:
        what = _shown.repr(returned)
        return failure(Reason.EXECUTOR_ERROR, _text(f"executor {task.spec.type} returned {what} instead of a result"))
    if status is Status.SUCCESS:
        return Result(status, None, exit_code)
    return Result(status, reason or Reason.EXECUTOR_ERROR, exit_code, error)


def _with_reason(result: Result, task: Task, cancelled: Cancellation) -> Result:
    """Return the result with the right reason if the attempt was stopped.

    Only a task that somebody cancelled can be CANCELLED. Only an attempt that its agent stopped is repeated without
    using up a retry.
    """
    stop_reason = Reason(cancelled.reason) if cancelled.is_set() else None
    if result.reason is stop_reason:
        return result
    broke_off = result.status is Status.CANCELLED or result.reason in {Reason.EXECUTOR_ERROR, Reason.SIGNAL}
    if stop_reason and broke_off:
        return stopped_result(stop_reason, result.exit_code, task.spec.timeout)
    if result.status is Status.CANCELLED or result.reason in {Reason.CANCELLED, Reason.AGENT_STOPPED, Reason.FENCED}:
        error = f"executor {task.spec.type} returned {result.reason}, but was not asked to stop"
        return failure(Reason.EXECUTOR_ERROR, error, exit_code=result.exit_code)
    return result


def _text(value: object) -> str:
    """Return it as text that can be stored: not too long, and valid Unicode."""
    text = str(value)
    text = text if len(text) <= LONGEST_ERROR else f"{text[: LONGEST_ERROR - 3]}..."
    return text.encode(errors="replace").decode()
