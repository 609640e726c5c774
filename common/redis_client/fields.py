"""Declares the fields of a stored hash with their types.

Each kind of record has one class, like StoredWorkflow, that declares its fields:

    created_at = text_field("createdAt")

`stored.created_at` is then the value in one hash, and `StoredWorkflow.created_at` names the field in a request.
This module must not import redis, because joined agents load it.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Protocol, Self, overload


class Stored(Protocol):
    """A record that has the fields of its hash as text."""

    @property
    def fields(self) -> Mapping[str, str]: ...


@dataclass(frozen=True)
class Field[T_co]:
    """A field of a hash. If it was not read, it has the same value as if the hash lacked it."""

    name: str
    parse: Callable[[str | None], T_co]
    """Converts the stored text, or None if the hash lacks the field."""

    @overload
    def __get__(self, stored: None, owner: type) -> Self: ...
    @overload
    def __get__(self, stored: Stored, owner: type) -> T_co: ...
    def __get__(self, stored: Stored | None, owner: type) -> Self | T_co:
        """Return the parsed value on a record, or this descriptor itself on the record's class."""
        if stored is None:
            return self
        return self.parse(stored.fields.get(self.name))


def text_field(name: str) -> Field[str]:
    """Declare a text that is '' if the hash lacks it."""
    return Field(name, lambda value: value or "")


def optional_field(name: str) -> Field[str | None]:
    """Declare a text that is None if the hash lacks it, because '' has a meaning of its own."""
    return Field(name, lambda value: value)


def required_field(name: str) -> Field[str]:
    """Declare a text that every valid hash has. Reading it from another one raises KeyError."""

    def parse(value: str | None) -> str:
        if value is None:
            raise KeyError(name)
        return value

    return Field(name, parse)


def number_field(name: str) -> Field[int]:
    """Declare an integer that is 0 if the hash lacks it. Reading an invalid one raises ValueError."""
    return Field(name, lambda value: int(value or 0))


def flag_field(name: str) -> Field[bool]:
    """Declare a field that is true if its text is "1"."""
    return Field(name, lambda value: value == "1")


def mark_field(name: str) -> Field[bool]:
    """Declare a field that is true if the hash has it, whatever its text."""
    return Field(name, lambda value: value is not None)


def names_of(fields: Iterable[Field[object]]) -> list[str]:
    """Return the arguments of an HMGET for these fields."""
    return [field.name for field in fields]


def decode_row(fields: Sequence[Field[object]], row: Any) -> dict[str, str]:
    """Convert the reply to an HMGET for these fields. Missing fields are left out; an error has none."""
    values = () if isinstance(row, Exception) else row
    return {field.name: value for field, value in zip(fields, values, strict=False) if value is not None}
