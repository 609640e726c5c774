"""HttpExecutor: starts the program that calls a task's URL, with the task's user, sandbox and limits."""

import json
import os
import shutil
import subprocess
import sys
import tempfile
import threading
from collections.abc import Callable
from contextlib import ExitStack, suppress
from dataclasses import asdict, dataclass, replace
from pathlib import Path

from pydantic import TypeAdapter

from common.contracts import Cancellation, Executor, Output
from common.domain.result import Reason, Result, failure
from common.domain.retry_time import RetryTime
from common.domain.status import Status
from common.domain.task import Task, TaskSpec
from common.executors.commands import DEFAULT_PATH, CommandRunner, inherited_environment
from common.executors.context import ExecutorContext
from common.executors.directory import FREE_PREFIX, remove_directory
from common.executors.failures import machine_failure
from common.executors.written_file import read_written
from common.features.stage5.http_call import method_of
from stage5_ops.agents.http.packing import pack_program
from stage5_ops.agents.http.program.messages import CALL_FILE, MAY_GO_ON, REPORT_FILE, Call, Report
from stage5_ops.agents.users.account import ANSWER_WITHIN

LONGEST_WAIT = 86_400.0
"""A longer Retry-After counts as so many seconds."""
_LARGEST_REPORT = 262_144
_PROGRAM_FILE = "call.pyz"
_OPTIONS = ("-I", "-S", "-X", "utf8")
"""Neither the task's files nor its PYTHONPATH may replace a module of the program."""
_CAN_CALL = "import ssl, sys, zlib; sys.exit(sys.version_info < (3, 11))"
_NO_PYTHON = "http: needs Python 3.11 or newer. Set DTS_PYTHON on the agent to one that the task's user can run"


@dataclass(frozen=True, slots=True)
class _Launcher:
    """What all calls in one context share."""

    commands: CommandRunner
    python: str
    program: bytes
    reports: TypeAdapter[Report]


class HttpExecutor:
    """Wraps the executor of SHELL, which gets all tasks without `http`. Thread-safe."""

    def __init__(self, executor: Executor, context_of: Callable[[Task], ExecutorContext | None]) -> None:
        self._executor = executor
        self._context_of = context_of
        self._launchers: dict[tuple[str, bool, bool], _Launcher] = {}
        self._lock = threading.Lock()

    def run(self, task: Task, cancelled: Cancellation, output: Output) -> Result:
        if not task.spec.http:
            return self._executor.run(task, cancelled, output)
        with ExitStack() as cleanup:
            try:
                if not (context := self._context_of(task)):
                    # It explains why the task's user or sandbox is refused.
                    return self._executor.run(task, cancelled, output)
                if not (launcher := self._launcher_for(task, context)):
                    return failure(Reason.SPAWN_ERROR, _NO_PYTHON)
                context.work_dir.mkdir(0o700, parents=True, exist_ok=True)
                directory = Path(tempfile.mkdtemp(prefix=f"{FREE_PREFIX}http.", dir=context.work_dir.absolute()))
                cleanup.callback(remove_directory, directory)
                (directory / _PROGRAM_FILE).write_bytes(launcher.program)
                (directory / CALL_FILE).write_text(json.dumps(asdict(_call_of(task.spec))))
            except OSError as error:
                return machine_failure(error)
            task = replace(task, paths=task.paths.writing(str(directory)))
            argv = [launcher.python, *_OPTIONS, str(directory / _PROGRAM_FILE), str(directory)]
            result = launcher.commands.chown_to_task_user(directory) or launcher.commands.run(
                task, argv, cancelled, output
            )
            uid = context.user.uid if context.user else os.geteuid()
            try:
                report = launcher.reports.validate_json(read_written(directory / REPORT_FILE, uid, _LARGEST_REPORT))
            except OSError, ValueError:
                return _interrupted(result)
            return _explained(result, report, task.spec)

    def _launcher_for(self, task: Task, context: ExecutorContext) -> _Launcher | None:
        key = (task.spec.user, task.spec.sandbox, task.trust.guest)
        with self._lock:
            if key not in self._launchers and (python := _find_python(context)):
                self._launchers[key] = _Launcher(CommandRunner(context), python, pack_program(), TypeAdapter(Report))
            return self._launchers.get(key)


def _find_python(context: ExecutorContext) -> str:
    """Return a Python that can run the program in this context, or ''. Raises OSError."""
    environment = inherited_environment(context)
    candidates = [shutil.which(context.python, path=environment["PATH"]), shutil.which("python3", path=DEFAULT_PATH)]
    if not context.sandbox:
        candidates.insert(0, sys.executable)
    popen = context.user.popen if context.user else subprocess.Popen
    for python in filter(None, candidates):
        argv = [python, *_OPTIONS, "-c", _CAN_CALL]
        with (
            suppress(PermissionError, FileNotFoundError, subprocess.TimeoutExpired),
            popen(argv, cwd="/", env=environment, stderr=subprocess.DEVNULL) as process,
        ):
            try:
                if process.wait(ANSWER_WITHIN) == 0:
                    return python
            finally:
                process.kill()
    return ""


def _call_of(spec: TaskSpec) -> Call:
    http = dict(spec.http or {})
    http["method"] = method_of(http)
    return Call(http, spec.kwargs, list(spec.secrets), spec.returns or "", spec.output_encoding or "")


def _interrupted(result: Result) -> Result:
    """Explain the result of a program that has left no report."""
    if result.status is Status.SUCCESS:
        return replace(result, status=Status.FAILED, reason=Reason.EXECUTOR_ERROR, error="the call has left no result")
    if result.reason in (Reason.SPAWN_ERROR, Reason.AGENT_ERROR):
        return result
    return replace(result, error=f"{result.error}. {MAY_GO_ON}")


def _explained(result: Result, report: Report, spec: TaskSpec) -> Result:
    if result.reason is not Reason.EXIT_CODE or not report.error:
        return result
    error = report.error
    if report.retry_after:
        # The application can delay the retry, but not hurry it.
        wait = max(spec.retry_delay, min(LONGEST_WAIT, report.retry_after))
        result = replace(result, retry_after=RetryTime(wait))
        error += f"; Retry-After: {report.retry_after:.0f} s"
    return replace(result, error=error, retryable=report.retryable)
