"""Runs a process, with all processes that it starts, to its end, and proves that none is left."""

import logging
import math
import os
import select
import signal
import subprocess
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cache, partial
from typing import NamedTuple, Protocol

from common.contracts import Cancellation, Output
from common.domain.result import Reason, Result, TerminationProof, exit_result, stopped_result
from common.domain.status import Status
from common.executors.containment.enclosure import (
    NO_LIMITS,
    Enclosure,
    Enclosures,
    LaunchedProgram,
    LimitNotEnforceable,
    TaskLimits,
)
from common.executors.containment.stale_groups import GONE_WITHIN
from common.executors.failures import limit_failure, spawn_failure
from common.executors.user import TaskUser

log = logging.getLogger("dts.executors")

_CHUNK = 65536
_LONGEST_WAIT = 3600.0
"""The longest timeout in seconds, because poll is limited to 24 days."""
_POLL_INTERVAL = 0.02
"""Seconds between two checks of a process, on machines without pidfd."""
_INSIST_AFTER = 1.0
"""Seconds from one KILL to the next. Doubled each time, up to a minute."""
_ROUNDS = 10
"""How often `Terminator.clear` kills, about a second each."""


@dataclass(frozen=True, slots=True)
class Command:
    """A process to run, with its time limits in seconds."""

    argv: Sequence[str]
    cwd: str
    env: Mapping[str, str]
    mark: Mapping[str, str]
    """The variables in `env` that identify its descendants."""
    timeout: float
    grace: float
    linger: float
    limits: TaskLimits = NO_LIMITS
    """The task's own limits, in addition to those of the agent."""
    user: TaskUser | None = None
    """Who runs it, if not the agent's user."""
    own_cwd: bool = False
    """Whether the task chose `cwd`."""


class Process(Protocol):
    """The main process of an attempt."""

    @property
    def pid(self) -> int: ...

    def begin(self) -> None:
        """Let it run. Called when it is in its enclosure."""
        ...

    def exited(self) -> bool:
        """Return whether it has ended. Does not reap it."""
        ...

    def reap(self) -> int | None:
        """Wait for its end. Returns the exit code, negative for a signal, or None if that is unknown."""
        ...


Start = Callable[[Command, int], Process]
"""Starts a process for a command, with its output to a descriptor. Raises OSError or ValueError."""


class StartedProcess(NamedTuple):
    """A process in its enclosure. The descriptors are those of `start_in` and `exit_fd_of`."""

    process: Process
    reading: int
    exit_fd: int | None
    enclosure: Enclosure


class Child:
    """A program that is a child of this process. It begins at once."""

    def __init__(self, pid: int) -> None:
        self.pid = pid

    def begin(self) -> None:
        pass

    def exited(self) -> bool:
        try:
            return os.waitid(os.P_PID, self.pid, os.WEXITED | os.WNOHANG | os.WNOWAIT) is not None
        except ChildProcessError:
            return True

    def reap(self) -> int | None:
        """Return None if another part of this process collected the exit code."""
        try:
            return os.waitstatus_to_exitcode(os.waitpid(self.pid, 0)[1])
        except ChildProcessError:
            return None


class Spawned(Child):
    """A program that Popen has started."""

    def __init__(self, process: subprocess.Popen[bytes]) -> None:
        super().__init__(process.pid)
        self._process = process

    def exited(self) -> bool:
        return super().exited() if hasattr(os, "waitid") else self._process.poll() is not None

    def reap(self) -> int | None:
        if self._process.returncode is not None:
            return self._process.returncode
        code = super().reap()
        # Otherwise Popen would wait for it again.
        self._process.returncode = code or 0
        return code


def spawn(command: Command, output: int) -> Process:
    """Start a process in a new session, with its output to the descriptor `output`. Raises OSError or ValueError."""
    popen = partial(command.user.popen, enter=command.own_cwd) if command.user else subprocess.Popen
    return Spawned(
        popen(
            command.argv,
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=subprocess.STDOUT,
            start_new_session=True,
            close_fds=True,
            cwd=command.cwd,
            env=command.env,
        )
    )


def run_process(
    command: Command, cancelled: Cancellation, output: Output, enclosures: Enclosures, start: Start | None = None
) -> Result:
    """Run a command until it, all its processes and its output have ended.

    Blocks, and returns a Result for any failure. Without `start`, the command's program is started.

    After a timeout or a cancellation, all its processes get TERM, and KILL after `grace`, or at once if the agent is
    fenced. Background processes that still print are killed after `linger`, others at once. The result has the proof
    that no process is left. If KILL can't end the main process, this function waits for it, because another attempt
    could otherwise run at the same time.
    """
    if cancelled.is_set():
        return stopped_result(Reason(cancelled.reason), None, command.timeout)
    try:
        cancelled_fd = cancelled.fileno()
        enclosure = enclosures.enclose(command.mark, command.limits)
    except LimitNotEnforceable as error:
        return limit_failure(error)
    except OSError as error:
        return spawn_failure(command, error)
    launched = None if start else enclosure.launch(command, cancelled_fd)
    if launched and launched.ended:
        return _already_ended(launched, enclosure, output)
    try:
        if launched:
            process: Process = Child(launched.pid)
            reading, waited = launched.output, launched.seconds
            exit_fd = launched.exit_fd if launched.exit_fd >= 0 else exit_fd_of(process.pid)
        else:
            reading, process = start_in(command, enclosure, start or spawn)
            exit_fd, waited = exit_fd_of(process.pid), 0.0
    except (OSError, ValueError) as error:
        enclosure.release()
        return spawn_failure(command, error)
    run = _Run(command, process, reading, exit_fd, enclosure, cancelled, output)
    return run.to_its_end(cancelled_fd, waited)


def run_started(
    command: Command, started: StartedProcess, cancelled: Cancellation, output: Output, waited: float
) -> Result:
    """Do what `run_process` does, for a process that has run for `waited` seconds already."""
    run = _Run(command, started.process, started.reading, started.exit_fd, started.enclosure, cancelled, output)
    return run.to_its_end(cancelled.fileno(), waited)


def _already_ended(launched: LaunchedProgram, enclosure: Enclosure, output: Output) -> Result:
    """Return the result of a program that ended with all its processes before it needed any attention."""
    code = launched.code
    try:
        while launched.output >= 0 and (data := os.read(launched.output, _CHUNK)):
            output.write(data)
        overrun = enclosure.overrun() if code else ""
    finally:
        if launched.output >= 0:
            os.close(launched.output)
        succeeded = _succeeded(enclosure.means, certain=enclosure.release(code))
    return succeeded if code == 0 else replace(exit_result(code, overrun), proof=succeeded.proof)


@cache
def _succeeded(means: str, *, certain: bool) -> Result:
    """Return the result that most programs have."""
    return Result(Status.SUCCESS, None, 0, proof=TerminationProof(means, certain))


def start_in(command: Command, enclosure: Enclosure, start: Start) -> tuple[int, Process]:
    """Start the process. Returns the reading end of its output, and the process."""
    reading, writing = os.pipe()
    try:
        if command.user:
            # Only the owner of a pipe can open it again, as /dev/stdout.
            os.fchown(writing, command.user.uid, -1)
        process = enclosure.start(lambda: start(command, writing))
        process.begin()
        return reading, process
    except (OSError, ValueError):
        os.close(reading)
        raise
    finally:
        os.close(writing)


@dataclass(eq=False)
class _Run:
    """A running process. It waits for events on file descriptors, or for the next deadline."""

    command: Command
    process: Process
    reading: int
    """The reading end of its output."""
    exit_fd: int | None
    """Becomes readable when the process ends; None if that is not supported."""
    enclosure: Enclosure
    cancelled: Cancellation
    output: Output
    exited: bool = False
    output_open: bool = True
    stopped_for: Reason | None = None
    insist_after: float = _INSIST_AFTER
    poll: select.poll = field(default_factory=select.poll)
    handlers: dict[int, Callable[[], None]] = field(default_factory=dict)

    def __post_init__(self) -> None:
        self.proving = Terminator(self.enclosure)

    def to_its_end(self, cancelled_fd: int, waited: float) -> Result:
        self._next(self.command.timeout - waited, self._time_is_up)
        # In this order, so that an exit before a cancellation counts.
        if self.exit_fd is not None:
            self._listen(self.exit_fd, self._on_exit)
        self._listen(self.reading, self._on_output)
        self._listen(cancelled_fd, lambda: self._on_cancel(cancelled_fd))
        try:
            while self.output_open or not self.exited:
                self._step()
        finally:
            code, overrun, proof = self._clear()
        if self.stopped_for is None:
            return replace(exit_result(code, overrun), proof=proof, background_ended=proof.killed)
        return replace(stopped_result(self.stopped_for, code, self.command.timeout), proof=proof)

    def _step(self) -> None:
        wait = min(self.deadline - time.monotonic(), _LONGEST_WAIT if self.exit_fd is not None else _POLL_INTERVAL)
        ready = self.poll.poll(max(0, math.ceil(wait * 1000)))
        if self.exit_fd is None and not self.exited and self.process.exited():
            self._on_exit()
        for fd, _ in ready:
            self.handlers[fd]()
        if time.monotonic() >= self.deadline:
            self.when_due()

    def _on_exit(self) -> None:
        self.exited = True
        if self.exit_fd is not None:
            self.poll.unregister(self.exit_fd)
        if not self.proving.killed:
            self._next(self.command.linger, self._kill)

    def _on_output(self) -> None:
        data = os.read(self.reading, _CHUNK)
        if data:
            self.output.write(data)
        else:
            self._stop_reading()

    def _on_cancel(self, cancelled_fd: int) -> None:
        self.poll.unregister(cancelled_fd)
        reason = Reason(self.cancelled.reason)
        if not self.exited:
            self._stop(reason)
        # A fenced agent can't wait for `grace`, because another agent may start the task. If the process has ended by
        # itself, its exit code counts, but its background processes are killed at once.
        if (self.exited or reason is Reason.FENCED) and not self.proving.killed:
            self._kill()

    def _time_is_up(self) -> None:
        self._stop(Reason.TIMEOUT)

    def _stop(self, reason: Reason) -> None:
        if self.stopped_for is None:
            self.stopped_for = reason
            self.proving.terminate()
            self._next(self.command.grace, self._kill)

    def _kill(self) -> None:
        self.proving.kill()
        self._next(self.insist_after, self._kill_again)

    def _kill_again(self) -> None:
        if self.exited:
            self._warn("a process that left its task unseen still holds its output")
            self._stop_reading()
            return
        self._warn(f"pid {self.process.pid} is still there after SIGKILL")
        self.insist_after = min(2 * self.insist_after, 60.0)
        self._kill()

    def _clear(self) -> tuple[int | None, str, TerminationProof]:
        """End all remaining processes and free the resources.

        Returns the exit code, the limits reached and the proof.
        """
        if not self.exited:
            # The output raised an error, so it is not read any more.
            self.proving.kill()
        left = self.proving.clear()
        if left:
            self._warn(f"{left} processes are still there after SIGKILL")
        ended_at = time.monotonic()
        # Reaped last: until then, its pid and process group can't be reused by other processes.
        code = self.process.reap()
        os.close(self.reading)
        if self.exit_fd is not None:
            os.close(self.exit_fd)
        overrun = self.enclosure.overrun() if code else ""
        certain = self.enclosure.release(code) and not left
        return code, overrun, self.proving.proof(ended_at=ended_at, certain=certain)

    def _listen(self, fd: int, handler: Callable[[], None]) -> None:
        self.handlers[fd] = handler
        self.poll.register(fd, select.POLLIN)

    def _stop_reading(self) -> None:
        self.poll.unregister(self.reading)
        self.output_open = False

    def _next(self, seconds: float, act: Callable[[], None]) -> None:
        self.deadline = time.monotonic() + seconds
        self.when_due = act

    def _warn(self, text: str) -> None:
        mark = self.command.mark
        log.warning(text, extra={"task_id": mark["TASK_ID"], "attempt": mark["TASK_ATTEMPT"]})


def exit_fd_of(pid: int) -> int | None:
    """Return a descriptor that becomes readable when the process ends, or None if that fails or is not supported."""
    try:
        return os.pidfd_open(pid)
    except (AttributeError, OSError):
        return None


class Terminator:
    """Signals all processes of an attempt, and proves that they have ended. Used by the attempt's thread only."""

    def __init__(self, enclosure: Enclosure) -> None:
        self._enclosure = enclosure
        self._signals: list[tuple[str, int]] = []
        self._first: float | None = None
        self._first_kill: float | None = None

    @property
    def killed(self) -> bool:
        return self._first_kill is not None

    def terminate(self) -> None:
        """Send TERM to all processes."""
        self._first = self._first or time.monotonic()
        self._note("TERM", self._enclosure.signal(signal.SIGTERM))
        # Stopped processes handle TERM only when they continue.
        self._enclosure.signal(signal.SIGCONT)

    def kill(self) -> None:
        """Kill all processes. Blocks until none is left, for about a second at most."""
        now = time.monotonic()
        self._first, self._first_kill = self._first or now, self._first_kill or now
        self._note("KILL", self._enclosure.kill(GONE_WITHIN))

    def clear(self) -> int:
        """Kill the remaining processes repeatedly. Returns how many are left after about ten seconds."""
        for _ in range(_ROUNDS):
            if not self._enclosure.left():
                return 0
            self.kill()
        return self._enclosure.left()

    def proof(self, *, ended_at: float, certain: bool) -> TerminationProof:
        """Return the proof for the task's history. `ended_at` is the monotonic time at which no process was left."""
        if not self._signals:
            return TerminationProof(self._enclosure.means, certain)
        return TerminationProof(
            self._enclosure.means,
            certain,
            tuple(self._signals),
            seconds=None if self._first is None else ended_at - self._first,
            after_kill=None if self._first_kill is None else ended_at - self._first_kill,
        )

    def _note(self, name: str, count: int) -> None:
        if count:
            self._signals.append((name, count))
