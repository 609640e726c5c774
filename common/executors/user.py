"""What executors and agents need to run tasks as other users. Internal; stage5_ops/users implements it."""

import subprocess
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any, Protocol

if TYPE_CHECKING:
    from common.contracts import Executor
    from common.executors.context import ExecutorContext


class TaskUser(Protocol):
    """An account of this machine. Only an agent that is root can use one."""

    @property
    def name(self) -> str: ...
    @property
    def uid(self) -> int: ...
    @property
    def ids(self) -> bytes:
        """`struct user` of launch.c."""
        ...

    def popen(self, argv: Sequence[str], *, enter: bool = False, **options: Any) -> subprocess.Popen[bytes]:
        """Do what Popen does, as this user. With `enter`, `cwd` is entered with the user's rights, not the agent's."""
        ...

    def can_enter(self, directory: str) -> bool: ...

    def give(self, directory: str | Path) -> None:
        """Make the user the owner of a private directory and its contents. The agent must not write there later."""
        ...

    def readable(self, folder: Path) -> Path:
        """Return this folder of dts or, if the user can't read it, a copy. Raises OSError."""
        ...


class TaskUsers(Protocol):
    """Decides for one boot of an agent who runs each task."""

    @property
    def names(self) -> Sequence[str]:
        """The users that tasks may name."""
        ...

    @property
    def work_dir(self) -> Path | None:
        """Replaces DTS_WORK_DIR, if the users need another one."""
        ...

    def around(self, executors: "Mapping[str, Executor]", context: "ExecutorContext") -> "Mapping[str, Executor]":
        """Return the executors to use instead. From now on, `open` and `close` start and end all warm interpreters."""
        ...

    def check(self) -> str:
        """Open the boot's directory to the users. Returns why that is impossible, or ''."""
        ...

    def open(self) -> None: ...

    def close(self) -> None: ...

    def remove(self) -> None:
        """Clean up after the boot's directory was deleted."""
        ...
