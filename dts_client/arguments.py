"""Checks that the arguments of a call reach the function as they are. Internal."""

import json
import math
import re
from collections import OrderedDict
from collections.abc import Mapping
from datetime import date, time
from enum import Enum
from typing import Any

from dts_client.errors import InvalidTask

MAX_BYTES, MAX_ITEMS = 1_000_000, 10_000
"""The server's limits for the arguments of a call, and for the items of `map`."""


class Placeholder:
    """Stands for a value that is known only when a workflow runs."""

    def __bool__(self) -> bool:
        raise self._too_early()

    def __str__(self) -> str:
        raise self._too_early()

    def _too_early(self) -> InvalidTask:
        return InvalidTask(f"{self!r} has no value yet. Pass it to .step() of a function that uses the value")


_ADVICE: dict[type | tuple[type, ...], str] = {
    Enum: "Pass its .value",
    (date, time): "Pass its .isoformat()",
    (set, frozenset): "Pass sorted(value)",
    (bytes, bytearray): "Decode it, or encode it with base64",
    Mapping: "Pass dict(value)",
    tuple: "Pass list(value) or, for a named tuple, its ._asdict()",
    # str(value) returns Django's SafeString unchanged.
    str: 'Pass "".join(value)',
    **{plain: f"Pass {plain.__name__}(value)" for plain in (int, float, list)},
}
_SURROGATE = re.compile("[\ud800-\udfff]")
"""Matches half of a character. Python makes these of bytes that are not UTF-8, as in file names."""


def check_arguments(args: Any, kwargs: Any, where: str = "") -> None:
    """Raise InvalidTask if JSON would change an argument. `where` is put before its name in the message.

    The one documented change is allowed: a plain tuple becomes a list.
    """
    # The API reports `args` and `kwargs` of other types.
    args, kwargs = args if isinstance(args, list | tuple) else (), dict(kwargs) if isinstance(kwargs, Mapping) else {}
    try:
        for number, value in enumerate(args):
            _check(value, f"{where}args[{number}]")
        _check(kwargs, f"{where}kwargs")
    except RecursionError:
        raise InvalidTask(f"{where}args, kwargs: a value contains itself, or is nested too deeply") from None
    size = len(json.dumps([args, kwargs], ensure_ascii=False, separators=(",", ":")).encode(errors="replace"))
    if size > MAX_BYTES:
        raise InvalidTask(
            f"{where}the arguments have {size:,} bytes as JSON; at most {MAX_BYTES:,} are taken. "
            "Store the data where the function can read it, and pass its id or path"
        )


def check_items(items: list[Any], where: str) -> None:
    """Like `check_arguments`, for the items of `map`."""
    if len(items) > MAX_ITEMS:
        raise InvalidTask(f"{where}`map` takes at most {MAX_ITEMS:,} items. Pass lists of several values as items")
    try:
        _check(items, f"{where}items")
    except RecursionError:
        raise InvalidTask(f"{where}items: a value contains itself, or is nested too deeply") from None


def _check(value: Any, where: str) -> None:
    kind = type(value)
    if kind in (dict, OrderedDict):
        for key, item in value.items():
            if type(key) is not str:
                plain = '"".join(key)' if isinstance(key, str) else "str(key)"
                raise _refused(where, f"the key {key!r:.50} is not plain text, and JSON has no other keys. Use {plain}")
            _check(item, f"{where}[{key!r:.50}]")
    elif kind in (list, tuple):
        for number, item in enumerate(value):
            _check(item, f"{where}[{number}]")
    else:
        _check_single(value, where)


def _check_single(value: Any, where: str) -> None:
    if isinstance(value, Placeholder):
        raise _refused(where, f"{value!r} has no value yet. Pass it to .step() as a whole argument, not inside another")
    kind = type(value)
    if kind is str and not value.isascii() and _SURROGATE.search(value):
        raise _refused(where, "the text is not valid Unicode. Encode it with os.fsencode, and then with base64")
    if kind is float and not math.isfinite(value):
        raise _refused(where, f"JSON has no number {value}. Pass None or text instead")
    if value is not None and kind not in (str, int, float, bool):
        usual = "Pass text, numbers, booleans, None, and lists and dicts of them; for an object, its id"
        advice = next((text for kinds, text in _ADVICE.items() if isinstance(value, kinds)), usual)
        raise _refused(where, f"arguments are sent as JSON, which has no type {kind.__name__}. {advice}")


def _refused(where: str, problem: str) -> InvalidTask:
    return InvalidTask(f"{where[:200]}: {problem}")
