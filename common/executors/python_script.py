"""Runs PYTHON tasks (F-AGT-04): the text of a script, in a separate interpreter."""

import re
import shutil
from collections.abc import Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path

from common.contracts import Cancellation, Output
from common.domain.result import Reason, Result, failure
from common.domain.task import Task
from common.executors.commands import CommandRunner, inherited_environment
from common.executors.context import ExecutorContext
from common.executors.task_files import (
    NO_ENVIRONMENT,
    environment_python,
    hides_loaded_module,
    import_roots,
    with_python_path,
)
from common.executors.warm.scripts import OPTIONS, ScriptRunner
from common.text.decoding import interpreter_of, normalize_script, python_bytes

SCRIPT = "script.py"
_HEADER = "# /// script"
_HEADER_HINT = (
    'the script has a PEP 723 header, but its dependencies are installed only with "dependencies": "inline" '
    "(`dts submit --dependencies inline`, stage 5)"
)
_ANY = re.compile(r"(\S*/env )?(python3?|pyw?( -3)?)")
"""First lines that don't name a specific Python interpreter. `py` is the launcher on Windows."""
_OF_WINDOWS = re.compile(r"\"?[A-Za-z]:[\\/].*")
_OF_THE_SYSTEM = re.compile(r"/(usr/(local/)?)?bin/python3?")


class PythonScriptExecutor:
    """Runs a task's content as a script, with its arguments in sys.argv.

    The interpreter is the one in the first line (`#!/opt/venv/bin/python`), then DTS_PYTHON, then
    the agent's. The script is a file in the attempt's directory, so that tracebacks show its lines. Its output is
    unbuffered, so that it can be followed while it runs, and UTF-8. The agent's own Python environment
    (PYTHONPATH, VIRTUAL_ENV) is not inherited. If the script leaves the interpreter open, a warm one runs it.
    """

    def __init__(self, context: ExecutorContext) -> None:
        self._commands = CommandRunner(context)
        # Use the agent's PATH, because a task's PATH may have other programs.
        self._python = shutil.which(context.python, path=inherited_environment(context)["PATH"]) or context.python
        self._warm = ScriptRunner(context) if context.warm_scripts else None

    def close(self) -> None:
        """End the warm interpreter."""
        if self._warm:
            self._warm.close()

    def run(self, task: Task, cancelled: Cancellation, output: Output) -> Result:
        spec = task.spec
        if not isinstance(spec.content, str):
            return failure(Reason.SPAWN_ERROR, "the content of a PYTHON task is the text of a script, not a list")
        text = normalize_script(spec.content)
        script = text.encode(spec.script_encoding) if spec.script_encoding else python_bytes(text)
        interpreter, start = interpreter_of(text), None
        if spec.dependencies:
            if not (python := environment_python(spec)):
                return NO_ENVIRONMENT
            interpreter = [python, *OPTIONS]
        elif interpreter and not _left_open(interpreter, task):
            # If the interpreter is not Python, it ignores these variables.
            task = replace(task, spec=spec.model_copy(update={"env": {"PYTHONUTF8": "1", **spec.env}}))
        else:
            interpreter = [self._python, *OPTIONS]
            if (
                self._warm
                and not spec.script_encoding
                and self._warm.can_run(spec.env)
                and not hides_loaded_module(task)
            ):
                start = partial(self._warm.start, own=spec.env, roots=import_roots(task))
        task = with_python_path(task)
        run = partial(self._commands.run_script, task, interpreter, script, cancelled, name=SCRIPT, start=start)
        if spec.dependencies or _HEADER not in text:
            return run(output)
        result = run(watched := _ImportWatch(output))
        if watched.failed and result.reason is Reason.EXIT_CODE:
            return replace(result, error=f"{result.error}; {_HEADER_HINT}")
        return result


class _ImportWatch:
    """Passes output on, and notes whether an import has failed near its end."""

    def __init__(self, output: Output) -> None:
        self._output, self._end = output, b""

    def write(self, data: bytes) -> None:
        self._end = (self._end + data)[-4096:]
        self._output.write(data)

    @property
    def failed(self) -> bool:
        return any(text in self._end for text in (b"ModuleNotFoundError", b"ImportError", b"No module named"))


def _left_open(interpreter: Sequence[str], task: Task) -> bool:
    """Whether to use the agent's Python: for `env` without a PATH in the task, Windows paths, or a missing program."""
    line = " ".join(interpreter)
    if _ANY.fullmatch(line):
        return "PATH" not in task.spec.env
    if _OF_WINDOWS.match(line):
        return True
    return bool(_OF_THE_SYSTEM.fullmatch(line)) and not Path(line).exists()
