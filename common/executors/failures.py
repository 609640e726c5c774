"""Explains in plain words why a process could not be started."""

import errno
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Protocol

from common.domain.result import Reason, Result, failure
from common.executors.containment.process_group import LimitNotEnforceable

_MACHINE = frozenset(
    {errno.EMFILE, errno.ENFILE, errno.ENOMEM, errno.EAGAIN, errno.ENOSPC, errno.EDQUOT, errno.EROFS, errno.EIO}
)
"""Errors caused by the agent's machine, not by the task."""

_WORDS = {
    errno.ENOEXEC: "no program for this machine (a script needs a first line such as #!/bin/sh)",
    errno.E2BIG: "its arguments and environment are longer than this machine allows; put them into a file",
    errno.ETXTBSY: "the file is still open for writing",
    errno.ENAMETOOLONG: "the program's name is too long",
    errno.EISDIR: "that is a directory",
}
_NO_PROGRAM = (
    "not executable: {!r}; is it a program with the x permission, on a file system that is not mounted noexec?"
)


class FailedCommand(Protocol):
    """The command that was not started."""

    @property
    def argv(self) -> Sequence[str]: ...
    @property
    def cwd(self) -> str: ...
    @property
    def env(self) -> Mapping[str, str]: ...


def spawn_failure(command: FailedCommand, error: OSError | ValueError) -> Result:
    """Return the result for a process that could not start: AGENT_ERROR if the machine is the cause, or SPAWN_ERROR."""
    name = command.argv[0]
    if isinstance(error, ValueError):
        return failure(Reason.SPAWN_ERROR, f"can't be given to a program: {error}")
    if error.errno in _MACHINE or error.filename == command.cwd:
        return machine_failure(error)
    if error.errno in (errno.ENOENT, errno.ENOTDIR):
        return failure(Reason.SPAWN_ERROR, _not_found(command))
    if error.errno == errno.EACCES:
        return failure(Reason.SPAWN_ERROR, _NO_PROGRAM.format(name))
    words = _WORDS.get(error.errno or 0, error.strerror or str(error))
    return failure(Reason.SPAWN_ERROR, f"can't start {name!r}: {words}")


def machine_failure(error: OSError) -> Result:
    """Return the result for an attempt that this machine can't run. The task will run elsewhere or later."""
    where = f" ({error.filename})" if error.filename else ""
    return failure(Reason.AGENT_ERROR, f"the agent's machine can't run it now: {error.strerror}{where}")


def limit_failure(error: LimitNotEnforceable) -> Result:
    """Return the result for an attempt whose limits this machine can't enforce. The task will run elsewhere."""
    return failure(Reason.AGENT_ERROR, f"not started, because one of its limits can't be enforced: {error}")


def _not_found(command: FailedCommand) -> str:
    name = command.argv[0]
    if "/" in name and Path(command.cwd, name).exists():
        return f"can't start {name!r}: the interpreter named in its first line is missing"
    if "/" in name:
        return f"command not found: {name!r}; there is no such file on the agent's machine"
    return f"command not found: {name!r}; it is in no directory of PATH={command.env.get('PATH', '')}"
