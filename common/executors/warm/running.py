"""Runs a function or a script in the process that was made for it."""

# ruff: noqa: BLE001, S102, TID252

from __future__ import annotations

import builtins
import importlib
import os
import sys
import types
from importlib.machinery import SourceFileLoader

from .call_logging import info_logging
from .ending import code_of, end_call, end_script, print_error
from .loading import safe_modules_in_use
from .protocol import NOT_REPORTED
from .stopping import stop_handler
from .values import Refused, arguments, brief, raised, returned, to_json

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any, NoReturn

_MOST_WARNINGS = 5


def run_call(request: dict[str, Any], call: int, failed: dict[str, BaseException]) -> NoReturn:
    """Call a function, and write the outcome to the file `call`. `failed` has the errors of earlier imports."""
    loaded, position = len(sys.modules), _position(call)
    code, outcome = outcome_of(request, lambda name: find_function(name, failed))
    if len(sys.modules) > loaded:
        outcome["late"] = safe_modules_in_use()
    value = outcome.pop("returned", "")
    if _position(call) == position:
        about = to_json({**outcome, "code": code}) if outcome else f'{{"code":{code}}}'
        os.ftruncate(call, os.pwrite(call, f"{about}\n{value}".encode(errors="replace"), 0))
    elif outcome.get("done") or value not in ("", "null"):
        # The function has closed the descriptor. Its number may now be that of another file.
        code = NOT_REPORTED
    end_call(code)


def run_script(path: str) -> NoReturn:
    """Run a script in a new module `__main__`, as `python -u -X utf8 ARGV...` does."""
    info_logging.stop_watching_imports()
    vars(sys).pop("_dts_retry_after", None)
    sys.orig_argv = [sys.executable, "-u", "-X", "utf8", *sys.argv]
    sys.path.insert(0, path.rpartition("/")[0])
    code, interrupted = _script(path)
    end_script(code, interrupted=interrupted)


def _script(path: str) -> tuple[int, bool]:
    """Return the exit code, and whether KeyboardInterrupt ended the script."""
    main = types.ModuleType("__main__")
    variables: dict[str, Any] = {"__file__": path, "__builtins__": builtins}
    if sys.version_info < (3, 14):
        variables["__annotations__"] = {}
    if sys.version_info < (3, 15):
        variables["__cached__"] = None
    main.__dict__.update(variables, __loader__=SourceFileLoader("__main__", path))
    sys.modules["__main__"] = main
    try:
        with open(path, "rb") as file:  # noqa: PTH123
            script = compile(file.read(), path, "exec", dont_inherit=True)
        exec(script, main.__dict__)
    except SystemExit as error:
        return code_of(error), False
    except BaseException as error:
        print_error(error)
        return 1, isinstance(error, KeyboardInterrupt)
    return 0, False


def _position(file: int) -> int | None:
    """Return the offset, by which the file is recognised. os.fstat would write to more pages of memory."""
    try:
        return os.lseek(file, 0, os.SEEK_CUR)
    except OSError:
        return None


def _in_new_loop(coroutine: Any) -> Any:
    import asyncio

    return asyncio.run(coroutine)


def outcome_of(
    request: dict[str, Any], find: Callable[[str], Any], run_async: Callable[[Any], Any] = _in_new_loop
) -> tuple[int, dict[str, Any]]:
    """Call the function that `find` returns for its name. Returns the exit code, and what to report to the agent."""
    name = info_logging.function = request["function"]
    stop_handler.grace = request.get("grace", 0.0)
    options: dict[str, Any] = {}
    warnings: list[str] = []
    try:
        function = find(name)
        options = _decorator_options(function)
        with stop_handler:
            value = _called(function, request, warnings)
            if isinstance(value, types.CoroutineType):
                value = run_async(stop_handler.cancel_on_stop(value))
    except Refused as error:
        return 1, {"reason": "SPAWN_ERROR", "error": str(error)}
    except SystemExit as error:
        return code_of(error), {}
    except BaseException as error:
        print_error(error)
        return 1, raised(name, error, request.get("retry_on", ())) | options
    outcome = returned(name, value, request["most"], function, request["args"])
    if warnings:
        outcome["warnings"] = warnings[:_MOST_WARNINGS]
    return int("error" in outcome), outcome | options


def _decorator_options(function: Any) -> dict[str, Any]:
    """Return the part of the outcome that has the options of `submittable`. Only simple values are included."""
    # Any version of dts_client.Function has these attributes, and functools.wraps copies them to outer decorators.
    attributes = getattr(function, "__dict__", {}) if "dts_client" in sys.modules else {}
    if "_function" not in attributes or not isinstance(attributes.get("_fields"), dict):
        return {}
    options = {}
    for name, value in attributes["_fields"].items():
        plain = value.total_seconds() if hasattr(value, "total_seconds") else value
        if plain:
            options[name] = str(plain)[:100] if isinstance(plain, (str, int, float)) else "..."
    return {"options": options} if options else {}


def _called(function: Any, request: dict[str, Any], warnings: list[str]) -> Any:
    args, kwargs = arguments(request["function"], function, request, warnings)
    try:
        return function(*args, **kwargs)
    except TypeError as error:
        if error.__traceback__ and error.__traceback__.tb_next is None:
            # The function has not begun.
            _check_arguments(function, request)
        raise


def find_function(name: str, failed: dict[str, BaseException]) -> Any:
    """Import a function like `shop.billing:charge`. `failed` has the errors of earlier imports."""
    module, _, path = name.partition(":")
    found = _module(module, failed)
    for part in path.split("."):
        if not hasattr(found, part):
            from difflib import get_close_matches

            near = get_close_matches(part, dir(found), 1)
            raise Refused(f"{module} has no function {path}" + (f"; did you mean {near[0]}?" if near else ""))
        found = getattr(found, part)
    if not callable(found):
        raise Refused(f"{name} is not a function, but a value of type {type(found).__name__}")
    return found


def _module(module: str, failed: dict[str, BaseException]) -> Any:
    try:
        if module in failed:
            # A second import would repeat half of its work, and may fail with a misleading error.
            raise failed[module]
        return sys.modules.get(module) or importlib.import_module(module)
    except BaseException as error:
        missing = error.name if isinstance(error, ModuleNotFoundError) else None
        if missing and f"{module}.".startswith(f"{missing}."):
            if "TASK_FILES" in os.environ:
                raise Refused(f"the task's files have no module {missing}; {_advice_for_files(missing)}") from None
            raise Refused(
                f"the agent has no module {missing}. It looks in its working directory, in its PYTHONPATH, and among "
                f"the packages of {sys.executable}"
            ) from None
        print_error(error)
        raise Refused(f"can't import {module}: {brief(error)}; the output has the traceback") from None


def _advice_for_files(module: str) -> str:
    """`python src/main.py` imports from src, but a task imports from the top of its files."""
    from pathlib import Path

    top = Path(os.environ["TASK_FILES"])
    found = [*top.rglob(f"{module}.py"), *(file.parent for file in top.rglob(f"{module}/*.py"))]
    if not found:
        return "add its file or folder to `files`"
    folder = min(found, key=lambda path: len(path.parts)).parent.relative_to(top)
    return f'it is in {folder}/, so write files={{"root": "{folder}", "include": ["."]}}'


def _check_arguments(function: Any, request: dict[str, Any]) -> None:
    import inspect

    try:
        signature = inspect.signature(function)
    except (TypeError, ValueError):
        # Some functions written in C have none.
        return
    try:
        signature.bind(*request["args"], **request["kwargs"])
    except TypeError as error:
        form = f"{request['function'].partition(':')[2]}{signature}"
        raise Refused(f"args and kwargs don't fit {form[:500]}: {error}") from None
