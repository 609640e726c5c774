"""The state of the approval of a job's task."""

import json
from typing import Any

from common.text.phrases import phrase

LATER, WAITING, APPROVED, REJECTED, EXPIRED, WITHDRAWN = "later waiting approved rejected expired withdrawn".split()  # noqa: SIM905
_EMPTY = dict.fromkeys(("askedAt", "until", "decidedBy", "decidedAt", "comment", "retriedBy"))


def decode_approval(text: str, status: str) -> dict[str, Any]:
    """Read the field `approval` of a task with this status (approvals.lua). Raises ValueError and TypeError."""
    found: dict[str, Any] = {"state": LATER, **_EMPTY, "scheduledBy": [], "writtenBy": [], **json.loads(text)}
    found.pop("work", None)
    found.pop("behindGate", None)
    if status != "PENDING" and found["state"] in (LATER, WAITING):
        found["state"] = WITHDRAWN
    return found


def waiting_text(role: str) -> str:
    """Return why a task waits that is not approved."""
    if role == "operator":
        return phrase("approval.operator", "waits for approval by another operator")
    return phrase("approval.admin", "waits for approval by another admin")
