"""Match: what a search in the output of tasks finds."""

from dataclasses import dataclass
from typing import Generic, TypeVar

T = TypeVar("T")


@dataclass(frozen=True, slots=True)
class Match(Generic[T]):
    """A task, and the last line of its output that contains the text. `line[start:end]` is that text."""

    task: T
    attempt: int
    line: str
    """Without colours. A long line is shortened around the match, with … at the cuts."""
    start: int
    end: int
