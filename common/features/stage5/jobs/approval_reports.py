"""Reports on the approvals of a run: what waits, and who has decided."""

import json
from collections.abc import Mapping
from typing import Any

from common.features.stage5.jobs.approval import EXPIRED, REJECTED, WAITING, waiting_text
from common.text.phrases import Phrase, phrase


def decode_decisions(lines: str | None) -> list[dict[str, Any]]:
    """Read the field `decisions` of a workflow (decide.lua)."""
    decisions = [{"comment": None, **json.loads(line)} for line in (lines or "").split("\n") if line]
    return [{name: value for name, value in made.items() if name != "rule"} for made in decisions]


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


def why_retry_waits(run: Mapping[str, Any] | None) -> str:
    """Return the reason for a refused retry if a rollback or clean-up of this workflow awaits approval; or ''."""
    tasks = run["tasks"] if run else ()
    if any(task["status"] in ("FAILED", "CANCELLED") for task in tasks):
        for task in tasks:
            if task.get("approval") == WAITING and task.get("when") in ("failure", "always"):
                step = task["name"].partition(".")[0]
                return f"{step} waits for an approval. Have it approved or rejected, and retry when it has ended"
    return ""
