"""Passes audit entries to the script that creates their tasks, so that both are stored in one step. Internal."""

from collections.abc import Sequence
from contextvars import ContextVar
from dataclasses import dataclass

UNAUDITED = "UNAUDITED"
"""The third value of the answer OK, if the script could not add the entry."""


@dataclass(slots=True)
class ScriptEntries:
    """The entries of one operation."""

    encoded: str
    """The JSON that scripts/lib/audit.lua reads."""
    is_taken: bool = False
    """Whether a script adds the entries. If none does, the operation adds them after its change."""


offered_entries = ContextVar[ScriptEntries | None]("offered_entries", default=None)
"""The entries of the operation that this thread is running; see AuditRecorder.record_change."""


def take_entries() -> str:
    """Return the offered entries as an argument for a script; '' if there are none."""
    entries = offered_entries.get()
    if entries is None:
        return ""
    entries.is_taken = True
    return entries.encoded


def return_unwritten_entries(replies: Sequence[list[str]]) -> None:
    """Leave the entries to the operation if the script could not add them, and remove that note from its replies."""
    entries = offered_entries.get()
    for reply in replies:
        if entries and reply[2:] == [UNAUDITED]:
            entries.is_taken = False
            reply.pop()
