"""The format of the tables in this folder. Each file has a list TABLES, which test_every_field.py runs."""

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from pydantic import BaseModel

from common.features.admission.mistake import Mistake

Fields = Mapping[str, Any]


@dataclass(frozen=True)
class Warned:
    """A check finds a Mistake or Advice with `text` in the fields `wrong`, and nothing in the fields `right`."""

    field: str
    wrong: Fields
    text: str
    right: Fields


class Refused(Warned):
    """Like Warned, but already the model raises an error for the fields `wrong`."""


@dataclass(frozen=True)
class Counts:
    """The field needs no check of the definition: it always counts, or dts reports later that it doesn't."""

    field: str
    reason: str


@dataclass(frozen=True)
class Table:
    """Each of the `fields` needs a row. `check` puts a row's fields into a valid definition, and checks that."""

    name: str
    fields: Collection[str]
    check: Callable[[Fields], Iterable[Mistake]]
    rows: Sequence[Warned | Counts]


def fields_of(model: type[BaseModel], *covered: type[BaseModel]) -> set[str]:
    """Return the JSON names of a model's fields, except those of the `covered` models, which have their own tables."""
    return {info.alias or name for name, info in model.model_fields.items()}.difference(*map(fields_of, covered))
