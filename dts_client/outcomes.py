"""Describes what a function returned or raised, for agents and for the test mode.

The process of a call may have no dts, and loads this file by itself (common/executors/warm/start.py). So it
needs only the standard library of CPython 3.9.
"""

from __future__ import annotations

import sys

from .marks import to_json as to_json  # noqa: PLC0414, TID252
from .task_rules import UNTYPED_JOB, WITH_RETURNS  # noqa: TID252

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence
    from typing import Any

DEEPEST = 100
"""How many lists and dicts a returned value may have inside each other."""
CANT_GET = "can't get"
"""Follows the function's name in the error about an argument that can't be rebuilt."""
FROM_TEXT = {
    "date": "datetime", "datetime": "datetime", "time": "datetime",
    "Decimal": "decimal", "UUID": "uuid", "Path": "pathlib",
}  # fmt: skip
"""The classes that are often sent as text, and their modules."""
_PLAIN = {"str", "int", "float", "bool", "list", "dict", "NoneType", "object"}
_SPACES = str.maketrans("[],|'\"", "      ")
_INFINITY = float("inf")
_RETRY_AFTER = "dts_client.RetryAfter"
_CALLERS = (
    *("dts_client.", "_dts_warm.", "importlib.", "asyncio.", "concurrent.futures."),
    *("asgiref.", "django.tasks.", "django_tasks."),
)
"""The packages through which dts calls a function."""


class Refused(Exception):
    """The function can't be called. The message says why."""


class _NotPlain(ValueError):
    """A value is not plain JSON."""


def _module(name: str) -> Any:
    """Import a neighbour that most calls don't need. start.py has removed the package of this module."""
    package = __name__.rpartition(".")[0]
    if package not in sys.modules:
        sys.modules[package] = type(sys)(package)
        sys.modules[package].__path__ = [__file__.rpartition("/")[0]]
    return getattr(__import__(f"{package}.{name}"), name)


def arguments(name: str, function: Any, call: Mapping[str, Any], warnings: list[str]) -> tuple[Any, Any]:
    """Return the `args` and `kwargs` of a call, with the types that the function's annotations name.

    Adds the messages about likely mistakes to `warnings`. Raises Refused.
    """
    args, kwargs = call["args"], call["kwargs"]
    if not (args or kwargs):
        return args, kwargs
    target, offset = target_of(function, args)
    try:
        if call.get("encoded"):
            args, kwargs = _module("encoding").decode_arguments(function, args, kwargs, call["encoded"])
        if may_need_conversion(target, offset, args, kwargs) and not _expects_plain_values(name):
            args, kwargs = _module("conversions").convert_arguments(target, offset, args, kwargs, warnings)
    except _module("objects").EncodingError as error:
        raise Refused(f"{name} {CANT_GET} {error}") from None
    return args, kwargs


def _expects_plain_values(name: str) -> bool:
    """Return whether the function is in the files of a job from before 0.15.0. Any other code may be newer."""
    import os

    files = os.environ.get("TASK_FILES")
    if not (files and os.environ.get(UNTYPED_JOB)):
        return False
    file = getattr(sys.modules.get(name.partition(":")[0]), "__file__", None) or ""
    return file.startswith((f"{files}/", f"{os.path.realpath(files)}/"))


def target_of(function: Any, args: Any) -> Any:
    """Return the function whose annotations count, and the offset of its positions. Django's backend calls another."""
    find = getattr(function, "__dict__", {}).get("_dts_target")
    return find(args) if find else (function, 0)


def may_need_conversion(function: Any, offset: int, args: Any, kwargs: Any) -> bool:
    """Return False if a quick check finds that all arguments have their annotated types."""
    try:
        return not _fit_already(function, offset, args, kwargs)
    except Exception:  # noqa: BLE001 - like a partial, or an unusual annotation
        return True


def _fit_already(function: Any, offset: int, args: Any, kwargs: Any) -> bool:
    """Return whether the arguments need no conversion. hints.py is exact, but its imports take longer than a call."""
    while hasattr(function, "__wrapped__") or hasattr(function, "__func__"):
        offset += hasattr(function, "__self__")
        function = getattr(function, "__func__", None) or function.__wrapped__
    if isinstance(function, type(len)):
        return True
    code, annotations = function.__code__, function.__annotations__
    if not annotations:
        return True
    # The names of *args and **kwargs follow those of the other parameters. The flags 4 and 8 say that they exist.
    names, count, has_args = code.co_varnames, code.co_argcount + code.co_kwonlyargcount, bool(code.co_flags & 4)
    for key, value in (*enumerate(args, offset), *kwargs.items()):
        if isinstance(key, str):
            name = names[count + has_args] if code.co_flags & 8 and key not in names[:count] else key
        else:
            name = key >= 0 and (names[key] if key < code.co_argcount else has_args and names[count])
        if (annotation := annotations.get(name, object)) not in (type(value), object, type(value).__name__):
            found = _class_names(annotation, function.__globals__)
            # The `str` of list[str] does not allow a text.
            is_item = isinstance(value, (str, int, float)) and found & {"list", "dict"}
            if (
                is_item
                or found - _PLAIN
                or not found & {"object", type(value).__name__, type(value) is int and "float"}
            ):
                return False
    return True


def _class_names(annotation: Any, scope: dict[str, Any], seen: tuple[Any, ...] = ()) -> set[str]:
    """Return the names of all classes in an annotation, at any depth. "object" stands for any value."""
    if annotation in seen:
        return set()
    if type(text := getattr(annotation, "__forward_arg__", annotation)) is str:
        text = " str ".join(text.split("'")[::2]) if "Literal[" in text else text
        parts = [_named(word, scope) for word in text.translate(_SPACES).split()]
    elif getattr(getattr(annotation, "__origin__", None), "_name", "") == "Literal":
        parts = [*map(type, annotation.__args__)]
    elif hasattr(annotation, "__origin__") or hasattr(annotation, "__args__"):
        parts = [getattr(annotation, "__origin__", annotation), *getattr(annotation, "__args__", ())]
    elif hasattr(annotation, "__total__") and sys.version_info < (3, 14):
        parts = [dict, *annotation.__annotations__.values()]
        scope = getattr(sys.modules.get(annotation.__module__), "__dict__", scope)
    elif inner := getattr(annotation, "__supertype__", None) or getattr(annotation, "__bound__", None):
        parts = [inner]
    elif getattr(annotation, "__module__", "") in ("typing", "collections.abc"):
        return {"object"}
    else:
        return {(annotation if isinstance(annotation, type) else type(annotation)).__name__}
    return {name for part in parts for name in _class_names(part, scope, (*seen, annotation))}


def _named(word: str, scope: dict[str, Any]) -> Any:
    """Return what a name like `datetime.date` stands for. Under TYPE_CHECKING, only those of FROM_TEXT are known."""
    first, *rest = word.split(".")
    found = scope.get(first, getattr(sys.modules["builtins"], first, object))
    for name in rest:
        found = getattr(found, name, object)
    if found is object and (module := FROM_TEXT.get(name := word.rpartition(".")[2])):
        return getattr(__import__(module), name)
    return found


def returned(name: str, value: Any, most: int, function: Any = None, args: Any = ()) -> dict[str, Any]:
    """Return the outcome of a function that has returned: its value as JSON, or why that can't be stored."""
    try:
        try:
            if '"$dts"' not in (text := returned_json(value, most)):
                return {"returned": text}
        except _NotPlain:
            pass
        return {"returned": returned_json(_module("encoding").encode_result(function, args, value), most)}
    except Exception as error:  # noqa: BLE001
        why = str(error) if type(error).__name__ in ("ValueError", "EncodingError") else brief(error)
        return {"done": True, "error": f"{name} returned a value that can't be stored: {why}"}


def raised(name: str, error: BaseException, retry_on: Sequence[str]) -> dict[str, Any]:
    """Return the outcome of a function that has raised an exception. It is `final` if it must not be retried."""
    import traceback

    try:
        message = str(error)
    except Exception:  # noqa: BLE001
        message = "<exception str() failed>"
    lines = traceback.format_exception(type(error), error, error.__traceback__)
    exception = {
        "type": _shortened(class_name(type(error)), 200),
        "message": _shortened(message, 2000),
        "traceback": _shortened("".join(lines), 6000),
    }
    text = f"{name} raised {brief(error)}; the output has the traceback"
    outcome = {"error": text, "exception": exception, "final": False}
    own_package = name.partition(":")[0].partition(".")[0]
    errors = _unwrapped(error, own_package) if "dts_client.retry_after" in sys.modules else []
    if retry_on and not _is_retried(error, [*retry_on, _RETRY_AFTER], own_package):
        unlisted = _first_unlisted(error, [*retry_on, _RETRY_AFTER], own_package)
        text += f". The task is not retried, because retryOn has only {_shortened(', '.join(retry_on), 500)}"
        text += f". To retry this error too, add {class_name(type(unlisted))}"
        outcome.update(error=text, final=True)
    elif requests := [found for found in errors if _is_instance(found, _RETRY_AFTER)]:
        # The text of a group or a wrapper lacks the warning. A job's lock file may pin a dts-client without it.
        invalid = [found for found in requests if getattr(found, "_warning", "")]
        if invalid and invalid[0] is not error:
            outcome["error"] = f"{text}. Its cause: {brief(invalid[0])}"
        outcome["retry_after"] = {
            "seconds": max((found.seconds for found in requests if found.seconds is not None), default=None),
            "at": max((found.at for found in requests if found.at is not None), default=None),
        }
    return outcome


def trim_traceback(error: BaseException) -> BaseException:
    """Remove the frames before the user's code from the error's traceback, and return the error."""
    frames = error.__traceback__
    while frames and f"{frames.tb_frame.f_globals.get('__name__')}.".startswith(_CALLERS):
        frames = frames.tb_next
    return error.with_traceback(frames)


def class_name(kind: type) -> str:
    """Return a name like "urllib.error.URLError". Built-in classes have no module, as in tracebacks."""
    return f"{kind.__module__}.{kind.__qualname__}".removeprefix("builtins.")


def brief(error: BaseException) -> str:
    """Return the last line of the traceback, like "ValueError: no such order". A long one loses its middle."""
    import traceback

    return _shortened("".join(traceback.format_exception_only(type(error), error)).strip(), 500)


def _shortened(text: str, most: int) -> str:
    # By these dots, agents find the pieces of a secret that was cut.
    half = most // 2 - 10
    return (text if len(text) <= most else f"{text[:half]} ... {text[-half:]}").encode(errors="replace").decode()


def _is_retried(error: BaseException, retry_on: Sequence[str], own_package: str) -> bool:
    """Return whether the error is listed, is a library's wrapper of a listed one, or is a group of such errors."""
    # An application may raise its own exception to prevent a retry, so its causes don't count.
    errors = _with_causes(error) if _is_of_library(type(error), own_package) else [error]
    if any(_is_instance(found, listed) for found in errors for listed in retry_on):
        return True
    members = _members(error)
    return bool(members) and all(_is_retried(member, retry_on, own_package) for member in members)


def _first_unlisted(error: BaseException, retry_on: Sequence[str], own_package: str) -> BaseException:
    """Return the error that prevents a retry. For a group, that is a member, because the group may have any errors."""
    for member in _members(error):
        if not _is_retried(member, retry_on, own_package):
            return _first_unlisted(member, retry_on, own_package)
    return error


def _unwrapped(error: BaseException, own_package: str) -> list[Any]:
    """Return the error, the causes of a library's wrapper, and the same for each member of a group."""
    errors = _with_causes(error) if _is_of_library(type(error), own_package) else [error]
    for member in _members(error):
        errors += _unwrapped(member, own_package)
    return errors


def _is_of_library(kind: type, own_package: str) -> bool:
    """Return whether a class is defined in a module of the standard library, or of another installed package."""
    import glob
    import os

    package = kind.__module__.partition(".")[0]
    file = getattr(sys.modules.get(kind.__module__), "__file__", None)
    if not file or package == own_package:
        return False
    if any(place in file for place in (os.__file__.rpartition(os.sep)[0] + os.sep, "site-packages", "dist-packages")):
        return True
    # `pip install --target` uses any folder.
    folder = file.rpartition(os.sep + package + os.sep)[0]
    return bool(glob.glob(f"{glob.escape(folder)}/{package}-*.dist-info/WHEEL"))  # noqa: PTH207


def _with_causes(error: BaseException) -> list[BaseException]:
    """Return the error and all that it wraps. urllib and requests pass the cause as an argument."""
    found, waiting = {id(error): error}, [error.__cause__, *error.args]
    while waiting:
        cause = waiting.pop()
        if isinstance(cause, BaseException) and id(cause) not in found:
            found[id(cause)] = cause
            waiting += [cause.__cause__, *cause.args, *_members(cause)]
    return list(found.values())


def _members(error: Any) -> Sequence[BaseException]:
    return tuple(error.exceptions) if _is_instance(error, "BaseExceptionGroup") else ()


def _is_instance(error: BaseException, name: str) -> bool:
    """Also recognizes a class by a second name, like json.JSONDecodeError or IOError. Imports nothing.

    A name without a module matches in every module, because requests and redis have their own ConnectionError.
    """
    module, _, last = name.rpartition(".")
    named = getattr(sys.modules.get(module or "builtins"), "__dict__", {}).get(last)
    return any(kind is named or name in (class_name(kind), kind.__name__) for kind in type(error).__mro__)


def returned_json(value: Any, most: int) -> str:
    """Return the value as JSON of at most `most` bytes. Raises ValueError, whose text says what to return instead."""
    _check(value, 0)
    text = to_json(value)
    try:
        size = len(text.encode())
    except UnicodeEncodeError:
        raise ValueError("it has text that is not valid Unicode. Decode bytes with errors='replace'") from None
    if size > most:
        larger = ', or set `returns: json` (stage 5), in Python returns="json"' if size <= WITH_RETURNS else ""
        advice = f"Save it, and return where{larger}"
        raise ValueError(f"it is {size:,} bytes of JSON, and at most {most:,} are allowed. {advice}")
    return text


def _check(value: Any, depth: int) -> None:
    """Subclasses like Counter or IntEnum pass, because the plain value that the caller gets is equal to them."""
    if value is None or isinstance(value, (str, int)) or (isinstance(value, float) and -_INFINITY < value < _INFINITY):
        return
    if depth >= DEEPEST:
        raise ValueError(f"it contains itself, or is nested more than {DEEPEST} levels deep")
    if isinstance(value, dict):
        for key, item in value.items():
            if not isinstance(key, str):
                raise _NotPlain("it has a key that is not text")
            _check(item, depth + 1)
    elif isinstance(value, (list, tuple)):
        for item in value:
            _check(item, depth + 1)
    else:
        raise _NotPlain(f"JSON has no such {type(value).__name__}. Return text or a finite number instead")
