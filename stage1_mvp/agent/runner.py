"""TaskRunner: takes tasks while the agent has free slots, and runs each of them in a thread, with its executor.

This is the loop of tiny_agent.py: `step` takes tasks, `_run_attempt` runs one, and `_finish_attempt` passes its result to reporter.py.
"""

import logging
import threading
from collections.abc import Mapping
from functools import partial

from common.contracts import Cancellation, Executor, Inbox, Output
from common.domain.result import Reason, Result, failure, stopped_result
from common.domain.task import Task
from common.process.extensions import place_of
from common.process.failpoints import failpoint
from common.process.running import Signals
from common.process.service import INTERRUPTIBLE_WAIT, Service, interrupt_of
from common.process.settings import Settings
from stage1_mvp.agent.running_tasks import RunningAttempt, RunningAttempts
from stage1_mvp.agent.safety.result_checks import SHORT_REPR, sanitize_result
from stage1_mvp.agent.safety.watchdog import Watchdog
from stage1_mvp.agent.thread_pool import ThreadPool

log = logging.getLogger("dts.agent")

RECEIVE_TIMEOUT = 0.3
"""How long one step waits for tasks, in seconds. The wait is short, so that the process can stop soon."""


class TaskRunner(Service):
    """Runs the tasks from its inbox, up to DTS_SLOTS at the same time. It takes no more after `signals.stop` is set.

    `close` waits for the running tasks, up to DTS_DRAIN seconds or until `signals.hurry` is set. Then it ends the tasks
    that still run. They become PENDING again, which does not count as a retry.
    """

    name = "agent"

    def __init__(
        self,
        inbox: Inbox,
        running_attempts: RunningAttempts,
        executors: Mapping[str, Executor],
        settings: Settings,
        signals: Signals,
        *,
        ready: threading.Event | None = None,
        watchdog: Watchdog | None = None,
    ) -> None:
        """If the event `ready` is given, the runner takes tasks only while that event is set."""
        self._inbox = inbox
        self._running_attempts = running_attempts
        self._executors = executors
        self._ready = ready
        self._settings = settings
        self._signals = signals
        self._watchdog = watchdog
        self._threads = ThreadPool(self._run_attempt, self._fail_without_thread)
        self.interrupt = interrupt_of(inbox)
        running_attempts.wait_until_started = self._threads.wait_until_started

    def step(self) -> float:
        free_slots = self._running_attempts.wait_for_free_slots(self._settings.slots, RECEIVE_TIMEOUT)
        if self._signals.stop.is_set():
            # Idle until `close` is called, which happens after the services that were started later have closed.
            return RECEIVE_TIMEOUT
        if self._ready and not self._ready.is_set():
            self._ready.wait(RECEIVE_TIMEOUT)
            return 0
        if not free_slots:
            return 0
        is_idle = free_slots == self._settings.slots
        timeout = RECEIVE_TIMEOUT
        # A long wait saves wake-ups, and `interrupt` can end it when the process stops.
        if is_idle and self.interrupt:
            timeout = INTERRUPTIBLE_WAIT
        tasks = self._inbox.take(free_slots, timeout)
        attempts = self._running_attempts.add(tasks)
        if attempts:
            failpoint("task-accepted")
        self._threads.submit(attempts)
        return 0

    def _run_attempt(self, attempt: RunningAttempt) -> None:
        # (2) The task is RUNNING under this boot's lease. If the agent dies, RecoveryScan makes it PENDING again.
        failpoint("task-started")
        if log.isEnabledFor(logging.INFO):
            log.info("started", extra={"task_id": attempt.task.task_id, "attempt": attempt.task.attempt})
        work = partial(execute, attempt.task, self._executors, attempt.cancelled, attempt.output)
        if self._watchdog:
            result = self._watchdog.watch(attempt, work)
        else:
            result = work()
        self._finish_attempt(attempt, result)

    def _finish_attempt(self, attempt: RunningAttempt, result: Result) -> None:
        if log.isEnabledFor(logging.INFO):
            # Don't log the error, because it may contain data of the task.
            reason = f" ({result.reason})" if result.reason else ""
            log_fields = {"task_id": attempt.task.task_id, "attempt": attempt.task.attempt}
            log.info("ended %s%s", result.status, reason, extra=log_fields)
        self._running_attempts.finish(attempt, result)

    def _fail_without_thread(self, attempt: RunningAttempt, error: RuntimeError) -> None:
        self._finish_attempt(attempt, failure(Reason.AGENT_ERROR, f"the agent's machine can't run it now: {error}"))

    def close(self) -> None:
        all_ended = self._drain()
        if not all_ended:
            log.warning(
                "ending %d running tasks; they will run again, unless maxLost forbids it",
                self._running_attempts.busy_slots(),
            )
            self._running_attempts.cancel_all(Reason.AGENT_STOPPED)
        self._running_attempts.wait_until_idle()
        self._threads.close()

    def after_crash(self) -> None:
        self._threads.close()

    def _drain(self) -> bool:
        """Wait for the running tasks. Returns whether all have ended."""
        if self._running_attempts.busy_slots():
            log.info("stopping: waiting for %d running tasks", self._running_attempts.busy_slots())
        waited = 0.0
        while waited < self._settings.drain and not self._signals.hurry.is_set():
            if self._running_attempts.wait_until_idle(0.1):
                return True
            waited += 0.1
        return self._running_attempts.wait_until_idle(0)


def execute(task: Task, executors: Mapping[str, Executor], cancelled: Cancellation, output: Output) -> Result:
    """Run a task with the executor for its type. Never raises, even if an executor of another package does."""
    executor = executors.get(task.spec.type)
    if executor is None:
        known = ", ".join(sorted(executors))
        return failure(Reason.UNKNOWN_TYPE, f"this agent can't run tasks of type {task.spec.type}, only {known}")
    if cancelled.is_set():
        # Don't even start the executor: if the lease is over, another agent may be running this task now.
        return stopped_result(Reason(cancelled.reason), None, task.spec.timeout)
    try:
        returned = executor.run(task, cancelled, output)
    # Catch SystemExit too: it would end this thread, and the task would stay RUNNING.
    except BaseException as error:
        log.exception("executor failed", extra={"task_id": task.task_id, "attempt": task.attempt})
        raised = SHORT_REPR.repr(error) + place_of(error)
        returned = failure(Reason.EXECUTOR_ERROR, f"executor {task.spec.type} raised {raised}")
    # An executor of another package may return any object. `total` is the number of bytes that it has written.
    returned_output = type(returned) is Result and returned.output
    if returned_output and not getattr(output, "total", 0):
        # A custom executor may return `success("text")` instead of writing its output.
        output.write(str(returned.output).encode(errors="replace"))
    return sanitize_result(returned, task, cancelled)
