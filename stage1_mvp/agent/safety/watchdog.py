"""Watchdog: enforces the time limit of tasks with a custom executor. Built-in executors do that themselves. Internal.

the limit ── sets `cancelled` ── DTS_GRACE ── interrupts the executor ── MARGIN ── parks its thread; the task ends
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
from common.process.service import UNTIL_WOKEN, Service
from common.process.threads import raise_in
from stage1_mvp.agent.running_tasks import RunningTask, RunningTasks

log = logging.getLogger("dts.agent")

EVERY = 0.1
"""Seconds between two checks while tasks run."""
MARGIN = 2.0
"""Seconds that an executor gets beyond the grace period, and again after it was interrupted."""
HANGS = "Its executor ignores `cancelled` and still hangs. Correct it, and restart the agent to free its thread"


class Interrupted(BaseException):
    """Raised in an executor that ignores `cancelled`. `except Exception` does not catch it."""


class _Parked(BaseException):
    """Stops a thread for good, even inside a bare `except`: the thread must create this error, and hangs in that."""

    def __init__(self) -> None:
        threading.Event().wait()


@dataclass(slots=True)
class _Call:
    thread: threading.Thread
    deadline: float = 0.0
    """The monotonic time of the next measure; 0 until the attempt is cancelled."""
    interrupted: bool = False
    lock: threading.Lock = field(default_factory=threading.Lock)
    """Keeps the thread in `watch` while an error is raised in it."""


class Watchdog(Service):
    """Watches the attempts of these task types. Without it, the leader would evict the agent with all its tasks."""

    name = "watchdog"

    def __init__(self, runs: RunningTasks, types: Collection[str], grace: float) -> None:
        self._runs, self.types, self._grace = runs, types, grace
        self._calls: dict[RunningTask, _Call] = {}
        self.wakeup = threading.Event()

    def watch(self, run: RunningTask, execute: Callable[[], Result]) -> Result:
        """Call `execute` in this thread, and return its result. Never returns if the thread is parked."""
        if run.task.spec.type not in self.types:
            return execute()
        call = self._calls[run] = _Call(threading.current_thread())
        try:
            result = execute()
            self._release(run, call)
        except Interrupted:
            result = _stopped(run)
            self._release(run, call)
        if run.cancelled.reason == Reason.TIMEOUT and result.reason is not Reason.TIMEOUT:
            result = replace(_stopped(run), proof=result.proof, has_artifacts=result.has_artifacts)
        return result

    def step(self) -> float:
        for run, call in self._calls.copy().items():
            if run.seconds >= run.task.spec.timeout:
                run.cancelled.set(Reason.TIMEOUT)
            with call.lock:
                if run.cancelled.is_set() and run in self._calls:
                    self._insist(run, call, time.monotonic())
        return UNTIL_WOKEN if self._runs.quiet(self.wakeup) else EVERY

    def _insist(self, run: RunningTask, call: _Call, now: float) -> None:
        call.deadline = call.deadline or now + self._grace + MARGIN
        if now < call.deadline:
            return
        if not call.interrupted:
            call.deadline, call.interrupted = now + MARGIN, True
            _interrupt(run, call.thread, Interrupted)
        # Otherwise the task would be handed back, and could start elsewhere while a call of this thread still works.
        elif not _stopped(run).handed_back:
            log.error("executor %s hangs", run.task.spec.type, extra={"task_id": run.task.task_id})
            del self._calls[run]
            _interrupt(run, call.thread, _Parked)
            self._runs.ended(run, replace(_stopped(run), error=f"{_stopped(run).error}. {HANGS}", retryable=False))

    def _release(self, run: RunningTask, call: _Call) -> None:
        with call.lock:
            self._calls.pop(run, None)


def _interrupt(run: RunningTask, thread: threading.Thread, error: type[BaseException]) -> None:
    processes = _processes_of(thread, run.seconds)
    raise_in(thread, error)
    send_signal(processes, signal.SIGKILL)


def _stopped(run: RunningTask) -> Result:
    return stopped_result(Reason(run.cancelled.reason), None, run.task.spec.timeout)


def _processes_of(thread: threading.Thread, seconds: float) -> list[int]:
    """Return the processes that a thread has started in the last seconds, and their descendants.

    Its older ones, like a warm interpreter, work for other tasks.
    """
    first_tick = int((time.clock_gettime(time.CLOCK_BOOTTIME) - seconds) * os.sysconf("SC_CLK_TCK"))
    found: list[int] = []
    with suppress(OSError):
        for pid in map(int, Path(f"/proc/self/task/{thread.native_id}/children").read_text().split()):
            fields = proc_file(pid, "stat").rpartition(b")")[2].split()
            if fields and int(fields[19]) >= first_tick:  # starttime in proc_pid_stat(5)
                found += [pid, *descendants(pid)]
    return found
