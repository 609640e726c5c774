"""Describes the process of an attempt, and starts it. process.py runs it to its end."""

import ctypes
import os
import subprocess
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from typing import NamedTuple, Protocol

from common.contracts import Cancellation, Output
from common.domain.result import Result
from common.executors.containment.oom_score import raise_oom_score
from common.executors.containment.process_group import NO_LIMITS, ProcessGroup, ProcessGroups, TaskLimits
from common.executors.user import TaskUser
from common.features.task_hooks import NO_PATHS, AttemptPaths

SYS_PIDFD_OPEN = 434
_LIBC = ctypes.PyDLL(None)
"""Its calls keep the interpreter's lock, because taking that again would last longer than they do."""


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
    has_custom_cwd: bool = False
    """Whether the task chose `cwd`."""
    sandbox: Sandbox | None = None
    paths: AttemptPaths = NO_PATHS
    """What the sandbox shows beside the system."""
    descriptors: tuple[int, ...] = ()
    """Open files that it inherits from `spawn`."""
    main_process_only_waits: bool = False
    """Whether the main process only waits for the others. Then it gets no TERM, which would cut their grace short."""


class NoSandbox(Exception):
    """The machine can't make sandboxes. The message says why, and what to do."""


class Sandbox(Protocol):
    """Isolates commands from the rest of the machine. stage5_ops/agents/sandbox implements it."""

    @property
    def temporary(self) -> Sequence[str]:
        """The writable directories that each sandbox has for itself, like /tmp."""
        ...

    def run(self, command: Command, cancelled: Cancellation, output: Output, process_groups: ProcessGroups) -> Result:
        """Do what `run_process` does, in a new sandbox."""
        ...

    def prepare(self, command: Command) -> PreparedSandbox | Result:
        """Return a new sandbox for a command that the caller starts itself, or the failure of its task."""
        ...

    def watch(self, paths: AttemptPaths) -> Callable[[], bool]:
        """Return a function that says whether a sandbox that is made now still shows what a new one would show."""
        ...


class PreparedSandbox(Protocol):
    """The sandbox of one command. It ends with the thread that has started it."""

    @property
    def command(self) -> Command:
        """What runs outside. Its `argv` ends with that of the command inside."""
        ...

    @property
    def own_processes(self) -> int:
        """How many processes it has beside those of the command."""
        ...

    def start(self, command: Command, output: int) -> Process:
        """See `Start`."""
        ...

    def explain(self, result: Result) -> Result:
        """Add what only the sandbox knows to the result of the ended command."""
        ...

    def close(self) -> None:
        """Free its resources."""
        ...


class Process(Protocol):
    """The main process of an attempt."""

    @property
    def pid(self) -> int: ...

    def begin(self) -> None:
        """Let it run. Called when it is in its process group."""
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
    """A process in its process group. The descriptors are those of `start_in_group` and `open_exit_fd`."""

    process: Process
    output_fd: int
    exit_fd: int | None
    process_group: ProcessGroup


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


class PopenProcess(Child):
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


def spawn(command: Command, output: int, *, stdin: int = subprocess.DEVNULL) -> Process:
    """Start a process in a new session, with its output to the descriptor `output`. Raises OSError or ValueError.

    Agents with control groups use the faster launcher in launch/ instead, where they can.
    """
    popen = partial(command.user.popen, enter=command.has_custom_cwd) if command.user else subprocess.Popen
    return PopenProcess(
        popen(
            command.argv,
            stdin=stdin,
            stdout=output,
            stderr=subprocess.STDOUT,
            start_new_session=True,  # so that one signal reaches the command and its children
            close_fds=True,
            pass_fds=command.descriptors,
            cwd=command.cwd,
            env=command.env,
        )
    )


def start_in_group(command: Command, process_group: ProcessGroup, start: Start) -> tuple[int, Process]:
    """Start the command in a process group. Returns the read end of its output pipe, and the process."""
    read_fd, write_fd = os.pipe()

    def start_with_oom_score() -> Process:
        process = start(command, write_fd)
        raise_oom_score(process.pid)
        return process

    try:
        if command.user:
            # Only the owner of a pipe can open it again, as /dev/stdout.
            os.fchown(write_fd, command.user.uid, -1)
        process = process_group.start(start_with_oom_score)
        process.begin()
        return read_fd, process
    except OSError, ValueError:
        os.close(read_fd)
        raise
    finally:
        os.close(write_fd)


def open_exit_fd(pid: int) -> int | None:
    """Return a descriptor that becomes readable when the process ends, or None if that fails or is not supported."""
    # Some builds of Python, like that of conda, lack os.pidfd_open.
    descriptor: int = _LIBC.syscall(SYS_PIDFD_OPEN, pid, 0)
    return descriptor if descriptor >= 0 else None
