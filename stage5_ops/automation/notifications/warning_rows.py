"""Decides who gets the event `warning`: once for a workflow, and once for a row of such runs. Internal."""

from collections.abc import Sequence
from hashlib import sha256

from common.domain.notify import Notify
from common.domain.stage5.run_warnings import LEFT_OUT, Warnings

WARNED = "warned"
"""The field of a schedule or job with the losses that were reported in this row of runs."""


def warning_receivers(receivers: Sequence[Notify]) -> list[Notify]:
    """Return those that get warnings. Who wants to know of failures wants to know of these too."""
    return [receiver for receiver in receivers if "warning" in receiver.on or "failed" in receiver.on]


def update_row(row: str | None, warnings: Warnings) -> tuple[str, bool]:
    """Return the row after one more run, and whether that run has a new loss. A run without warnings ends the row.

    Another machine is a new loss. Another file is not, because the names of files often contain the date.
    """
    known = set((row or "").split())
    losses = {_digest(warning.message if warning.kind == LEFT_OUT else warning.kind) for warning in warnings}
    return " ".join(sorted(known | losses)) if losses else "", not losses <= known


def receiver_mark(receiver: Notify) -> str:
    """Return the field of a workflow which says that one of its tasks has warned this receiver."""
    return f"{WARNED}:{_digest(receiver.url)}"


def _digest(text: str) -> str:
    return sha256(text.encode(errors="replace")).hexdigest()[:12]
