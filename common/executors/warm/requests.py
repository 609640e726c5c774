"""What a warm interpreter gets: its environment at the start, and a request for each process that it forks."""

import marshal
import os
import shutil
import tempfile
from collections.abc import Mapping
from typing import IO, Any

from common.domain.output import as_bytes
from common.executors.commands import inherited
from common.executors.context import ExecutorContext
from common.executors.process import Command
from common.executors.warm.interpreter import Recipe
from common.executors.warm.program import ROOM

_LONGEST_MARK = 512
_LINKED = {"LD_BIND_NOW": "1"}
"""Links all C functions when the interpreter starts. Otherwise each forked process links those that it calls."""


def recipe(context: ExecutorContext, env: Mapping[str, str]) -> Recipe:
    """Return how to start a warm interpreter for an agent, with these variables beside those that tasks inherit."""
    common = inherited(context)
    # Use the agent's PATH, because a task's PATH may have other programs.
    python = shutil.which(context.python, path=common["PATH"]) or context.python
    return Recipe(python, {**common, **_LINKED, "DTS_BOOT": context.boot, ROOM: "." * _LONGEST_MARK, **env})


def request_for(command: Command, **more: Any) -> bytes:
    """Return the request for a process that runs in the directory and environment of `command`."""
    env = {as_bytes(name): as_bytes(value) for name, value in command.env.items()}
    about = {"argv": list(command.argv), "cwd": command.cwd, "env": env, "mark": _shown(command.mark)}
    return marshal.dumps({**about, **more}, 2)


def private_file() -> IO[bytes]:
    """Return a file for a request and its outcome, in memory if possible."""
    if hasattr(os, "memfd_create"):
        return os.fdopen(os.memfd_create("call"), "w+b")
    return tempfile.TemporaryFile()


def _shown(mark: Mapping[str, str]) -> bytes:
    """Return variables as /proc shows them."""
    return os.fsencode("\0".join([f"{name}={value}" for name, value in mark.items()]))
