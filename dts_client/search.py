"""Match: what a search in the output of tasks finds."""

from collections.abc import Sequence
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


def unreadable_message(task_ids: Sequence[str]) -> str:
    """Return the message for a search that could not read the logs of these tasks."""
    more = f" and {len(task_ids) - 5} more" if task_ids[5:] else ""
    return (
        f"The search is incomplete. These tasks have a missing or damaged log: {', '.join(task_ids[:5])}{more}. "
        "Check the server's DTS_ARCHIVE_FILES, or restore a backup."
    )
