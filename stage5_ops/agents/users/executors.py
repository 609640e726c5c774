"""UserExecutors: the executors of one user, with that user's environment, Python and warm interpreters."""

import logging
import shutil
import threading
from collections.abc import Iterable, Mapping
from dataclasses import replace
from pathlib import Path

import dts_client
from common.contracts import Cancellation, Executor, Output
from common.domain.result import CHARGED, Reason, Result, failure
from common.domain.task import Task
from common.executors.call import CallExecutor
from common.executors.commands import DEFAULT_PATH
from common.executors.context import ExecutorContext
from common.executors.failures import machine_failure
from common.executors.python_script import PythonScriptExecutor
from common.executors.shell import ShellExecutor
from common.text.decoding import interpreter_of, normalize_script
from dts_client.outcomes import CANT_GET
from stage5_ops.agents.users.account import Account
from stage5_ops.agents.users.policy import AS_ROOT

log = logging.getLogger("dts.users")

_PYTHON_TYPES = (PythonScriptExecutor, CallExecutor)
_OF_THE_AGENT = ("HOME", "PATH")
_CLIENT = Path(dts_client.__file__).parent
_CAN_RUN_CLIENT = "import sys; sys.exit(sys.version_info < (3, 11))"


def switches_user(executor: Executor) -> bool:
    """Return whether its class says that it runs all code of tasks through the context that it was made with.

    A subclass must say so again, because its own methods run in the agent.
    """
    kind = type(executor)
    return kind in (ShellExecutor, *_PYTHON_TYPES) or vars(kind).get("switches_user") is True


class UserExecutors:
    """Makes each executor again for this user, when a task first needs it. Thread-safe.

    `loaded` are the agent's own executors. `python_is_set` says whether the operator chose the Python of `context`.
    """

    def __init__(
        self, account: Account, loaded: Mapping[str, Executor], context: ExecutorContext, *, python_is_set: bool
    ) -> None:
        self._account, self._loaded, self._python_is_set = account, loaded, python_is_set
        self.context = replace(
            context,
            environ=_environment(account, context.environ),
            passthrough=(*context.passthrough, "USER", "LOGNAME"),
            user=account if account.uid else None,
        )
        self._python = shutil.which(context.python, path=context.environ.get("PATH", DEFAULT_PATH)) or context.python
        self._made: dict[str, Executor] = {}
        self._lock = threading.Lock()

    def with_context(self, context: ExecutorContext) -> UserExecutors:
        """Return new executors for the same user."""
        return UserExecutors(self._account, self._loaded, context, python_is_set=self._python_is_set)

    def open(self) -> None:
        """Load the modules of DTS_PRELOAD as this user, in the background."""
        if self.context.preload:
            for type_ in [type_ for type_, executor in self._loaded.items() if type(executor) is CallExecutor]:
                self._executor(type_)

    def close(self) -> None:
        """End the warm interpreters."""
        with self._lock:
            close_all(self._made.values())

    def run(self, task: Task, cancelled: Cancellation, output: Output) -> Result:
        executor = self._made.get(task.spec.type) or self._executor(task.spec.type)
        result = executor.run(task, cancelled, output)
        if not self._account.uid or getattr(result, "reason", None) not in CHARGED or isinstance(executor, _Refusal):
            return result
        # Otherwise nobody understands a "Permission denied" in the output.
        name = self._account.name
        if result.reason is not Reason.SPAWN_ERROR:
            return with_note(result, f"ran as the user {name}")
        if isinstance(executor, CallExecutor) and not task.spec.files and not self._account.can_enter(str(Path.cwd())):
            closed = f"can't enter the agent's working directory {Path.cwd()}; start the agent in another one"
            return with_note(result, f"the user {name} {closed}")
        return with_note(result, f"the task's user is {name}")

    def _executor(self, type_: str) -> Executor:
        with self._lock:
            if type_ not in self._made:
                self._made[type_] = self._make(type_)
                if isinstance(made := self._made[type_], CallExecutor):
                    made.open()
            return self._made[type_]

    def _make(self, type_: str) -> Executor:
        loaded, account = self._loaded[type_], self._account
        if not switches_user(loaded):
            return _Refusal(cant_switch(type_, account.name)) if account.uid else loaded
        kind: type = type(loaded)
        context = replace(self.context, python=self._python)
        if kind in _PYTHON_TYPES and account.uid and not account.can_run(self._python, "-c", ""):
            return self._without_python(kind)
        made: Executor = kind(context)
        return made

    def _without_python(self, kind: type) -> Executor:
        """Return the executor for a user who can't start the agent's Python, which is often below /root."""
        account = self._account
        problem = f"the user {account.name} can't start {self._python}"
        error = f"{problem}. Set DTS_PYTHON on the agent to a Python that this user can read and run"
        system = shutil.which("python3", path=DEFAULT_PATH)
        if kind is CallExecutor:
            error += ", and that has dts_client and the function's packages"
            if self._python_is_set or not (system and account.can_run(system, "-c", _CAN_RUN_CLIENT)):
                return _NoPython(CallExecutor(replace(self.context, python=self._python)), _Refusal(error))
            log.warning("%s, so its functions with `files` run with %s", problem, system)
            return _SystemCalls(account, replace(self.context, python=system), error)
        if self._python_is_set or not (system and account.can_run(system, "-c", "")):
            scripts = PythonScriptExecutor(replace(self.context, python=self._python, warm_scripts=False))
            return _NoPython(scripts, _Refusal(error))
        log.warning("%s, so its PYTHON scripts run with %s. Set DTS_PYTHON to choose another one", problem, system)
        return PythonScriptExecutor(replace(self.context, python=system))


def close_all(executors: Iterable[Executor]) -> None:
    """End the warm interpreters and workers of those executors that have any."""
    for executor in executors:
        if isinstance(executor, (UserExecutors, *_PYTHON_TYPES, _NoPython, _SystemCalls)):
            executor.close()


def cant_switch(type_: str, user: str) -> str:
    """Return why tasks of this type don't run as this user."""
    return (
        f"the executor of the type {type_} can't run tasks as the user {user}, and would run them as root. "
        f'Give the task "user": "root" and list root in DTS_USERS, or set {AS_ROOT}, or use an agent that is not root'
    )


class _Refusal:
    """Fails each task with the same error."""

    def __init__(self, error: str) -> None:
        self._error = error

    def run(self, task: Task, cancelled: Cancellation, output: Output) -> Result:
        return failure(Reason.SPAWN_ERROR, self._error)


class _NoPython:
    """Runs only the tasks that name their own interpreter, or have an environment of their own."""

    def __init__(self, executor: PythonScriptExecutor | CallExecutor, refusal: _Refusal) -> None:
        self._executor, self._refusal, self.close = executor, refusal, executor.close

    def run(self, task: Task, cancelled: Cancellation, output: Output) -> Result:
        line = interpreter_of(normalize_script(str(task.spec.content)))
        names_one = line and not line[0].endswith("/env") and line[0].startswith("/")
        return (self._executor if names_one or task.spec.dependencies else self._refusal).run(task, cancelled, output)


class _SystemCalls:
    """Runs functions that bring their `files` with the system's Python and a copy of dts_client.

    A function without files or dependencies fails with `error`, because it may be installed in the agent's Python.
    """

    def __init__(self, account: Account, context: ExecutorContext, error: str) -> None:
        path = ":".join(filter(None, [context.environ.get("PYTHONPATH"), str(account.packages)]))
        self._executor = CallExecutor(replace(context, environ={**context.environ, "PYTHONPATH": path}))
        self._account = account
        self._python = context.python
        self._error = error
        self.close = self._executor.close

    def run(self, task: Task, cancelled: Cancellation, output: Output) -> Result:
        if task.spec.dependencies:
            return self._executor.run(task, cancelled, output)
        if not task.paths.files:
            return failure(Reason.SPAWN_ERROR, self._error)
        try:
            self._account.add_package(_CLIENT)
        except OSError as error:
            return machine_failure(error)
        result = self._executor.run(task, cancelled, output)
        if result.reason is Reason.SPAWN_ERROR:
            return with_note(result, f"it ran with {self._python}, because {self._error}")
        return result


def with_note(result: Result, note: str) -> Result:
    """Add a note to the end of a result's error, unless it is about the type of an argument."""
    if result.reason is Reason.SPAWN_ERROR and result.error.partition(" ")[2].startswith(CANT_GET):
        return result
    separated = f" {note[0].upper()}{note[1:]}" if result.error.endswith("?") else f"; {note}"
    return replace(result, error=result.error + separated)


def _environment(account: Account, agent: Mapping[str, str]) -> dict[str, str]:
    """Return the agent's environment as this user inherits it."""
    environ = {name: value for name, value in agent.items() if name not in _OF_THE_AGENT}
    # A closed directory in PATH would turn each "not found" into "Permission denied".
    path = [
        folder for folder in agent.get("PATH", "").split(":") if folder.startswith("/") and account.modes_allow(folder)
    ]
    own = {"HOME": account.home, "USER": account.name, "LOGNAME": account.name}
    return {**environ, **own, "PATH": ":".join(path) or DEFAULT_PATH}
