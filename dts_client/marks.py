"""Reads the marks that encoding.py puts into JSON, without rebuilding their values.

Like outcomes.py, which imports it, it needs only the standard library of CPython 3.9.
"""

from __future__ import annotations

from _json import encode_basestring, encode_basestring_ascii, make_encoder
from importlib import import_module

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any

MARK = "$dts"
COLLECTIONS = {"tuple": tuple, "set": set, "frozenset": frozenset}
FORMS: dict[str, type] = {
    **dict.fromkeys(("uuid", "decimal", "datetime", "date", "time", "bytes", "path", "address"), str),
    **dict.fromkeys(("timedelta", "enum", "dict", *COLLECTIONS), list),
    "object": dict,
}
"""All kinds, and the type of the `value` of each."""
UNSET = "$unset"
"""Lists the fields of a pydantic model that were not set, for `exclude_unset`."""


def kind_of(value: Any) -> str:
    """Return the kind of a mark, or '' for any other JSON."""
    kind = value.get(MARK) if isinstance(value, dict) and value.keys() == {MARK, "value"} else None
    return kind if isinstance(kind, str) and kind in FORMS else ""


def has_marks(value: Any) -> bool:
    """Return whether this JSON has a mark at any depth."""
    # Most values have none, and searching their text is much faster than visiting each part.
    parts = [value] if isinstance(value, (list, dict)) and MARK in repr(value) else []
    while parts:
        if kind_of(part := parts.pop()):
            return True
        if isinstance(part, (list, dict)):
            parts += part.values() if isinstance(part, dict) else part
    return False


def plain(value: Any) -> Any:
    """Return this JSON without marks, for commands and people. A malformed mark stays as it is.

    Objects become dicts, enums their values, sets lists, durations seconds, bytes base64, and the other kinds text.
    """
    if kind := kind_of(value):
        try:
            return plain_mark(kind, plain(value["value"]))
        except (TypeError, ValueError, AttributeError, LookupError, OverflowError):
            return value
    if isinstance(value, dict):
        return {key: plain(item) for key, item in value.items()}
    return [plain(item) for item in value] if isinstance(value, list) else value


def plain_returned(task_type: str | None, text: str) -> str:
    """Return the JSON text of a task's returned value without marks. Only the values of functions have any."""
    return to_json(plain(import_module("json").loads(text))) if task_type == "CALL" and MARK in text else text


def plain_mark(kind: str, inner: Any) -> Any:
    """Return the plain form of one mark, whose `value` is `inner`."""
    if kind == "dict":
        by_text = {key if isinstance(key, str) else to_json(key): item for key, item in inner}
        # With the keys 1 and "1", one item would be lost.
        return by_text if len(by_text) == len(inner) else inner
    if kind == "object":
        return {name: item for name, item in inner.items() if name != UNSET}
    if kind == "timedelta":
        days, seconds, micro = map(int, inner)
        return ((days * 86_400 + seconds) * 10**6 + micro) / 10**6 if micro else days * 86_400 + seconds
    if kind == "enum":
        return inner[1]
    return inner.partition("[")[0] if kind in ("datetime", "time") else inner


def to_json(value: Any, *, ascii_only: bool = False) -> str:
    """Do what json.dumps does. The module json would take a megabyte."""
    # Most functions return nothing or a number. The encoder would write to many pages of memory.
    if value is None:
        return "null"
    if type(value) is int:
        return repr(value)
    quoted = encode_basestring_ascii if ascii_only else encode_basestring
    return "".join(make_encoder(None, repr, quoted, None, ":", ",", False, False, False)(value, 0))
