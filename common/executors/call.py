"""Runs CALL tasks: a Python function, in a process of its own that a warm interpreter forks, or in a worker."""

import re
import threading
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path
from typing import IO, TYPE_CHECKING, Any

from common.contracts import Cancellation, Output
from common.domain.result import LARGEST_VALUE, Reason, Result, failure
from common.domain.task import Task
from common.executors.commands import CommandRunner
from common.executors.context import ExecutorContext
from common.executors.failures import machine_failure
from common.executors.outcomes import explained, largest_value, read_outcome
from common.executors.spawn import Command
from common.executors.task_files import NO_ENVIRONMENT, environment_python, hides_loaded_module, import_roots
from common.executors.warm.interpreter import ForkedProcess, InterpreterGone, program_for, with_program
from common.executors.warm.interpreters import InterpreterManager
from common.executors.warm.protocol import SAFE
from common.executors.warm.requests import interpreter_spec, needs_new_python, private_file, request_for
from common.executors.warm.scripts import OPTIONS

if TYPE_CHECKING:
    from common.executors.reuse.runner import WorkerRunner

_FUNCTION = re.compile(r"[^\W\d]\w*(\.[^\W\d]\w*)*:[^\W\d]\w*(\.[^\W\d]\w*)*")


class CallExecutor:
    """Calls the function that a task's content names, like `shop.billing:charge`, with its `args` and `kwargs`.

    Modules come from the agent's working directory, its PYTHONPATH, and the packages installed for DTS_PYTHON or, if
    that is unset, for the agent's Python. Each call imports the function's module itself, unless it is in DTS_PRELOAD.
    `open` loads those modules, and `close` ends the warm interpreter. A task with `reuse` runs in a worker (reuse/).
    Other calls start a new Python if they are in a sandbox, or have `dependencies`.

    A task's `files` replace the agent's directory and DTS_PRELOAD, which may have another version of the same modules.
    Its `dependencies` also replace the agent's PYTHONPATH and packages.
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
        self._for_files = InterpreterManager(replace(warm, directory=""))
        self._context, self._recipe = context, warm
        self._workers: WorkerRunner | None = None
        self._lock = threading.Lock()

    def open(self) -> None:
        """Load the modules that DTS_PRELOAD names, in the background."""
        if not self._context.sandbox:
            self._interpreters.open()

    def close(self) -> None:
        self._interpreters.close()
        self._for_files.close()
        if self._workers:
            self._workers.close()

    def run(self, task: Task, cancelled: Cancellation, output: Output) -> Result:
        function = task.spec.content
        if not (isinstance(function, str) and _FUNCTION.fullmatch(function)):
            return failure(
                Reason.SPAWN_ERROR,
                "the content of a CALL task names a function as module:function, like shop.billing:charge",
            )
        if task.spec.dependencies and not environment_python(task.spec):
            return NO_ENVIRONMENT
        if task.spec.reuse:
            return (self._workers or self._load_workers()).run(task, cancelled, output)
        if self._context.sandbox or task.spec.dependencies:
            return self._run_in_new_python(task, function, cancelled, output)
        return self._run_in_fork(task, function, cancelled, output)

    def _run_in_fork(self, task: Task, function: str, cancelled: Cancellation, output: Output) -> Result:
        interpreters = self._for_files if task.paths.files else self._interpreters
        try:
            # Not while the process starts, because others can't start meanwhile.
            interpreter = interpreters.current()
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
                return interpreters.fork(writing, call.fileno(), interpreter)

            def explain(result: Result) -> Result:
                outcome = _outcome_in(call, task)
                if isinstance(late := outcome.get("late"), list):
                    interpreters.learn(module for module in SAFE if module in late)
                return explained(result, outcome)

            return self._commands.run(task, [function], cancelled, output, start=start, explain=explain)

    def _run_in_new_python(self, task: Task, function: str, cancelled: Cancellation, output: Output) -> Result:
        python = environment_python(task.spec) or self._recipe.python
        directory = "" if task.paths.files else self._recipe.directory
        inherited = "" if task.spec.dependencies else self._context.environ.get("PYTHONPATH", "")
        searched = [str(Path(path).absolute()) for path in inherited.split(":") if path]
        try:
            program = program_for(self._context.user)
            call = private_file()
        except OSError as error:
            return machine_failure(error)

        def adapt(command: Command) -> Command:
            call.write(self._request(task, command))
            call.flush()
            return replace(
                command,
                argv=[python, *OPTIONS, program, "once", directory, str(call.fileno())],
                env={**command.env, "PYTHONPATH": ":".join(filter(None, [command.env.get("PYTHONPATH"), *searched]))},
                descriptors=(call.fileno(),),
                paths=with_program(command.paths, program, [directory, *searched]),
            )

        def explain(result: Result) -> Result:
            return explained(result, _outcome_in(call, task))

        with call:
            return self._commands.run(task, [function], cancelled, output, adapt=adapt, explain=explain)

    def _load_workers(self) -> WorkerRunner:
        from common.executors.reuse.runner import WorkerRunner  # Most agents never need it.

        with self._lock:
            self._workers = self._workers or WorkerRunner(self._context, self._recipe, self._commands)
            return self._workers

    def _request(self, task: Task, command: Command) -> bytes:
        spec = task.spec
        call: dict[str, Any] = {"function": spec.content, "args": spec.args, "kwargs": spec.kwargs}
        call.update(most=largest_value(spec), retry_on=spec.retry_on, encoded=spec.encoded, grace=command.grace)
        preload = [] if task.paths.files else self._preload
        new_python = needs_new_python(spec.env) or hides_loaded_module(task)
        return request_for(command, spec.env, preload=preload, new_python=new_python, roots=import_roots(task), **call)


def _outcome_in(call: IO[bytes], task: Task) -> Mapping[str, Any]:
    call.seek(0)
    report, _, returned = call.read(7 * LARGEST_VALUE + largest_value(task.spec)).partition(b"\n")
    return read_outcome(report, returned)
