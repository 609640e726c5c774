"""A decorator of version 0.2.0, which other programs may still import. dts does not use it."""

from typing import TypeVar

T = TypeVar("T")


def quickly_made(frozen: type[T]) -> type[T]:
    """Return the class unchanged."""
    return frozen
