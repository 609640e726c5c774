"""Carries values like UUIDs and dataclasses in JSON, as marks: `{"$dts": KIND, "value": JSON}`.

A mark never names a class: enums and objects are rebuilt by an annotation (objects.py). The process of a call loads
this file as it loads outcomes.py, so it needs only the standard library of CPython 3.9.
"""

# ruff: noqa: PLW0108, TID252

from __future__ import annotations

import sys
from binascii import a2b_base64, b2a_base64
from importlib import import_module

from .conversions import restored
from .hints import Hint, is_named_tuple
from .marks import COLLECTIONS, FORMS, MARK, has_marks, kind_of, plain, plain_mark
from .objects import (
    EncodingError,
    fields_of,
    is_address,
    names_of,
    place_of,
    rebuild_address,
    rebuild_instance,
    rebuild_member,
)
from .outcomes import target_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Mapping
    from typing import Any

_KIND_OF_CLASS = {
    **{f"datetime.{kind}": kind for kind in ("datetime", "date", "time", "timedelta")},
    **{f"builtins.{kind}": kind for kind in ("bytes", "tuple", "set", "frozenset")},
    "uuid.UUID": "uuid", "decimal.Decimal": "decimal", "pathlib.PosixPath": "path", "pathlib.WindowsPath": "path",
    "freezegun.FakeDatetime": "datetime", "freezegun.FakeDate": "date",
}  # fmt: skip
"""By package and name, so that only the modules that a value needs are imported."""


def readable(task: Mapping[str, Any]) -> dict[str, Any]:
    """Return the document of a task with plain arguments and a plain returned value, to show to people."""
    shown = dict(task)
    if encoded := shown.pop("encoded", None):
        shown["args"], shown["kwargs"] = map_encoded(task["args"], task["kwargs"], encoded, lambda _, item: plain(item))
    if task.get("type") == "CALL" and task.get("returned"):
        shown["returned"] = plain(task["returned"])
    return shown


def encode(value: Any, where: str = "value") -> Any:
    """Return the value as JSON with marks. Raises EncodingError, whose text begins with `where`."""
    return Encoder().encode(value, where)


class Encoder:
    """Encodes one value. A tuple becomes a list, unless it is inside an object, a set or a key.

    In a `result`, subclasses like Counter or IntEnum become their equal plain values, as they do without any mark.
    With `with_enums`, all enums get marks.
    """

    def __init__(self, *, result: bool = False, with_classes: bool = False, with_enums: bool = False) -> None:
        self._result, self._with_classes, self._plain_enums = result, with_classes, result and not with_enums
        self.kinds: set[str] = set()
        """The kinds that were needed. If it is empty, the value is plain JSON, although it may look like a mark."""
        self.has_lost_enums = False
        self.classes: set[type] = set()
        """The classes of its enums, objects, addresses and named tuples."""

    @property
    def needs_annotation(self) -> bool:
        return bool(self.classes)

    def encode(self, value: Any, where: str) -> Any:
        try:
            return self._any(value, where, False)
        except RecursionError:
            raise EncodingError(where, "it contains itself, or is nested too deeply") from None

    def _any(self, value: Any, where: str, exact: bool) -> Any:
        kind = type(value)
        if value is None or kind in (int, bool) or (kind is str and value.isascii()):
            return value
        if kind in (str, float):
            return self._checked(value, where)
        if kind is list or (kind is tuple and not exact):
            return [self._any(item, f"{where}[{number}]", exact) for number, item in enumerate(value)]
        if kind is dict or (kind.__module__, kind.__name__) == ("collections", "OrderedDict"):
            return self._dict(value, where, exact)
        if standard := _KIND_OF_CLASS.get(f"{kind.__module__.partition('.')[0]}.{kind.__name__}"):
            return self._mark(standard, self._standard(standard, value, where))
        return self._of_own_class(value, where, exact)

    def _checked(self, value: Any, where: str) -> Any:
        if isinstance(value, float) and value - value != 0:
            raise self._refused(where, f"JSON has no number {value}", "None or text instead")
        # Python makes halves of characters from bytes that are not UTF-8, as in file names.
        if isinstance(value, str) and not value.isascii() and value.encode(errors="ignore").decode() != value:
            raise self._refused(where, "the text is not valid Unicode", "the bytes from os.fsencode(value)")
        return value

    def _dict(self, value: Any, where: str, exact: bool) -> Any:
        if MARK not in value and all(type(key) is str for key in value):
            return {key: self._any(item, f"{where}[{key!r:.50}]", exact) for key, item in value.items()}
        pairs = [
            [self._any(key, f"{where}, a key", exact or not isinstance(key, (str, int))),
             self._any(item, f"{where}[{key!r:.50}]", exact)]
            for key, item in value.items()
        ]  # fmt: skip
        if not all(isinstance(key, str) for key, _ in pairs):
            return self._mark("dict", pairs)
        return {MARK: "dict", "value": pairs} if kind_of(by_text := dict(pairs)) else by_text

    def _standard(self, kind: str, value: Any, where: str) -> Any:
        if kind in COLLECTIONS:
            items = self._any(list(value), where, True)
            # Equal sets must give equal requests in every process.
            return items if kind == "tuple" else sorted(items, key=repr)
        if kind in ("datetime", "time"):
            zone = getattr(value.tzinfo, "key", None)
            # tzlocal gives this key to a zone without a name.
            zone = None if zone == "local" else zone
            if value.tzinfo and not zone and value.utcoffset() is None:
                raise self._refused(where, "its time zone would be lost", "it with a zoneinfo.ZoneInfo")
            return value.isoformat() + (f"[{zone}]" if zone else "") + ("[fold]" if value.fold else "")
        if kind == "timedelta":
            return [value.days, value.seconds, value.microseconds]
        if kind == "bytes":
            return b2a_base64(value, newline=False).decode()
        return self._checked(value.as_posix() if kind == "path" else str(value), where)

    def _of_own_class(self, value: Any, where: str, exact: bool) -> Any:
        base = next((base for base in _AS_BASE if isinstance(value, base)), None)
        is_enum = "enum" in sys.modules and isinstance(value, sys.modules["enum"].Enum)
        if is_named_tuple(type(value)) and not is_enum:
            self.classes.add(type(value))
            return self._any(tuple(value), where, exact)
        # A StrEnum may arrive as its equal text, if the annotation asks for text.
        as_base = (self._with_classes or (self._plain_enums and not exact)) if is_enum else self._result
        if base and as_base and not hasattr(value, "_fields"):
            self.has_lost_enums |= is_enum
            return self._any(_AS_BASE[base](value), where, exact)
        if is_enum:
            mark = self._mark("enum", [names_of(value), self._any(value.value, f"{where}.value", True)])
        elif type(value).__module__ == "dts_client.function_task":
            instead = "its .task_id or .get(). To connect steps, write .step() in place of .submit()"
            raise self._refused(where, "a submitted task is not a value", instead)
        elif is_address(type(value)):
            mark = self._mark("address", str(value))
        elif not base and (fields := fields_of(value, where)) is not None:
            mark = self._mark("object", {key: self._any(item, f"{where}.{key}", True) for key, item in fields.items()})
        else:
            raise self._unknown(value, where)
        self.classes.add(type(value))
        if self._with_classes:
            generic = getattr(value, "__pydantic_generic_metadata__", {}).get("origin")
            mark["class"] = generic or type(value), getattr(value, "__pydantic_private__", None)
        return mark

    def _mark(self, kind: str, inner: Any) -> dict[str, Any]:
        self.kinds.add(kind)
        return {MARK: kind, "value": inner}

    def _unknown(self, value: Any, where: str) -> EncodingError:
        names = [kind.__name__ for kind in type(value).__mro__]
        if "Placeholder" in names:
            whole = "it to .step() as a whole argument or in a list, not inside another value"
            return self._refused(where, f"{value!r} has no value yet", whole)
        if hasattr(type(value), "get_secret_value"):
            return EncodingError(where, f"a {names[0]} would be stored as readable text. Use the option `secrets`")
        usual = "plain values, a dataclass or a pydantic model; for another object, its id"
        advice = next((_ADVICE[name] for name in names if name in _ADVICE), usual)
        return self._refused(where, f"values are sent as JSON, which has no type {names[0]}", advice)

    def _refused(self, where: str, problem: str, instead: str) -> EncodingError:
        return EncodingError(where, f"{problem}. {'Return' if self._result else 'Pass'} {instead}")


_AS_BASE: dict[type, Callable[[Any], Any]] = {
    str: str.__str__, int: int.__int__, float: float.__float__, list: list, tuple: tuple,
    dict: lambda value: dict(value.items()),
}  # fmt: skip
_ADVICE = {
    **{name: f"{name}(value)" for name in ("int", "float", "list", "dict", "set", "bytes")},
    **dict.fromkeys(("date", "time"), "its .isoformat()"),
    **dict.fromkeys(("Mapping", "mappingproxy"), "dict(value)"),
    **dict.fromkeys(("bytearray", "memoryview"), "bytes(value)"),
    **dict.fromkeys(("generator", "async_generator"), "a list instead; its code has not run"),
    "PurePath": "Path(value)",
    "tuple": "tuple(value)",
    # str(value) returns Django's SafeString unchanged.
    "str": '"".join(value)',
}


def check_same(value: Any, rebuilt: Any, where: str, *, result: bool = False) -> None:
    """Raise EncodingError unless both have the same classes and contents. Many classes have no useful `==`."""
    sent, arrived = Encoder(result=result, with_classes=True), Encoder(result=result, with_classes=True)
    differs = sent.encode(value, where) != arrived.encode(rebuilt, where)
    if differs or (not result and any(map(is_named_tuple, sent.classes - arrived.classes))):
        lost, new = (
            ", ".join(sorted(kind.__name__ for kind in first.classes - second.classes))
            for first, second in ((sent, arrived), (arrived, sent))
        )
        which = f" ({new or 'a plain value'} instead of {lost})" if lost else ", or without its private attributes"
        problem = f"it would arrive as another class{which}"
        raise EncodingError(where, f"{problem}. Annotate its exact class, not a base class, and keep data in fields")


def decode(value: Any, annotation: Any = None, where: str = "value") -> Any:
    """Rebuild a value from JSON with marks. Raises EncodingError, whose text begins with `where`.

    `annotation` is a type or a Hint. With None, objects become dicts, and enums their values.
    """
    hint = annotation if annotation is None or isinstance(annotation, Hint) else Hint.of(annotation)
    if isinstance(value, list):
        return [decode(item, hint and hint.item(at), f"{where}[{at}]") for at, item in enumerate(value)]
    if not isinstance(value, dict):
        return value
    if not (kind := kind_of(value)):
        return {key: decode(item, hint and hint.entry(key), f"{where}[{key!r:.50}]") for key, item in value.items()}
    if not isinstance(value["value"], FORMS[kind]):
        raise EncodingError(where, f"the encoded {kind} is not valid")
    try:
        return _decode_mark(kind, value["value"], hint, where)
    except EncodingError:
        raise
    except Exception as error:
        # The text of the error could quote the value.
        why = "a secret in it was masked" if "***" in str(value) else type(error).__name__
        raise EncodingError(where, f"can't rebuild the encoded {kind}: {why}") from error


def _decode_mark(kind: str, inner: Any, hint: Hint | None, where: str) -> Any:
    if kind in COLLECTIONS:
        items = decode(inner, hint, where)
        if kind == "tuple" and hint and any(map(is_named_tuple, hint.classes())):
            return restored(tuple(items), hint)
        # Objects that have become dicts can't be in a set.
        return items if not hint and dict in map(type, items) and kind != "tuple" else COLLECTIONS[kind](items)
    if kind == "dict":
        pairs = [(decode(key, hint and hint.key(), f"{where}, a key"), item) for key, item in inner]
        return {key: decode(item, hint and hint.entry(key), f"{where}[{key!r:.50}]") for key, item in pairs}
    if kind == "object":
        return rebuild_instance(hint, inner, decode, where) if hint else decode(plain_mark(kind, inner), None, where)
    if kind == "enum":
        value = decode(inner[1], None, where)
        return rebuild_member(hint, inner[0], value, where) if hint else value
    if kind == "address":
        return rebuild_address(hint, inner, where) if hint else inner
    return _READERS[kind](inner)


def _time(kind: str, text: str) -> Any:
    iso, *notes = text.replace("]", "").split("[")
    value = getattr(import_module("datetime"), kind).fromisoformat(iso).replace(fold=int("fold" in notes))
    if not notes or notes[0] in ("fold", "local"):
        return value
    local = value.replace(tzinfo=import_module("zoneinfo").ZoneInfo(notes[0]))
    # If this machine has other rules for the zone, the instant counts.
    return local if local.utcoffset() == value.utcoffset() else value.astimezone(local.tzinfo)


def _bytes(text: str) -> bytes:
    data = a2b_base64(text)
    if b2a_base64(data, newline=False).decode() != text:
        raise ValueError("the text is not base64")
    return data


_READERS: dict[str, Callable[[Any], Any]] = {
    "uuid": lambda text: import_module("uuid").UUID(text),
    "decimal": lambda text: import_module("decimal").Decimal(text),
    "path": lambda text: import_module("pathlib").Path(text),
    "date": lambda text: import_module("datetime").date.fromisoformat(text),
    "timedelta": lambda parts: import_module("datetime").timedelta(*parts),
    "datetime": lambda text: _time("datetime", text),
    "time": lambda text: _time("time", text),
    "bytes": _bytes,
}


def decode_arguments(function: Any, args: Any, kwargs: Any, encoded: Any) -> tuple[list[Any], dict[str, Any]]:
    """Rebuild the arguments whose positions and names are in `encoded`. Raises EncodingError."""
    function, offset = target_of(function, args)

    def rebuilt(key: int | str, value: Any) -> Any:
        return decode(value, Hint.of_argument(function, key, offset), place_of(key))

    return map_encoded(args, kwargs, encoded, rebuilt)


def map_encoded(args: Any, kwargs: Any, encoded: Any, convert: Callable[[Any, Any], Any]) -> tuple[Any, Any]:
    """Return `args` and `kwargs`, with `convert(key, value)` in place of each argument that `encoded` lists."""
    args = [convert(at, value) if at in encoded else value for at, value in enumerate(args)]
    return args, {key: convert(key, value) if key in encoded else value for key, value in kwargs.items()}


def encode_result(function: Any, args: Any, value: Any) -> Any:
    """Encode what a function has returned. Raises EncodingError, also if its caller would get another value."""
    encoder = Encoder(result=True)
    encoded = encoder.encode(value, "value")
    forms = [encoded] if encoder.needs_annotation else []
    if encoder.kinds and encoder.has_lost_enums:
        # A value that needs marks anyway keeps each StrEnum and IntEnum, if the annotation can rebuild them.
        forms.insert(0, Encoder(result=True, with_enums=True).encode(value, "value"))
    for form in forms:
        try:
            rebuilt = decode(form, Hint.of_result(target_of(function, args)[0]))
        except EncodingError:
            # The work is done, and maybe nobody needs the value. `get` reports a missing annotation.
            continue
        check_same(value, rebuilt, "value", result=True)
        return form
    return encoded


def decode_result(value: Any, annotation: Any, task_id: str) -> Any:
    """Rebuild what the function of a task has returned. Raises EncodingError."""
    if has_marks(value):
        value = decode(value, annotation, f"task {task_id} succeeded; its returned value")
    return restored(value, annotation)
