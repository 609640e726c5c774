"""ProcessGroup: tracks all processes of an attempt, and ends them.

It has two implementations: a cgroup (`control_groups.py`), if the machine allows it, and the tree of processes in
/proc (`process_trees.py`). Both track more than a POSIX process group (pgid), which a process leaves with `setsid`.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Protocol, TypeVar

from common.executors.launch.program import LaunchedProgram, Program


class Spawned(Protocol):
    """A process that was started."""

    @property
    def pid(self) -> int: ...


class PausedProcess:
    """A process that does nothing before it is in its process group, so it has no children until then."""

    pid: int


P = TypeVar("P", bound=Spawned)


@dataclass(frozen=True, slots=True)
class TaskLimits:
    """The limits of an attempt. None means no limit."""

    memory: int | None = None
    """Memory of all its processes together, in bytes."""
    processes: int | None = None
    """The number of processes and threads at once."""

    def __bool__(self) -> bool:
        return self.memory is not None or self.processes is not None

    def by_controller(self) -> dict[str, int]:
        """Return the limits that are set, by the controller that enforces them."""
        limits = {"memory": self.memory, "pids": self.processes}
        return {controller: limit for controller, limit in limits.items() if limit is not None}


NO_LIMITS = TaskLimits()


class LimitNotEnforceable(Exception):
    """A limit of the attempt can't be enforced on the machine. The message says which one, and why."""


class ProcessGroup(Protocol):
    """All processes of one attempt. Used by its thread only.

    The main process is not reaped until `count_alive` is 0.
    """

    @property
    def tracking_method(self) -> str:
        """How the processes are tracked, for the task's history."""
        ...

    def start[P: Spawned](self, spawn: Callable[[], P]) -> P:
        """Start the main process with `spawn`, and track it and all processes that it starts.

        Raises what `spawn` raises.
        """
        ...

    def launch(self, program: Program, cancelled_fd: int) -> LaunchedProgram | None:
        """Start a program as the main process, directly inside the group, and wait briefly for it to end.

        The wait also ends when the program prints, and when `cancelled_fd` becomes readable.
        Returns None if nothing was started. Then use `start`, which also finds out why.
        """
        ...

    def signal(self, signal_number: int, *, skip_main: bool = False) -> int:
        """Send a signal to all processes, and return their number. `skip_main` leaves out the main one's pgid."""
        ...

    def count_alive(self) -> int:
        """Return the number of live processes. Fast if there are none."""
        ...

    def pids(self) -> set[int]:
        """Return the live processes."""
        ...

    def approximate_pids(self) -> set[int]:
        """Return the live processes quickly. One that starts or changes its parent just now may be missing."""
        ...

    def kill(self, timeout: float) -> int:
        """Kill all processes, and wait up to `timeout` seconds until none is left. Returns their number."""
        ...

    def kill_escaped(self, cleanup_timeout: float) -> int:
        """Kill the processes that have left the group, which `count_alive` and `kill` ignore. Returns their number.

        A container's tools get `cleanup_timeout` seconds to remove it. The main process may have been reaped.
        """
        ...

    def describe_limits_reached(self) -> str:
        """Describe the limit that was reached and ended a process; empty if none was."""
        ...

    def has_only_main_process(self, descendants: int = 0) -> bool:
        """Return whether there is no process but the main one and the `descendants` that it is known to have."""
        ...

    def mark_idle(self) -> bool:
        """End the attempt, but keep the main process for another one (`reuse`). Requires `has_only_main_process`.

        Returns whether it is certain that no other process is left. Call `mark_busy` before any other method.
        """
        ...

    def mark_busy(self) -> None:
        """Begin another attempt with the main process that `mark_idle` has kept."""
        ...

    def release(self, exit_code: int | None = None) -> bool:
        """Free the resources after the main process was reaped. `exit_code` is negative for a signal.

        Returns whether it is certain that no process is left.
        """
        ...


class ProcessGroups(Protocol):
    """Creates a process group for each attempt of an agent. Thread-safe."""

    def open(self) -> None:
        """Prepare the machine. Called once, before the first `create_group`."""
        ...

    def create_group(self, mark: Mapping[str, str], limits: TaskLimits = NO_LIMITS) -> ProcessGroup:
        """Create the group for a new attempt. `mark` has the environment variables that identify its processes.

        `limits` are its own, in addition to those of all attempts; the lower one applies.
        Raises OSError, LimitNotEnforceable.
        """
        ...

    def close(self) -> None:
        """Undo `open`, after all processes have ended."""
        ...
