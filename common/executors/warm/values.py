"""Converts what a function returned to JSON, or says why its caller would not get the same value back."""

from __future__ import annotations

from _json import encode_basestring, encode_basestring_ascii, make_encoder

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any

DEEPEST = 100
"""How many lists and dicts a returned value may have inside each other."""
WITH_RETURNS = 4 * 1_048_576
"""common.domain.result.LARGEST_RETURN, which the process of a call can't import."""
_INFINITY = float("inf")


def to_json(value: Any, *, ascii_only: bool = False) -> str:
    """Do what json.dumps does. The module json would take a megabyte."""
    # Most functions return nothing or a number. The encoder would write to many pages of memory.
    if value is None:
        return "null"
    if type(value) is int:
        return repr(value)
    quoted = encode_basestring_ascii if ascii_only else encode_basestring
    return "".join(make_encoder(None, repr, quoted, None, ":", ",", False, False, False)(value, 0))


def returned_json(value: Any, most: int) -> str:
    """Return the value as JSON of at most `most` bytes. Raises ValueError, whose text says what to return instead."""
    _check(value, ())
    text = to_json(value)
    try:
        size = len(text.encode())
    except UnicodeEncodeError:
        raise ValueError("it has text that is not valid Unicode. Decode bytes with errors='replace'") from None
    if size > most:
        advice = "Save it, and return where" + (", or set `returns: json` (stage 5)" if size <= WITH_RETURNS else "")
        raise ValueError(f"it is {size:,} bytes of JSON, and at most {most:,} are taken. {advice}")
    return text


def _check(value: Any, path: tuple[Any, ...]) -> None:
    """Subclasses like Counter or IntEnum pass, because the plain value that the caller gets is equal to them."""
    if value is None or isinstance(value, (str, int)):
        return
    if isinstance(value, float):
        if not -_INFINITY < value < _INFINITY:
            raise _error(path, f"JSON has no number {float(value)}. Return None or text instead")
        return
    if len(path) >= DEEPEST:
        raise ValueError(f"it contains itself, or is nested more than {DEEPEST} levels deep")
    for key, item in _items(value, path):
        _check(item, (*path, key))


def _items(value: Any, path: tuple[Any, ...]) -> Any:
    if isinstance(value, dict):
        for key in value:
            if not isinstance(key, str):
                raise _error(path, f"a key is of type {type(key).__name__}, but JSON has only text. Use str(key)")
        return value.items()
    if isinstance(value, tuple) and hasattr(value, "_fields"):
        raise _error(path, "a named tuple would lose its names. Return its _asdict()")
    if isinstance(value, (list, tuple)):
        return enumerate(value)
    advice = "Return text, numbers, booleans, None, and lists and dicts of them"
    if hasattr(value, "isoformat"):
        advice = "Return its isoformat()"
    elif type(value).__name__ in ("generator", "async_generator"):
        advice = "Its code has not run. Return a list instead"
    raise _error(path, f"Object of type {type(value).__name__} is not JSON serializable. {advice}")


def _error(path: tuple[Any, ...], problem: str) -> ValueError:
    where = "".join(f"[{key!r:.40}]" for key in path)[:200]
    return ValueError(f"value{where}: {problem}" if where else problem)
