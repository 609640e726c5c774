"""Runs a process, with all processes that it starts, to its end, and proves that none is left.

A process has escaped if it has left its ProcessGroup, as a container does. Background processes are those that outlive
the main process; they get `linger` seconds to end. Helpers are background processes that do no work of the task, like
ssh-agent. An agent is fenced if it has lost its lease, so that its tasks may start elsewhere.
"""

import contextlib
import logging
import math
import os
import select
import time
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from functools import cache

from common.contracts import Cancellation, Output
from common.domain.result import Reason, Result, TerminationProof, exit_result, not_started_result, stopped_result
from common.domain.status import Status
from common.executors.containment.background import read_processes, unfinished_programs
from common.executors.containment.oom_score import OOM_SCORE_CHECK_DELAY, raise_inherited_oom_scores, raise_oom_score
from common.executors.containment.process_group import LimitNotEnforceable, ProcessGroup, ProcessGroups
from common.executors.containment.terminator import Terminator
from common.executors.failures import limit_failure, spawn_failure
from common.executors.launch.program import LaunchedProgram
from common.executors.spawn import Child, Command, Process, Start, StartedProcess, open_exit_fd, spawn, start_in_group

log = logging.getLogger("dts.executors")

_READ_SIZE = 65536
_MAX_POLL_TIMEOUT = 3600.0
"""The longest timeout in seconds, because poll is limited to 24 days."""
_POLL_INTERVAL = 0.02
"""Seconds between two checks of a process, on machines without pidfd."""
_FIRST_BACKGROUND_POLL_INTERVAL = 0.005
"""Seconds until silent background processes are checked again. Doubled each time."""
_FIRST_KILL_INTERVAL = 1.0
"""Seconds from one KILL to the next. Doubled each time."""
_MAX_KILL_INTERVAL = 60.0


def run_process(
    command: Command, cancelled: Cancellation, output: Output, process_groups: ProcessGroups, start: Start | None = None
) -> Result:
    """Run a command, and block until all its processes have ended. Returns a Result, also for any failure.

    - After a timeout or a cancellation, the processes get SIGTERM, and SIGKILL `command.grace` seconds later. If the
      agent has lost its lease, they get SIGKILL at once.
    - Background processes are killed `command.linger` seconds after the main process has ended; helpers like ssh-agent
      at once.
    - Processes that have left the process group, like a container, are killed too, unless the command has exited with
      0. So a service that it has deployed keeps running.
    - If SIGKILL can't end the main process, this function keeps waiting, so that a retry can't run at the same time.

    `Result.proof` says whether it is certain that no process is left. `start` replaces the function that starts the
    process, except in a sandbox.
    """
    if cancelled.is_set():
        return not_started_result(Reason(cancelled.reason), command.timeout)
    if command.sandbox:
        return command.sandbox.run(command, cancelled, output, process_groups)
    try:
        cancelled_fd = cancelled.fileno()
        process_group = process_groups.create_group(command.mark, command.limits)
    except LimitNotEnforceable as error:
        return limit_failure(error)
    except OSError as error:
        return spawn_failure(command, error)
    # There are two ways to start the program. The launcher is fast, because it starts it directly inside its cgroup.
    # If that is not possible, `start_in_group` below starts it and then moves it there.
    launched = _try_to_launch(command, process_group, cancelled_fd, start)
    # The launcher also waits for the program until it prints, so a short program may have ended already.
    if launched and launched.ended:
        return _result_of_ended_program(launched, process_group, output)
    try:
        if launched:
            # If memory runs out, Linux should kill the task and not the agent.
            raise_oom_score(launched.pid)
            process: Process = Child(launched.pid)
            output_fd = launched.output_fd
            exit_fd = _exit_fd_of_launched(launched)  # becomes readable when the process exits
            seconds_already_waited = launched.waited_seconds
        else:
            output_fd, process = start_in_group(command, process_group, start or spawn)
            exit_fd = open_exit_fd(process.pid)
            seconds_already_waited = 0.0
    except (OSError, ValueError) as error:
        process_group.release()
        return spawn_failure(command, error)
    monitor = _ProcessMonitor(command, process, output_fd, exit_fd, process_group, cancelled, output)
    return monitor.wait_for_result(cancelled_fd, seconds_already_waited)


def run_started(
    command: Command, started: StartedProcess, cancelled: Cancellation, output: Output, waited: float
) -> Result:
    """Do what `run_process` does, for a process that has run for `waited` seconds already."""
    monitor = _ProcessMonitor(
        command, started.process, started.output_fd, started.exit_fd, started.process_group, cancelled, output
    )
    return monitor.wait_for_result(cancelled.fileno(), waited)


def _try_to_launch(
    command: Command, process_group: ProcessGroup, cancelled_fd: int, start: Start | None
) -> LaunchedProgram | None:
    """Start the program directly inside its process group, which is the fast way. Returns None if it did not start."""
    # The launcher can't use a custom `start`, and can't pass file descriptors to the program.
    if start or command.descriptors:
        return None
    return process_group.launch(command, cancelled_fd)


def _exit_fd_of_launched(launched: LaunchedProgram) -> int | None:
    if launched.exit_fd >= 0:
        return launched.exit_fd
    return open_exit_fd(launched.pid)


def _result_of_ended_program(launched: LaunchedProgram, process_group: ProcessGroup, output: Output) -> Result:
    """Read the output of a short program that has ended already, free its process group, and return its result.

    The result's `proof` records which leftover processes were killed, and whether all have certainly ended.
    """
    exit_code = launched.exit_code
    terminator = None
    try:
        if exit_code != 0:
            # The task may be retried, and must not run twice at once. So kill the processes that left its group.
            terminator = Terminator(process_group)
            terminator.kill_escaped()
        if launched.output_fd >= 0:
            while data := os.read(launched.output_fd, _READ_SIZE):
                output.write(data)
        limits_reached = process_group.describe_limits_reached() if exit_code else ""
    finally:
        if launched.output_fd >= 0:
            os.close(launched.output_fd)
        surely_none_left = process_group.release(exit_code)
    if terminator is None:  # the exit code is 0
        return _success_result(process_group.tracking_method, certain=surely_none_left)
    termination_record = terminator.proof(ended_at=time.monotonic(), certain=surely_none_left)
    result = exit_result(exit_code, limits_reached)
    return replace(result, proof=termination_record, background_ended=termination_record.killed)


@cache
def _success_result(tracking_method: str, *, certain: bool) -> Result:
    """Return the result for exit code 0. It is cached, because most programs end like this.

    `tracking_method` is how the agent found the task's processes, such as "cgroup". `certain` is True if all of them
    have certainly ended.
    """
    return Result(Status.SUCCESS, None, 0, proof=TerminationProof(tracking_method, certain))


@dataclass(eq=False)
class _ProcessMonitor:
    """Watches a running process until it ends. It waits for events on file descriptors, or for the next deadline."""

    command: Command
    process: Process
    output_fd: int
    """The read end of the pipe with its output."""
    exit_fd: int | None
    """Becomes readable when the process ends; None if that is not supported."""
    process_group: ProcessGroup
    cancelled: Cancellation
    output: Output
    exited: bool = False
    output_open: bool = True
    stop_reason: Reason | None = None
    all_ended: bool = False
    killed_programs: tuple[str, ...] = ()
    kill_interval: float = _FIRST_KILL_INTERVAL
    poll: select.poll = field(default_factory=select.poll)
    handlers: dict[int, Callable[[], None]] = field(default_factory=dict)

    def __post_init__(self) -> None:
        self.terminator = Terminator(self.process_group)

    def wait_for_result(self, cancelled_fd: int, waited: float) -> Result:
        """Block until all processes have ended. The process has run for `waited` seconds of its timeout already."""
        self._set_timer(self.command.timeout - waited, self._on_timeout)
        self.oom_check_at = time.monotonic() + OOM_SCORE_CHECK_DELAY - waited
        # Handlers run in this order. So if an exit and a cancellation arrive together, the exit counts.
        if self.exit_fd is not None:
            self._register(self.exit_fd, self._on_exit)
        self._register(self.output_fd, self._on_output)
        self._register(cancelled_fd, lambda: self._on_cancel(cancelled_fd))
        try:
            while self.output_open or not self.exited:
                self._handle_events()
            self._wait_for_background_processes()
        finally:
            # These refer to this object. The cycles would keep its output in memory until a garbage collection.
            self.handlers.clear()
            del self.on_deadline
            exit_code, limits_reached, proof = self._clean_up()
        if exit_code == 0 and self.all_ended:
            return _success_result(proof.means, certain=proof.certain)
        if self.stop_reason is None:
            result = exit_result(exit_code, limits_reached)
            return replace(result, proof=proof, background_ended=proof.killed, killed_programs=self.killed_programs)
        return replace(stopped_result(self.stop_reason, exit_code, self.command.timeout), proof=proof)

    def _wait_for_background_processes(self) -> None:
        """Give silent background processes the rest of `linger`. After `kill $!`, a server needs a moment to end."""
        poll_interval = _FIRST_BACKGROUND_POLL_INTERVAL
        # This loop ends after `linger` at the latest: `_on_exit` has set a timer, and `_handle_events` then kills them.
        while self.stop_reason is None and not self.terminator.has_killed:
            self.all_ended = not self.process_group.count_alive()
            if self.all_ended or self._only_helpers_left():
                return
            self._handle_events(poll_interval)
            poll_interval *= 2

    def _only_helpers_left(self) -> bool:
        pids = self.process_group.pids()
        processes = read_processes(pids)
        # A process that could not be read has just ended, and may have forked a daemon that is not in `pids`.
        all_were_read = len(processes) == len(pids)
        if not processes or not all_were_read:
            return False
        return not unfinished_programs(processes)

    def _kill_background(self) -> None:
        """Kill the processes that still run after `linger`, and keep their names for the attempt's error."""
        processes = read_processes(self.process_group.pids())
        self.killed_programs = unfinished_programs(processes)
        self._kill()

    def _handle_events(self, timeout: float = _MAX_POLL_TIMEOUT) -> None:
        """Wait up to `timeout` seconds for events, and handle them. Then run the timer's action if it is due."""
        if self.exit_fd is None:
            timeout = _POLL_INTERVAL
        next_timer_at = min(self.deadline, self.oom_check_at)
        seconds = min(next_timer_at - time.monotonic(), timeout)
        milliseconds = max(0, math.ceil(seconds * 1000))
        ready = self.poll.poll(milliseconds)
        if self.exit_fd is None and not self.exited and self.process.exited():
            self._on_exit()
        for fd, _ in ready:
            self.handlers[fd]()
        if time.monotonic() >= self.deadline:
            self.on_deadline()
        has_just_ended = self.exited and bool(ready)
        if not has_just_ended and time.monotonic() >= self.oom_check_at:
            self._raise_oom_scores()

    def _raise_oom_scores(self) -> None:
        """Raise the scores of early children. Repeat that if there were any, because they may just have forked."""
        self.oom_check_at = math.inf
        with contextlib.suppress(OSError):
            if raise_inherited_oom_scores(self.process_group.approximate_pids()):
                self.oom_check_at = time.monotonic() + OOM_SCORE_CHECK_DELAY

    def _on_exit(self) -> None:
        self.exited = True
        if self.exit_fd is not None:
            self.poll.unregister(self.exit_fd)
        # A shell dies at SIGTERM at once, but the program that it has started keeps its grace time.
        if not self.terminator.has_killed and self.stop_reason is None:
            self._set_timer(self.command.linger, self._kill_background)

    def _on_output(self) -> None:
        data = os.read(self.output_fd, _READ_SIZE)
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
        must_kill_now = self.exited or reason is Reason.FENCED
        if must_kill_now and not self.terminator.has_killed:
            self._kill()

    def _on_timeout(self) -> None:
        self._stop(Reason.TIMEOUT)

    def _stop(self, reason: Reason) -> None:
        """Send TERM to all processes of the task, and KILL after `grace` seconds."""
        if self.stop_reason is None:
            self.stop_reason = reason
            self.terminator.terminate(skip_main=self.command.main_process_only_waits)
            self._set_timer(self.command.grace, self._kill)

    def _kill_escaped(self) -> None:
        """Kill escaped processes. A container's tools get time to remove it, unless the agent is fenced."""
        if self.cancelled.is_set() and self.cancelled.reason == Reason.FENCED:
            self.terminator.kill_escaped(cleanup_timeout=0.0)
        else:
            self.terminator.kill_escaped()

    def _kill(self) -> None:
        if self.stop_reason:
            self._kill_escaped()
        self.terminator.kill()
        self._set_timer(self.kill_interval, self._kill_again)

    def _kill_again(self) -> None:
        """Handle an attempt that has not ended after KILL: its output is still open, or its main process lives."""
        if self.exited:
            self._warn("a process has escaped from its task, and still holds the task's output open")
            self._stop_reading()
            return
        self._warn(f"pid {self.process.pid} is still there after SIGKILL")
        self.kill_interval = min(2 * self.kill_interval, _MAX_KILL_INTERVAL)
        self._kill()

    def _clean_up(self) -> tuple[int | None, str, TerminationProof]:
        """End all remaining processes and free the resources.

        Returns the exit code, the limits reached and the proof.
        """
        if not self.exited:
            # Only an error, as from `output.write`, ends the loop of `wait_for_result` before the process exits.
            self.terminator.kill()
        elif self.stop_reason:
            # Kill escaped processes first, because the others may include the tools that remove a container.
            self._kill_escaped()
        survivors = 0
        if not self.all_ended:
            survivors = self.terminator.kill_until_empty()
        if survivors:
            self._warn(f"{survivors} processes are still there after SIGKILL")
        # Reaped last: until then, its pid and pgid can't be reused by other processes.
        exit_code = self.process.reap()
        # A retry may follow, which must not overlap with escaped processes. After a success they keep running.
        if exit_code != 0 or self.stop_reason:
            self._kill_escaped()
        ended_at = time.monotonic()
        os.close(self.output_fd)
        if self.exit_fd is not None:
            os.close(self.exit_fd)
        limits_reached = self.process_group.describe_limits_reached() if exit_code else ""
        group_is_empty = self.process_group.release(exit_code)
        proof = self.terminator.proof(ended_at=ended_at, certain=group_is_empty and not survivors)
        return exit_code, limits_reached, proof

    def _register(self, fd: int, handler: Callable[[], None]) -> None:
        self.handlers[fd] = handler
        self.poll.register(fd, select.POLLIN)

    def _stop_reading(self) -> None:
        self.poll.unregister(self.output_fd)
        self.output_open = False

    def _set_timer(self, seconds: float, action: Callable[[], None]) -> None:
        """Call `action` after `seconds`. There is only one timer, so this replaces the previous action."""
        self.deadline = time.monotonic() + seconds
        self.on_deadline = action

    def _warn(self, text: str) -> None:
        mark = self.command.mark
        log.warning(text, extra={"task_id": mark["TASK_ID"], "attempt": mark["TASK_ATTEMPT"]})
