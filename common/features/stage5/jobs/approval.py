"""How the approval of a job's task stands, and the texts for it. Internal."""

import json
from collections.abc import Iterable, Mapping
from typing import Any

from common.text.phrases import Phrase, phrase

LATER, WAITING, APPROVED, REJECTED, EXPIRED, WITHDRAWN = "later waiting approved rejected expired withdrawn".split()  # noqa: SIM905
LONGEST, LONGEST_WRITTEN, EXCERPT = 10_000, 200_000, 200
"""An approver sees up to LONGEST characters of a step's parameter, and LONGEST_WRITTEN of another variable or keyword
argument. Of a longer value, the first EXCERPT characters are shown."""
_EMPTY = dict.fromkeys(("askedAt", "until", "decidedBy", "decidedAt", "comment", "retriedBy"))


def decode_approval(text: str, status: str) -> dict[str, Any]:
    """Read the field `approval` of a task with this status (approvals.lua). Raises ValueError and TypeError."""
    found: dict[str, Any] = {"state": LATER, **_EMPTY, "scheduledBy": [], "writtenBy": [], **json.loads(text)}
    found.pop("work", None)
    found.pop("behindGate", None)
    if status != "PENDING" and found["state"] in (LATER, WAITING):
        found["state"] = WITHDRAWN
    return found


def decode_decisions(lines: str | None) -> list[dict[str, Any]]:
    """Read the field `decisions` of a workflow (decide.lua)."""
    decisions = [{"comment": None, **json.loads(line)} for line in (lines or "").split("\n") if line]
    return [{name: value for name, value in made.items() if name != "rule"} for made in decisions]


def decisions_in(history: Iterable[Mapping[str, Any]]) -> list[dict[str, Any]]:
    """Return the decisions in the history of a task without a workflow."""
    states = {"approve": APPROVED, "reject": REJECTED}
    return [
        {"state": states[entry["verb"]], "decidedBy": entry["by"], "decidedAt": entry["at"]}
        | {"comment": entry.get("comment"), "workflowId": None, "step": ""}
        for entry in history
        if entry["verb"] in states
    ]


def decision_text(decision: Mapping[str, Any]) -> str:
    """Return a decision as one line for a terminal."""
    made = (
        f"{decision['step'] or 'the run'} was {decision['state']} by {decision['decidedBy']} at {decision['decidedAt']}"
    )
    return f"{made}: {decision['comment']}" if decision["comment"] else made


def has_open_request(fields: Mapping[str, str]) -> bool:
    """Return whether the task with this hash waits for a decision. No comment can match: JSON escapes its quotes."""
    return fields.get("status") == "PENDING" and '"state":"waiting"' in fields.get("approval", "")


def waits_for_approval(document: Mapping[str, Any]) -> bool:
    """Return whether the run, task, workflow or step with this document has an open request."""
    of_task = (document.get("job") or {}).get("approval") or {}
    return bool(document.get("waitsForApproval")) or WAITING in (of_task.get("state"), document.get("approval"))


def waiting_text(role: str) -> str:
    """Return why a task waits that is not approved."""
    if role == "operator":
        return phrase("approval.operator", "waits for approval by another operator")
    return phrase("approval.admin", "waits for approval by another admin")


def expired_text(error: str, deadline: str, approval: Mapping[str, Any] | None) -> str:
    """Return the error of a task with the reason EXPIRED, with its id."""
    if approval and approval["state"] == EXPIRED:
        return Phrase(error, "approval.expired", deadline)
    return Phrase(error, "expired", deadline)


def approval_decision(task_id: str, approval: Mapping[str, Any], status: str) -> dict[str, Any] | None:
    """Return what `dts get --explain` shows, if the approval is the reason why the task waits or has ended."""
    if approval["state"] == WAITING:
        command = f"dts approve {task_id}"
        return {"because": waiting_text(approval["role"]), "approver": command, "until": approval["until"]}
    if approval["state"] == REJECTED and status != "PENDING":
        because = phrase("approval.rejected", "rejected by {}", approval["decidedBy"])
        return {"because": because, "at": approval["decidedAt"], "comment": approval["comment"]}
    return None


def shortened(value: object, note: str = "{n} characters", longest: int = LONGEST) -> object:
    """Return a value, or the start of a long one with a note. In the note, {n} stands for the value's length."""
    text = value if isinstance(value, str) else json.dumps(value, ensure_ascii=False)
    return value if len(text) <= longest else f"{text[:EXCERPT]}... ({note.format(n=f'{len(text):,}')})"


def with_short_values(task: Mapping[str, Any], note: str) -> dict[str, Any]:
    """Return a task of a request as people see it: its long values are `shortened`, and its command is whole."""
    params = task.get("step", {}).get("params", {})
    shown = dict(task)
    for field, passed in (("kwargs", set(params)), ("env", {f"PARAM_{name.upper()}" for name in params})):
        shown[field] = {
            name: shortened(value, note, LONGEST if name in passed else LONGEST_WRITTEN)
            for name, value in task.get(field, {}).items()
        }
    return shown


def why_retry_waits(run: Mapping[str, Any] | None) -> str:
    """Return the reason for a refused retry if a rollback or clean-up of this workflow awaits approval; or ''."""
    tasks = run["tasks"] if run else ()
    if any(task["status"] in ("FAILED", "CANCELLED") for task in tasks):
        for task in tasks:
            if task.get("approval") == WAITING and task.get("when") in ("failure", "always"):
                step = task["name"].partition(".")[0]
                return f"{step} waits for an approval. Have it approved or rejected, and retry when it has ended"
    return ""
