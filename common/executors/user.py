"""What executors need to run tasks as other users. stage5_ops/agents/users implements it."""

import subprocess
from collections.abc import Sequence
from pathlib import Path
from typing import Any, Protocol


class TaskUser(Protocol):
    """An account of this machine. Only an agent that is root can use one."""

    @property
    def name(self) -> str: ...
    @property
    def uid(self) -> int: ...
    @property
    def gid(self) -> int: ...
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

    def readable(self, folder: Path, *modules: Path) -> Path:
        """Return this folder of dts or, if the user can't read it or the `modules` that it needs, a copy.

        The copy contains those modules, too. Raises OSError.
        """
        ...
