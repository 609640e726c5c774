"""Executor: how an agent runs tasks of one type. Its implementations are in common/executors/."""

from typing import Protocol

from common.domain.result import Result
from common.domain.task import Task


class Cancellation(Protocol):
    """Signals a running executor to stop. Set at most once; any thread may read it."""

    @property
    def reason(self) -> str:
        """The name of a `Reason`; empty until it is set."""
        ...

    def is_set(self) -> bool: ...

    def fileno(self) -> int:
        """Return a file descriptor that becomes readable when this is set, for use with select or poll."""
        ...


class Output(Protocol):
    """Receives a task's output from its executor. Called from the executor's thread only; never blocks."""

    def write(self, data: bytes) -> None: ...


class Executor(Protocol):
    """Runs tasks of one type. Must be thread-safe."""

    def run(self, task: Task, cancelled: Cancellation, output: Output) -> Result:
        """Run a task to its end and return its result. A failing task returns a Result and raises no exception.

        When `cancelled` is set, it ends all processes that the task started, and returns soon. For a custom executor,
        the agent also sets it at the task's time limit.
        The caller fills in the output fields of the result, from `output`.
        """
        ...
