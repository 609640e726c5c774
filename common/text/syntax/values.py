"""What both parsers share: their limits, their error, and values that keep the text as it was typed."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Self

from common.text.phrases import Phrase, phrase

MAX_DEPTH = 200
"""How deeply lists and objects may be nested. pydantic's JSON parser has the same limit."""
TOO_DEEP = Phrase(
    f"lists and objects are nested more than {MAX_DEPTH} levels deep; use fewer levels", "document.deep", MAX_DEPTH
)
_RENAME = phrase("syntax.rename", "remove or rename one")


class BadSyntax(ValueError):
    """A text can't be parsed. The message says where, and what to write instead."""

    def __init__(self, line: int, advice: str, column: int = 0) -> None:
        location = (
            phrase("syntax.column", "line {}, column {}", line, column)
            if column
            else phrase("syntax.line", "line {}", line)
        )
        super().__init__(phrase("syntax.error", "{}: {}", location, advice))


class DuplicateKey(BadSyntax):
    """An object has a key twice, so one of its values would be lost."""

    def __init__(self, key: str, line: int, first: int, advice: str = _RENAME) -> None:
        also = phrase("syntax.first", " (first in line {})", first) if first != line else ""
        super().__init__(line, phrase("syntax.twice", "the key {} occurs twice{}; {}", repr(key[:50]), also, advice))


@dataclass(frozen=True, slots=True)
class UnquotedScalar:
    """A YAML scalar like 1.10 or true. Its field decides whether the text or the value is meant."""

    text: str
    value: bool | int | float | None

    def __repr__(self) -> str:
        return self.text


class TypedFloat(float):
    """A JSON number that prints as it was typed: 1.10, not 1.1."""

    text: str

    def __new__(cls, text: str) -> Self:
        number = super().__new__(cls, text)
        number.text = text
        return number

    def __str__(self) -> str:
        return self.text


class LocatedMapping(dict[str, Any]):
    """A YAML mapping that knows the line of each key."""

    def __init__(self) -> None:
        super().__init__()
        self.lines: dict[str, int] = {}


def to_plain(value: Any) -> Any:
    """Return a copy that has only the usual types of JSON."""
    if isinstance(value, dict):
        return {key: to_plain(item) for key, item in value.items()}
    if isinstance(value, list):
        return [to_plain(item) for item in value]
    if isinstance(value, TypedFloat):
        return float(value)
    return value.value if isinstance(value, UnquotedScalar) else value


def without_keys(values: Mapping[str, Any], keys: frozenset[str]) -> LocatedMapping:
    """Return a copy of a mapping without these keys, and with the lines of the others."""
    rest = LocatedMapping()
    rest.update((key, value) for key, value in values.items() if key not in keys)
    rest.lines = getattr(values, "lines", {})
    return rest


def line_of(values: Any, path: tuple[str | int, ...]) -> int:
    """Return the line of the last key on the path that is in a YAML file, or 0."""
    line = 0
    for key in path:
        if not isinstance(values, LocatedMapping) or key not in values:
            break
        line, values = values.lines.get(str(key), line), values[str(key)]
    return line
