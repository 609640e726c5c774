"""Finds the columns of a table that would say the same in each row."""

from collections.abc import Iterable
from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Column:
    """If a column is not shown, `shared` is the value that all rows have."""

    is_shown: bool
    shared: object = None


def column_of(cells: Iterable[object]) -> Column:
    """Return the column with these values. It is not shown if it is empty, or repeats one value."""
    values = list(cells)
    if not any(values):
        return Column(is_shown=False)
    first, *others = values
    if others and all(value == first for value in others):
        return Column(is_shown=False, shared=first)
    return Column(is_shown=True)
