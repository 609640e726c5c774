"""Runs CALL tasks: a Python function, in a process of its own that a warm interpreter forks."""

import re
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path
from typing import IO, Any

from pydantic_core import from_json

from common.contracts import Cancellation, Output
from common.domain.result import LARGEST_VALUE, Reason, Result, exit_result, failure
from common.domain.status import Status
from common.domain.task import Task
from common.executors.commands import CommandRunner
from common.executors.context import ExecutorContext
from common.executors.failures import machine_failure
from common.executors.process import Command
from common.executors.warm.interpreter import ForkedProcess, InterpreterGone
from common.executors.warm.interpreters import InterpreterManager
from common.executors.warm.loading import SAFE
from common.executors.warm.requests import interpreter_spec, needs_new_python, private_file, request_for
from common.executors.warm.running import NOT_REPORTED

_FUNCTION = re.compile(r"[^\W\d]\w*(\.[^\W\d]\w*)*:[^\W\d]\w*(\.[^\W\d]\w*)*")
_NOT_RETRIED = "The task is not retried, because that would repeat the function's work"


class CallExecutor:
    """Calls the function that a task's content names, like `shop.billing:charge`, with its `args` and `kwargs`.

    Modules come from the agent's working directory, its PYTHONPATH, and the packages installed for DTS_PYTHON or, if
    that is unset, for the agent's Python. Each call imports the function's module itself, unless it is in DTS_PRELOAD.
    `open` loads those modules, and `close` ends the warm interpreter.
    """

    def __init__(self, context: ExecutorContext) -> None:
        self._commands = CommandRunner(context)
        path = context.environ.get("PYTHONPATH")
        self._preload = list(context.preload)
        directory = str(Path.cwd())
        if context.user and not context.user.can_enter(directory):
            directory = ""
        warm = replace(interpreter_spec(context, {"PYTHONPATH": path} if path else {}), directory=directory)
        self._interpreters = InterpreterManager(warm, context.preload)

    def open(self) -> None:
        """Load the modules that DTS_PRELOAD names, in the background."""
        self._interpreters.open()

    def close(self) -> None:
        self._interpreters.close()

    def run(self, task: Task, cancelled: Cancellation, output: Output) -> Result:
        function = task.spec.content
        if not (isinstance(function, str) and _FUNCTION.fullmatch(function)):
            return failure(
                Reason.SPAWN_ERROR,
                "the content of a CALL task names a function as module:function, like shop.billing:charge",
            )
        try:
            # Not while the process starts, because others can't start meanwhile.
            interpreter = self._interpreters.current()
        except OSError as error:
            return failure(Reason.SPAWN_ERROR, f"can't start Python to run a function: {error}")
        except InterpreterGone as error:
            return failure(Reason.AGENT_ERROR, f"the agent can't run functions now: {error}")
        try:
            call = private_file()
        except OSError as error:
            return machine_failure(error)
        with call:

            def start(command: Command, writing: int) -> ForkedProcess:
                call.write(self._request(task, command))
                call.flush()
                return self._interpreters.fork(writing, call.fileno(), interpreter)

            result = self._commands.run(task, [function], cancelled, output, start=start)
            outcome = _outcome_in(call)
        if isinstance(late := outcome.get("late"), list):
            self._interpreters.learn(module for module in SAFE if module in late)
        return _explained(result, outcome)

    def _request(self, task: Task, command: Command) -> bytes:
        spec = task.spec
        call = {"function": spec.content, "args": spec.args, "kwargs": spec.kwargs, "most": LARGEST_VALUE}
        return request_for(command, spec.env, preload=self._preload, new_python=needs_new_python(spec.env), **call)


def _outcome_in(call: IO[bytes]) -> Mapping[str, Any]:
    """Read what the process reported about the call; empty if it did not get so far."""
    # The function itself may have written to the file. So nothing in it is certain.
    call.seek(0)
    report, _, returned = call.read(8 * LARGEST_VALUE).partition(b"\n")
    try:
        outcome = from_json(report)
    except ValueError:
        return {}
    if not isinstance(outcome, dict):
        return {}
    try:
        if returned:
            from_json(returned)
    except ValueError as error:
        return {"code": 1, "done": True, "error": f"the function returned a value that can't be stored: {error}"}
    return {**outcome, "returned": returned.decode()}


def _explained(result: Result, outcome: Mapping[str, Any]) -> Result:
    """Add the returned value, or the reason of the failure. A function that has returned is not retried."""
    if result.reason is Reason.EXECUTOR_ERROR and type(outcome.get("code")) is int:
        # The interpreter died before it could collect the exit code. The call itself knew it.
        known = exit_result(outcome["code"])
        result = replace(known, proof=result.proof, background_ended=result.background_ended)
    if result.status is Status.SUCCESS and not outcome.get("done"):
        return replace(result, returned_json=str(outcome.get("returned", "")))
    if error := _failure_after_return(result, outcome):
        reason = result.reason or Reason.EXIT_CODE
        return replace(result, status=Status.FAILED, reason=reason, error=f"{error}. {_NOT_RETRIED}", retryable=False)
    if result.reason is not Reason.EXIT_CODE or "error" not in outcome:
        return result
    if outcome.get("reason") == Reason.SPAWN_ERROR:
        return replace(result, reason=Reason.SPAWN_ERROR, exit_code=None, error=str(outcome["error"]))
    return replace(result, error=str(outcome["error"]))


def _failure_after_return(result: Result, outcome: Mapping[str, Any]) -> str:
    """Return what went wrong after the function had returned, or ''."""
    if result.reason and not result.charged:
        return ""
    if outcome.get("done"):
        return str(outcome.get("error"))
    if outcome.get("returned"):
        return f"{result.error}, after the function had returned. Check the threads and atexit handlers that it leaves"
    if not outcome and result.exit_code == NOT_REPORTED:
        return "the function closed the file descriptor for its value. Close only the files that it has opened"
    return ""
