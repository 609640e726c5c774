"""The names by which agents find Python functions."""

import sys
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from types import FunctionType, MethodType, ModuleType
from typing import Any

from dts_client.errors import InvalidTask
from dts_client.outcomes import class_name
from dts_client.task_rules import is_exception_name

_AT_THE_TOP = "define it at the top level of a module that they have, too"


class Wrapper:
    """The base of `Function`: calling it is the same as calling the function inside."""

    __wrapped__: Callable[..., Any]
    _fields: Mapping[str, Any]


def call_of(
    function: str | Callable[..., Any], args: Sequence[Any], kwargs: Mapping[str, Any]
) -> tuple[str, list[Any], dict[str, Any]]:
    """Return the name of a function and all its arguments, with those of a `partial`. Raises InvalidTask."""
    if not isinstance(args, list | tuple) or not isinstance(kwargs, Mapping):
        raise InvalidTask("args must be a list, and kwargs a dict")
    inner = unwrapped(function)
    if type(inner) is partial:
        return call_of(inner.func, [*inner.args, *args], {**inner.keywords, **kwargs})
    return name_of(inner), list(args), dict(kwargs)


def called_function(function: Any) -> Any:
    """Return the function that gets the arguments of `call_of`."""
    inner = unwrapped(function)
    return called_function(inner.func) if type(inner) is partial else inner


def name_of(function: str | Callable[..., Any]) -> str:
    """Return the name by which agents find a function, like "shop.billing:charge".

    Raises InvalidTask if they can't import it, or would find something else under that name.
    """
    function = unwrapped(function)
    if isinstance(function, str):
        return function
    try:
        return _importable_name(function)
    except InvalidTask:
        from dts_client.decorators import hidden_function

        if not (hidden := hidden_function(function)):
            raise
    advice = "Write @functools.wraps(function) above the decorator's inner function"
    if not isinstance(getattr(function, "__func__", function), FunctionType):
        advice = "Call functools.update_wrapper(self, function) in the decorator's __init__"
    if isinstance(function, MethodType) and not isinstance(function.__self__, type):
        advice = "Let the decorator return a function with @functools.wraps(function), instead of a method"
    elif getattr(function, "__name__", "") == "<lambda>":
        advice = "Let the decorator return functools.wraps(function)(lambda ...)"
    raise InvalidTask(f"agents can't import {hidden}, because a decorator hides its name. {advice}")


def _importable_name(function: Callable[..., Any]) -> str:
    module, path = _place_of(function)
    if "<" in path:
        raise InvalidTask(f"agents can't import {path}: {_AT_THE_TOP}")
    if module in sys.modules:
        _check_found(function, sys.modules[module], path)
    if module in ("__main__", "__mp_main__"):
        # Its name is known if it was started with `python -m`.
        module = getattr(sys.modules[module].__spec__, "name", "__main__")
    if module == "__main__":
        raise InvalidTask(f"agents can't import {path}, because it is in the running script. {_advice_for_script()}")
    return f"{module}:{path}"


def exception_names(task: Mapping[str, Any], where: str) -> list[str]:
    """Return the `retryOn` of a task's document, with names instead of classes. Raises InvalidTask."""
    listed, where = task["retryOn"], f"{task.get('content')!s:.200}: {where}retry_on"
    if not isinstance(listed, list | tuple):
        raise InvalidTask(f"{where}: must be a list, like [OSError]")
    if odd := [name for name in listed if isinstance(name, str) and not is_exception_name(name)]:
        raise InvalidTask(f"{where}: {odd[0]!r:.50} is not a built-in exception. Pass the class, or add its module")
    for kind in (kind for kind in listed if not isinstance(kind, str)):
        if not (isinstance(kind, type) and issubclass(kind, BaseException)):
            raise InvalidTask(f"{where}: takes classes of exceptions, like [OSError], not {kind!r:.50}")
        if kind.__module__ == "__main__" or "<" in kind.__qualname__:
            raise InvalidTask(f"{where}: agents can't import {kind.__qualname__}: {_AT_THE_TOP}")
        if "retries" not in task:
            raise InvalidTask(f"{where}: has no effect without retries. Add retries=3, for example")
    return [kind if isinstance(kind, str) else class_name(kind) for kind in listed]


def options_of(function: object) -> Mapping[str, Any]:
    """Return the options that `submittable` gave a function, also through a `partial` or a decorator."""
    if isinstance(function, Wrapper):
        return function._fields
    inner = function.func if type(function) is partial else getattr(function, "__wrapped__", None)
    return {} if inner is None else options_of(inner)


def unwrapped(function: Any) -> Any:
    """Return the function inside a `Function`."""
    while isinstance(function, Wrapper):
        function = function.__wrapped__
    return function


def _advice_for_script() -> str:
    from pathlib import Path

    move = "the function to a module like tasks.py, and import it from there"
    script = Path(getattr(sys.modules["__main__"], "__file__", None) or "").resolve()
    if script.suffix != ".py" or script.stem == "__main__" or not script.stem.isidentifier():
        return f"Move {move}"
    # From another folder, the script would no longer find the modules beside it.
    where = "" if script.parent == Path.cwd() else f" in {script.parent}"
    return f'Run `python -m {script.stem}`{where}, and submit below `if __name__ == "__main__":`. Or move {move}'


def _place_of(function: Any) -> tuple[str, str]:
    """Return the module and the path in it."""
    owner, path = getattr(function, "__self__", None), getattr(function, "__qualname__", "")
    if not path:
        raise InvalidTask(f"agents can't import an object of type {type(function).__name__}: pass a function")
    name = path.rpartition(".")[2]
    if isinstance(owner, type):
        # A class method gets the class through which it was called, which may be a subclass.
        return owner.__module__, f"{owner.__qualname__}.{name}"
    if owner is None or isinstance(owner, ModuleType):
        return getattr(function, "__module__", None) or "builtins", path
    if getattr(sys.modules.get(type(owner).__module__), name, None) is function:
        # The module offers the method as a function, like random.randint.
        return type(owner).__module__, name
    raise InvalidTask(
        f"{path} is a method of an object, and objects can't be sent to agents. "
        "Submit a function that takes the object's id or data"
    )


def _check_found(function: Any, module: ModuleType, path: str) -> None:
    found: Any = module
    for part in path.split("."):
        found = unwrapped(getattr(found, part, None))
    if found is None:
        raise InvalidTask(f"agents can't import {path} from {module.__name__}: {_AT_THE_TOP}")
    if found == function:
        return
    if unwrapped(getattr(found, "__func__", None)) is function:
        raise InvalidTask(f"{path} would not get its class: put @submittable above @classmethod")
    raise InvalidTask(
        f"agents would call another function, because {module.__name__}.{path} is not this one. "
        "Submit that one, or give this one a name of its own at the top level of a module"
    )
