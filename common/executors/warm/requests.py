"""What a warm interpreter gets: its environment at the start, and a request for each process that it forks."""

import marshal
import os
import shutil
import tempfile
from collections.abc import Iterable, Mapping
from typing import IO, Any

from common.domain.output import as_bytes
from common.executors.commands import inherited_environment
from common.executors.context import ExecutorContext
from common.executors.spawn import Command
from common.executors.warm.interpreter import InterpreterSpec
from common.executors.warm.protocol import ROOM

_LONGEST_MARK = 512
_LINKED = {"LD_BIND_NOW": "1"}
"""Links all C functions when the interpreter starts. Otherwise each forked process links those that it calls."""
_READ_AT_START = ("PYTHON", "LANG", "LC_", "LOCPATH", "LD_", "GLIBC_", "MALLOC_", "OPENSSL_", "HOME")
"""Beginnings of the variables that Python and its standard library read only once."""


def interpreter_spec(context: ExecutorContext, env: Mapping[str, str]) -> InterpreterSpec:
    """Return how to start a warm interpreter for an agent, with these variables beside those that tasks inherit."""
    common = inherited_environment(context)
    # Use the agent's PATH, because a task's PATH may have other programs.
    python = shutil.which(context.python, path=common["PATH"]) or context.python
    variables = {**common, **_LINKED, "DTS_BOOT": context.boot, ROOM: "." * _LONGEST_MARK, **env}
    return InterpreterSpec(python, variables, user=context.user)


def needs_new_python(env: Mapping[str, str]) -> bool:
    """Return whether a task with this `env` sets a variable that a running Python has read already."""
    return any(name.startswith(_READ_AT_START) for name in env)


def request_for(command: Command, own: Iterable[str], **more: Any) -> bytes:
    """Return the request for a process that runs in the directory and environment of `command`.

    `own` are the names in the task's `env`. Their values win over those that preloaded modules set.
    """
    env = {as_bytes(name): as_bytes(value) for name, value in command.env.items()}
    about = {"argv": list(command.argv), "cwd": command.cwd, "env": env, "mark": _shown(command.mark)}
    return marshal.dumps({**about, "own": {name: env[name] for name in map(as_bytes, own)}, **more}, 2)


def private_file() -> IO[bytes]:
    """Return a file for a request and its outcome, in memory if possible."""
    if hasattr(os, "memfd_create"):
        return os.fdopen(os.memfd_create("call"), "w+b")
    return tempfile.TemporaryFile()


def _shown(mark: Mapping[str, str]) -> bytes:
    """Return variables as /proc shows them."""
    return os.fsencode("\0".join([f"{name}={value}" for name, value in mark.items()]))
