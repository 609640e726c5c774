"""A program before and after its start."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Protocol

from common.executors.user import TaskUser


class Program(Protocol):
    """A program to start."""

    @property
    def argv(self) -> Sequence[str]: ...
    @property
    def env(self) -> Mapping[str, str]: ...
    @property
    def cwd(self) -> str: ...
    @property
    def user(self) -> TaskUser | None: ...
    @property
    def timeout(self) -> float:
        """Seconds."""
        ...


@dataclass(slots=True)
class LaunchedProgram:
    """A program that was started inside its cgroup. Its descriptors belong to the caller."""

    pid: int
    output_fd: int
    """The reading end of its output, or -1 if there is no more."""
    exit_fd: int
    """Becomes readable when the program ends; -1 if there is none."""
    ended: bool
    """Whether all its processes have ended, and closed the output. Then it is reaped."""
    exit_code: int | None
    """The exit code of a reaped program, negative for a signal, or None if that is unknown."""
    waited_seconds: float
    """How long the launcher waited for it."""
