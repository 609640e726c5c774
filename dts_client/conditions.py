"""Compares a value with the `equals` or the pointer of a reference, for the server and for the test mode."""

import json
import re
from contextlib import suppress

LONGEST = 60
"""The most characters of a value that a message shows."""
_BOOLEANS = {"true": True, "yes": True, "on": True, "false": False, "no": False, "off": False}
_TYPES = {str: "text", bool: "boolean", int: "number", float: "number", list: "list", dict: "object"}
MISMATCH = "onlyIf: the value is {} ({}), but `equals` is {} ({}); give both the same type"
NOT_MISMATCH = "onlyIf: the value is {} ({}), but `notEquals` is {} ({}); give both the same type"
WRONG_SHAPE = "{}, because a value of the type {} can't have the part {}; correct `at`"


def matches(value: object, equals: object) -> bool | None:
    """Return whether they are equal. White space around a text does not count.

    Returns None if they differ only in their type, or if the value is a list or an object, which can never be equal.
    """
    if type_name(value) == type_name(equals):
        return value == equals or (isinstance(value, str) and value.strip() == str(equals).strip())
    return None if isinstance(value, list | dict) or _meaning(value) == _meaning(equals) else False


def differs(value: object, other: object) -> bool | None:
    """Return the opposite of `matches`, or None where that does."""
    equal = matches(value, other)
    return None if equal is None else not equal


def can_have(value: object, part: str) -> bool:
    """Return whether one part of a pointer fits the type of a value. A null may stand for any type."""
    return bool(re.fullmatch("0|[1-9][0-9]*", part)) if isinstance(value, list) else isinstance(value, dict | None)


def type_name(value: object) -> str:
    """Return the type of a JSON value, as messages name it."""
    return _TYPES.get(type(value), "null")


def quoted(value: object) -> str:
    """Return a value as one short line of JSON, with escapes for invisible characters."""
    text = json.dumps(value, ensure_ascii=False)
    text = text if len(text) <= LONGEST else f"{text[:LONGEST]}..."
    return "".join(character if character.isprintable() else json.dumps(character)[1:-1] for character in text)


def _meaning(value: object) -> object:
    """Return the number or boolean that a text spells, and any other value as it is."""
    if not isinstance(value, str):
        return value
    for number in (int, float):
        with suppress(ValueError):
            return number(value)
    return _BOOLEANS.get(value.strip().lower(), value)
