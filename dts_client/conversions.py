"""Gives plain values the types that their annotations name, like a date for a job's "2027-01-03".

Like encoding.py, it needs only the standard library of CPython 3.9.
"""

# ruff: noqa: TID252

from __future__ import annotations

import os
import sys
from contextlib import suppress
from enum import Enum

from .hints import Hint, field_hints, is_named_tuple, signature_of
from .objects import EncodingError, has_fields, place_of
from .task_rules import UNTYPED_JOB

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any


def convert_arguments(
    function: Any, offset: int, args: Any, kwargs: Any, warnings: list[str]
) -> tuple[list[Any], dict[str, Any]]:
    """Convert decoded arguments. Raises EncodingError.

    An argument that keeps another type gets a line in the output, because the function may handle that type.
    Likely mistakes are also added to `warnings`, for the run.
    """
    inner = _without_submittable(function)
    is_decorated = has_decorator(function)
    try:
        parameters = dict(signature_of(function).parameters)
    except (TypeError, ValueError):
        parameters = {}
    # If a position is free, a decorator may add an argument, and shift the others.
    free = [name for name, to in parameters.items() if "POSITIONAL" in to.kind.name and name not in kwargs]
    may_shift = is_decorated and len(free) != len(args) + offset
    # Only a job names the types of plain values. Another caller's text may be parsed by the function itself.
    in_job = "#" in os.environ.get("TASK_RUN", "") or any(name.startswith("PARAM_") for name in os.environ)
    changes: list[str] = []

    def converted(key: int | str, value: Any) -> Any:
        hint, where = Hint.of_argument(function, key, offset), place_of(key)
        # pydantic's validate_call, which sets raw_function, converts by its own rules.
        if hasattr(inner, "raw_function") or (isinstance(key, int) and (may_shift or key + offset < 0)):
            return value
        converter = Converter(only_restore=not in_job, strict=in_job and not is_decorated)
        value = converter.convert(value, hint, where)
        name = key if isinstance(key, str) else dict(enumerate(parameters)).get(key + offset, "")
        if converter.mismatch and value is None and _takes_default(parameters.get(name)):
            value = parameters[name].default
            if value is not None:
                changes.append(f"{where} is its default instead of None")
        elif converter.dict_for_model and not is_decorated:
            _warn_run(converter.dict_for_model, warnings)
        elif converter.mismatch and not is_decorated:
            _print_warning(f"{converter.mismatch}. Pass that type, or annotate the one that arrives")
        changes.append(converter.change)
        return value

    new_args = [converted(*pair) for pair in enumerate(args)]
    new_kwargs = {key: converted(key, kwargs[key]) for key in kwargs}
    _warn_of_changes(changes, warnings)
    return new_args, new_kwargs


def has_decorator(function: Any) -> bool:
    """Return whether it has a decorator besides `submittable`. That may convert the arguments itself."""
    return hasattr(_without_submittable(function), "__wrapped__")


def _without_submittable(function: Any) -> Any:
    return function.__wrapped__ if type(function).__module__ == "dts_client.functions" else function


def _warn_of_changes(changes: list[str], warnings: list[str]) -> None:
    """Warn of the converted arguments if the job's revision is older than these conversions."""
    if any(changes) and (job := os.environ.get(UNTYPED_JOB)):
        listed = "; ".join(filter(None, changes))
        message = (
            f"the job {job} was stored before dts 0.15.0, and now {listed:.600}. If the function needs an old "
            "type, annotate that one. Otherwise change the job, for example its description, to end this warning"
        )
        _warn_run(message, warnings)


def _warn_run(message: str, warnings: list[str]) -> None:
    _print_warning(message)
    warnings.append(message)


def _print_warning(message: str) -> None:
    sys.stderr.write(f"dts: warning: {message}\n")


def _takes_default(parameter: Any) -> bool:
    """Return whether a default replaces None. A job's optional parameter that was left out has an empty variable."""
    if not parameter or parameter.default is parameter.empty:
        return False
    return parameter.default is None or os.environ.get(f"PARAM_{parameter.name.upper()}") == ""


def restored(value: Any, annotation: Any) -> Any:
    """Return a decoded value with the tuples and enums that JSON has made plain. `annotation` is as for `decode`."""
    hint = annotation if isinstance(annotation, Hint) else Hint.of(annotation)
    return value if value is None or _is_plain(hint) else Converter(only_restore=True).convert(value, hint)


def _is_plain(hint: Hint, depth: int = 4) -> bool:
    """Return whether it certainly names no tuple or enum, so that a large result need not be visited."""
    if object in hint.classes():
        return True
    if not depth or any(issubclass(kind, (tuple, Enum)) for kind in hint.classes()):
        return False
    inner = (field_hints(kind, *args).values() if hasattr(kind, "__total__") else args for kind, args in hint.options())
    return all(_is_plain(part, depth - 1) for parts in inner for part in parts)


class Converter:
    """Converts one value, and the items in it. The fields of objects stay as they were sent.

    With `only_restore`, it only restores what JSON has removed: tuples, and enums that equal their values.
    With `strict`, it raises EncodingError for a value that an enum lacks, because `is` would silently be false.
    """

    def __init__(self, *, only_restore: bool = False, strict: bool = False) -> None:
        self._only_restore, self._strict = only_restore, strict
        self.mismatch = ""
        """Describes the first part that has kept another type than its annotation."""
        self.dict_for_model = ""
        """The warning about the first dict that is annotated with a dataclass or model."""
        self.change = ""
        """Describes the first part that has got another type."""

    def convert(self, value: Any, hint: Hint, where: str = "") -> Any:
        kinds = hint.classes()
        if not kinds or object in kinds:
            return value
        if not any(_accepts(kind, value) for kind in kinds):
            value = self._as_one_of(kinds, value, where)
        if type(value) not in (list, tuple, set, frozenset, dict) and not is_named_tuple(type(value)):
            return value
        fitting = [option for at, option in enumerate(hint.options()) if _accepts(kinds[at], value)]
        return self._items(value, Hint(lambda: fitting), where) if len(fitting) == 1 else value

    def _items(self, value: Any, hint: Hint, where: str) -> Any:
        if isinstance(value, dict):
            entries = {
                self.convert(key, hint.key(), f"{where}, a key"): self.convert(
                    item, hint.entry(key), f"{where}[{key!r:.50}]"
                )
                for key, item in value.items()
            }
            return entries if len(entries) == len(value) else value
        same = None if isinstance(value, tuple) else hint.item(0)
        items = [self.convert(item, same or hint.item(at), f"{where}[{at}]") for at, item in enumerate(value)]
        return getattr(value, "_make", type(value))(items)

    def _as_one_of(self, kinds: list[type], value: Any, where: str) -> Any:
        for kind in kinds:
            with suppress(ValueError, TypeError, ArithmeticError):
                found = _converted(kind, value)
                if not self._only_restore or isinstance(found, tuple) or (isinstance(found, Enum) and found == value):
                    if not self.change:
                        self.change = f"{where} is {kind.__name__} instead of {type(value).__name__}"
                    return found
        names = " | ".join(dict.fromkeys(kind.__name__ for kind in kinds))
        problem = f"its type is {type(value).__name__}, but its annotation is {names}".replace("NoneType", "None")
        enums = [kind for kind in kinds if issubclass(kind, Enum)]
        # Django stores a blank choice as "".
        if self._strict and enums and type(value) in (str, int) and value != "":
            values = ", ".join(repr(member.value) for kind in enums for member in kind)
            raise EncodingError(where, f"{problem}, which has no such member. Pass one of {values:.300}")
        self.mismatch = self.mismatch or f"{where}: {problem}"
        if isinstance(value, dict) and not self.dict_for_model and (model := next(filter(has_fields, kinds), None)):
            advice = f"Pass {model.__name__}(...) from Python, or annotate dict and convert it in the function"
            self.dict_for_model = f"{where}: {problem}, and dts does not convert it. {advice}"
        return value


def _accepts(kind: type, value: Any) -> bool:
    return isinstance(value, (int, float) if kind is float else kind)


def _converted(kind: Any, value: Any) -> Any:
    if type(value) in (list, tuple) and (kind in (tuple, set, frozenset) or is_named_tuple(kind)):
        return getattr(kind, "_make", kind)(value)
    if type(value) in (str, int, float) and issubclass(kind, Enum):
        return _member(kind, value)
    name = f"{kind.__module__}.{kind.__name__}"
    if type(value) in (str, int, float) and name in ("datetime.date", "decimal.Decimal"):
        return kind.fromisoformat(value) if name == "datetime.date" else kind(str(value))
    raise TypeError


def _member(kind: Any, value: Any) -> Any:
    """A job's choice is always text, so it may also be a member's number or name."""
    with suppress(ValueError, TypeError):
        return kind(value)
    named = {member for name, member in kind.__members__.items() if name.lower() == str(value).lower()}
    (member,) = [member for member in kind if str(member.value) == value] or named
    return member
