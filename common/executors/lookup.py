"""Loads the executors of an agent, by task type."""

import inspect
import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from importlib.metadata import EntryPoint
from pathlib import Path
from typing import Protocol

from common.contracts import Executor
from common.domain.errors import BadSetting
from common.executors.call import CallExecutor
from common.executors.context import ExecutorContext
from common.executors.python_script import PythonScriptExecutor
from common.executors.shell import ShellExecutor
from common.process.extensions import find_extensions, load_extension

GROUP = "dts.executors"

_BUILT_IN: Mapping[str, Callable[[ExecutorContext], Executor]] = {
    "SHELL": ShellExecutor,
    "PYTHON": PythonScriptExecutor,
    "CALL": CallExecutor,
}
_TYPE = re.compile(r"[A-Z][A-Z0-9_]{0,63}")


class TaskUsers(Protocol):
    """Decides for one boot of an agent who runs each task. stage5_ops/agents/users implements it."""

    @property
    def names(self) -> Sequence[str]:
        """The users that tasks may name."""
        ...

    @property
    def work_dir(self) -> Path | None:
        """Replaces DTS_WORK_DIR, if the users need another one."""
        ...

    def around(self, executors: Mapping[str, Executor], context: ExecutorContext) -> Mapping[str, Executor]:
        """Return the executors to use instead. From now on, `open` and `close` start and end all warm interpreters."""
        ...

    def check(self) -> str:
        """Open the boot's directory to the users. Returns why that is impossible, or ''."""
        ...

    def open(self) -> None: ...

    def close(self) -> None: ...

    def remove(self) -> None:
        """Clean up after the boot's directory was deleted."""
        ...


def load_executors(
    settings: Mapping[str, str],
    context: ExecutorContext,
    installed: Iterable[EntryPoint] | None = None,
) -> dict[str, Executor]:
    """Load all executors, by type: the built-in ones, then those of installed packages, then those in the settings.

    Later ones replace earlier ones of the same type. An installed package adds an executor with an entry
    point in the group "dts.executors", named after the task type:

        [project.entry-points."dts.executors"]
        HTTP = "my_package.http:HttpExecutor"

    The entry point, or "module:attr" in the settings, names a class or function that returns an
    executor. It is called without arguments or, if it needs one, with the agent's ExecutorContext.

    Raises BadSetting with the type and the reason if an executor can't be loaded.
    """
    found = {type_: make(context) for type_, make in _BUILT_IN.items()}
    for type_, point in find_extensions("executor", GROUP, settings, installed).items():
        found[type_] = _executor(point, context)
    return found


def custom_types(executors: Mapping[str, Executor]) -> set[str]:
    """Return the task types whose executor is not a built-in one."""
    return {type_ for type_, executor in executors.items() if type(executor) not in _BUILT_IN.values()}


def _executor(point: EntryPoint, context: ExecutorContext) -> Executor:
    if not _TYPE.fullmatch(point.name):
        raise BadSetting(f"executor {point.name!r}: a type is written in capitals, digits and _, such as HTTP_GET")
    executor = load_extension("executor", point, lambda make: create_executor(make, context))
    if not callable(getattr(executor, "run", None)):
        raise BadSetting(f"executor {point.name}: the object from {point.value!r} has no run(task, cancelled, output)")
    return executor


def create_executor(make: Callable[..., Executor], context: ExecutorContext) -> Executor:
    """Call `make`, with the context if it needs an argument."""
    try:
        inspect.signature(make).bind()
    except TypeError:
        return make(context)
    return make()
