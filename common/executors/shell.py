"""Runs SHELL tasks (F-AGT-04): a command line, a script, or a list of arguments without a shell."""

import re
import shutil
from dataclasses import replace
from pathlib import Path

from common.contracts import Cancellation, Output
from common.domain.result import Reason, Result, failure, signal_name
from common.domain.task import Task, TaskSpec
from common.executors.commands import DEFAULT_PATH, CommandRunner, inherited_environment
from common.executors.context import ExecutorContext
from common.executors.observed import with_dropped_arguments
from common.text.decoding import interpreter_of, normalize_script
from common.text.syntax.shell import STRICT_HEADER, STRICT_OPTIONS

_NO_BASH = (
    "bash is not installed on this agent, and a command without a first line `#!` runs in bash. "
    "Install bash there, or begin the command with the line `#!/bin/sh -e`"
)
_EXIT_CODE_HINTS = {
    126: "the shell found a command that it could not execute: is it a program with the x permission, on a file system "
    "that is not mounted noexec?",
    127: "the shell did not find a command; the output names it",
    141: "a command in a pipe was ended by SIGPIPE, because the next one, like `head` or `grep -q`, had stopped "
    "reading. If that is intended, write `{ COMMAND || test $? = 141; } | head`",
}
_MISSING_SCRIPT_CODES = frozenset({2, 127})
"""The exit codes of shells and Python for a missing script."""
_SIGNAL_CODES = range(129, 128 + 65)
_MAX_COMMAND_LENGTH = 32_000
"""The longest command line in characters of up to four bytes. Linux allows 131,071 bytes."""
_FILE = re.compile(r"\s*(?:\S*(?:sh|python3?)\s+)?((?:\./|\.\./|~/|/)?[\w.][^\s;|&<>]*)(?=\s|$)")
"""Matches the script or program at the beginning of a command."""
_STARTS_ITSELF = re.compile(r"\b(?:exec|flock) .{0,200}\$\{?(?:0|BASH_SOURCE)")
_SCRIPT_SUFFIXES = (".sh", ".bash", ".py", ".pl", ".rb")


class ShellExecutor:
    """Runs a task's content: text by the interpreter in its first line or else by bash, and a list without a shell.

    Arguments are available as `$1`, `$2` …, or are appended to a list.
    """

    def __init__(self, context: ExecutorContext) -> None:
        self._commands = CommandRunner(context)
        # The system's directories come first, because sandboxes and other users may not see the rest of the PATH.
        self._search_path = f"{DEFAULT_PATH}:{inherited_environment(context)['PATH']}"
        self._bash: str | None = None

    def run(self, task: Task, cancelled: Cancellation, output: Output) -> Result:
        """Run the task's argument list, script or command line, and block until it has ended."""
        spec = task.spec
        if not isinstance(spec.content, str):
            return self._commands.run(task, [*spec.content, *spec.args], cancelled, output)
        text = normalize_script(spec.content)
        own_interpreter = interpreter_of(text)
        interpreter = own_interpreter or self._strict_bash()
        if not interpreter:
            return failure(Reason.SPAWN_ERROR, _NO_BASH)
        is_script = own_interpreter or spec.script_encoding or "\n" in text.strip()
        if is_script or len(text) > _MAX_COMMAND_LENGTH:
            if not own_interpreter and _STARTS_ITSELF.search(text):
                # Its second start would be in `sh`. Other scripts get no header, which shifts the line numbers.
                text = STRICT_HEADER + text
            script = text.encode(spec.script_encoding or "utf-8")
            result = self._commands.run_script(task, interpreter, script, cancelled, output)
        else:
            # The argument after the command becomes `$0`, so "bash" lets the task's arguments begin at `$1`.
            result = self._commands.run(task, [*interpreter, "-c", text, "bash", *spec.args], cancelled, output)
        result = with_dropped_arguments(result, spec)
        return _with_exit_code_hints(result, task)

    def _strict_bash(self) -> list[str]:
        """Return bash with its options, or an empty list if it is not installed. Installing it needs no restart."""
        if not self._bash:
            self._bash = shutil.which("bash", path=self._search_path)
        return [self._bash, *STRICT_OPTIONS] if self._bash else []


def _with_exit_code_hints(result: Result, task: Task) -> Result:
    """Return the result with likely causes added to its error, for exit codes like 127 (command not found)."""
    if result.reason is not Reason.EXIT_CODE or result.exit_code is None:
        return result
    hints = _exit_code_hints(result.exit_code, task)
    if not hints:
        return result
    explanation = "; ".join(hints)
    return replace(result, error=f"{result.error}: {explanation}")


def _exit_code_hints(code: int, task: Task) -> list[str]:
    """Return likely causes of an exit code."""
    spec = task.spec
    hints = []
    if code in _EXIT_CODE_HINTS:
        hints.append(_EXIT_CODE_HINTS[code])
    elif code in _SIGNAL_CODES:
        hints.append(f"often: a command in the shell was ended by {signal_name(code - 128)}")
    if code == 127 and "\xa0" in spec.content:
        hints.append("the script has no-break spaces, as text from web pages does; replace them with ordinary ones")
    missing_file = ""
    if code in _MISSING_SCRIPT_CODES:
        missing_file = _missing_file(spec, task.paths.files)
    if missing_file and task.is_of_job and not spec.files:
        hints.append(_how_to_fix_job(missing_file, spec))
    elif missing_file:
        hints.append(_how_to_send(missing_file, spec))
    elif code in (126, 127) and "PATH" in spec.env:
        hints.append(f"the task has a PATH of its own, {spec.env['PATH']}")
    return hints


def _how_to_fix_job(file: str, spec: TaskSpec) -> str:
    """Return advice for a job without `files`. The console recognizes it (stage5_ops/base/stored_errors.py)."""
    if file.startswith(("/", "~")):
        return f"if {file} is not on this machine, put it there, or correct the job's command"
    if spec.cwd:
        advice = "Correct `cwd` in the job's task"
    else:
        advice = f"Set `cwd` in the job's task to its directory, or add `files: [{file}]` to the job's YAML file"
    return f"{file} is not in the working directory. {advice}. Then save or apply the job, and start a new run"


def _how_to_send(file: str, spec: TaskSpec) -> str:
    """Return advice on how the missing `file` can reach the agent."""
    if not spec.files:
        return f"if {file} is on your own machine, send it with `dts submit --file {file}`"
    if spec.cwd:
        return "with `cwd`, the task's files are in $TASK_FILES"
    return f"add {file} to the task's `files`"


def _missing_file(spec: TaskSpec, files_dir: str) -> str:
    """Return the script or program of a command if it is missing on this machine, or ''.

    `files_dir` is the directory with the attempt's copy of the task's files, or ''.
    """
    match = _FILE.match(str(spec.content))
    if not match:
        return ""
    file = match[1]
    looks_like_script = file.startswith(("./", "../")) or file.endswith(_SCRIPT_SUFFIXES)
    if not looks_like_script:
        return ""
    # Without `cwd` and `files` the command starts in an empty directory, so relative paths are always missing.
    directory = spec.cwd or files_dir or "/nowhere"
    if Path(directory, file).exists():
        return ""
    return file
