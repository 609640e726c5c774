"""ScriptRunner: runs Python scripts in processes that a warm interpreter forks, instead of a new Python for each."""

import logging
import threading
from collections.abc import Iterable, Mapping
from dataclasses import replace

from common.executors.context import ExecutorContext
from common.executors.spawn import Command
from common.executors.warm.interpreter import ForkedProcess, InterpreterGone
from common.executors.warm.interpreters import InterpreterManager
from common.executors.warm.requests import interpreter_spec, needs_new_python, private_file, request_for

log = logging.getLogger("dts.executors")

OPTIONS = ("-u", "-X", "utf8")
"""With these options, Python runs all scripts that name no interpreter."""
_USUAL = ("contextlib", "inspect", "json", "signal", "socket", "traceback", "typing")
"""Modules that many scripts import. Loading them takes longer than copying them."""


class ScriptRunner:
    """Forks a process for each script. The interpreter is started by the first script. Thread-safe."""

    def __init__(self, context: ExecutorContext) -> None:
        # Tasks without a HOME have an empty one.
        home = {} if "HOME" in context.environ else {"HOME": "/nonexistent"}
        self._interpreters = InterpreterManager(replace(interpreter_spec(context, home), usual=_USUAL))
        self._lock = threading.Lock()
        self._begun = self._ready = False

    def can_run(self, env: Mapping[str, str]) -> bool:
        """Return whether a script with these variables of its own can be run now.

        The first call returns False, and starts the interpreter in the background.
        """
        with self._lock:
            if not self._begun:
                self._begun = True
                threading.Thread(target=self._begin, name="warm-scripts", daemon=True).start()
                return False
        return self._ready and not needs_new_python(env)

    def start(self, command: Command, output: int, own: Iterable[str] = (), roots: Iterable[str] = ()) -> ForkedProcess:
        """Start `python OPTIONS SCRIPT ARGUMENT...`. See process.Start.

        `own` are the names in the task's `env`. `roots` are searched first for modules.
        """
        with private_file() as request:
            arguments = command.argv[1 + len(OPTIONS) :]
            request.write(request_for(command, own, argv=list(arguments), roots=list(roots)))
            request.flush()
            return self._interpreters.fork(output, request.fileno())

    def close(self) -> None:
        """End the interpreter after its last process."""
        self._interpreters.close()

    def _begin(self) -> None:
        try:
            self._ready = not self._interpreters.current().unfit
        except (OSError, InterpreterGone) as error:
            log.warning("each PYTHON task starts a Python of its own: %s", error)
