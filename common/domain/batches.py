"""Splits many items into batches."""

from collections.abc import Iterable, Iterator
from itertools import islice


def batches[T](items: Iterable[T], size: int) -> Iterator[list[T]]:
    """Yield the items in lists of this size; the last can be shorter."""
    remaining = iter(items)
    while batch := list(islice(remaining, size)):
        yield batch
