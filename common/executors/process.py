"""Runs a process, with all processes that it starts, to its end, and proves that none is left."""

import logging
import math
import os
import select
import time
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from functools import cache

from common.contracts import Cancellation, Output
from common.domain.result import Reason, Result, TerminationProof, exit_result, stopped_result
from common.domain.status import Status
from common.executors.containment.background import read_processes, unfinished_programs
from common.executors.containment.enclosure import Enclosure, Enclosures, LimitNotEnforceable
from common.executors.containment.terminator import Terminator
from common.executors.failures import limit_failure, spawn_failure
from common.executors.launch.program import LaunchedProgram
from common.executors.spawn import Child, Command, Process, Start, StartedProcess, exit_fd_of, spawn, start_in

log = logging.getLogger("dts.executors")

_CHUNK = 65536
_LONGEST_WAIT = 3600.0
"""The longest timeout in seconds, because poll is limited to 24 days."""
_POLL_INTERVAL = 0.02
"""Seconds between two checks of a process, on machines without pidfd."""
_FIRST_PAUSE = 0.005
"""Seconds until silent background processes are checked again. Doubled each time."""
_INSIST_AFTER = 1.0
"""Seconds from one KILL to the next. Doubled each time, up to a minute."""


def run_process(
    command: Command, cancelled: Cancellation, output: Output, enclosures: Enclosures, start: Start | None = None
) -> Result:
    """Run a command until it, all its processes and its output have ended.

    Blocks, and returns a Result for any failure. Without `start`, or in a sandbox, the command's program is started.

    After a timeout or a cancellation, all its processes get TERM, and KILL after `grace`, or at once if the agent is
    fenced. Background processes are killed after `linger`, helpers like ssh-agent at once. The result has the proof
    that no process is left. If KILL can't end the main process, this function waits for it, because another attempt
    could otherwise run at the same time.

    Processes that have left the enclosure, like a container, are killed too, unless the command has exited with 0. No
    retry follows then, so a service that it has deployed keeps running, and the proof is not certain.
    """
    if cancelled.is_set():
        return stopped_result(Reason(cancelled.reason), None, command.timeout)
    if command.sandbox:
        return command.sandbox.run(command, cancelled, output, enclosures)
    try:
        cancelled_fd = cancelled.fileno()
        enclosure = enclosures.enclose(command.mark, command.limits)
    except LimitNotEnforceable as error:
        return limit_failure(error)
    except OSError as error:
        return spawn_failure(command, error)
    # The launcher passes on no descriptors.
    launched = None if start or command.descriptors else enclosure.launch(command, cancelled_fd)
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
    terminator = None
    try:
        if code != 0:
            terminator = Terminator(enclosure)
            terminator.kill_escaped()
        while launched.output >= 0 and (data := os.read(launched.output, _CHUNK)):
            output.write(data)
        overrun = enclosure.overrun() if code else ""
    finally:
        if launched.output >= 0:
            os.close(launched.output)
        certain = enclosure.release(code)
    if terminator is None:
        return _succeeded(enclosure.means, certain=certain)
    proof = terminator.proof(ended_at=time.monotonic(), certain=certain)
    return replace(exit_result(code, overrun), proof=proof, background_ended=proof.killed)


@cache
def _succeeded(means: str, *, certain: bool) -> Result:
    """Return the result that most programs have."""
    return Result(Status.SUCCESS, None, 0, proof=TerminationProof(means, certain))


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
    all_ended: bool = False
    killed_programs: tuple[str, ...] = ()
    insist_after: float = _INSIST_AFTER
    poll: select.poll = field(default_factory=select.poll)
    handlers: dict[int, Callable[[], None]] = field(default_factory=dict)

    def __post_init__(self) -> None:
        self.terminator = Terminator(self.enclosure)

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
            self._await_background()
        finally:
            code, overrun, proof = self._clear()
        if code == 0 and self.all_ended:
            return _succeeded(proof.means, certain=proof.certain)
        if self.stopped_for is None:
            result = exit_result(code, overrun)
            return replace(result, proof=proof, background_ended=proof.killed, killed_programs=self.killed_programs)
        return replace(stopped_result(self.stopped_for, code, self.command.timeout), proof=proof)

    def _await_background(self) -> None:
        """Give silent background processes the rest of `linger`. After `kill $!`, a server needs a moment to end."""
        pause = _FIRST_PAUSE
        while self.stopped_for is None and not self.terminator.killed:
            self.all_ended = not self.enclosure.left()
            if self.all_ended or self._only_helpers_left():
                return
            self._step(pause)
            pause *= 2

    def _only_helpers_left(self) -> bool:
        pids = self.enclosure.pids()
        processes = read_processes(pids)
        # One that has just ended may have forked a daemon.
        return 0 < len(processes) == len(pids) and not unfinished_programs(processes)

    def _kill_background(self) -> None:
        self.killed_programs = unfinished_programs(read_processes(self.enclosure.pids()))
        self._kill()

    def _step(self, longest: float = _LONGEST_WAIT) -> None:
        wait = min(self.deadline - time.monotonic(), longest if self.exit_fd is not None else _POLL_INTERVAL)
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
        # A shell dies at SIGTERM at once, but the program that it has started keeps its grace time.
        if not self.terminator.killed and self.stopped_for is None:
            self._next(self.command.linger, self._kill_background)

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
        if (self.exited or reason is Reason.FENCED) and not self.terminator.killed:
            self._kill()

    def _time_is_up(self) -> None:
        self._stop(Reason.TIMEOUT)

    def _stop(self, reason: Reason) -> None:
        """Send TERM to all processes of the task, and KILL after `grace` seconds."""
        if self.stopped_for is None:
            self.stopped_for = reason
            self.terminator.terminate(spare_main=self.command.only_waits)
            self._next(self.command.grace, self._kill)

    def _kill_escaped(self) -> None:
        if self.cancelled.is_set() and self.cancelled.reason == Reason.FENCED:
            self.terminator.kill_escaped(patience=0.0)
        else:
            self.terminator.kill_escaped()

    def _kill(self) -> None:
        if self.stopped_for:
            self._kill_escaped()
        self.terminator.kill()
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
            self.terminator.kill()
        elif self.stopped_for:
            # Before the others, among which may be the tools that remove a container.
            self._kill_escaped()
        left = 0 if self.all_ended else self.terminator.clear()
        if left:
            self._warn(f"{left} processes are still there after SIGKILL")
        # Reaped last: until then, its pid and process group can't be reused by other processes.
        code = self.process.reap()
        if code != 0 or self.stopped_for:
            self._kill_escaped()
        ended_at = time.monotonic()
        os.close(self.reading)
        if self.exit_fd is not None:
            os.close(self.exit_fd)
        overrun = self.enclosure.overrun() if code else ""
        certain = self.enclosure.release(code) and not left
        return code, overrun, self.terminator.proof(ended_at=ended_at, certain=certain)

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
