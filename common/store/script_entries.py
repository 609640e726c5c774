"""Passes audit entries to the script that creates their tasks, so that both are stored in one step."""

from collections.abc import Sequence
from contextvars import ContextVar
from dataclasses import dataclass
from typing import Literal

UNAUDITED = "UNAUDITED"
"""The third value of the answer OK, if the script could not add the entry."""


@dataclass(slots=True)
class ScriptEntries:
    """The entries of one operation."""

    encoded: str
    """The JSON that scripts/lib/audit.lua reads."""
    state: Literal["offered", "taken", "declined"] = "offered"
    """While they are `offered`, no script has run. If they are `declined`, the operation adds them after its change."""


offered_entries = ContextVar[ScriptEntries | None]("offered_entries", default=None)
"""The entries of the operation that this thread is running; see AuditRecorder.record_change."""


def take_entries() -> str:
    """Return the offered entries as an argument for a script; '' if there are none."""
    entries = offered_entries.get()
    if entries is None:
        return ""
    entries.state = "taken"
    return entries.encoded


def decline_entries() -> None:
    """Leave the offered entries to the operation."""
    if entries := offered_entries.get():
        entries.state = "declined"


def return_unwritten_entries(replies: Sequence[list[str]]) -> None:
    """Decline the entries if the script could not add them, and remove that note from its replies."""
    for reply in replies:
        if reply[2:] == [UNAUDITED]:
            decline_entries()
            reply.pop()
