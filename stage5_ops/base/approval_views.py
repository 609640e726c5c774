"""What commands and pages show of requests for approval, and of their decisions."""

import json
from collections.abc import Iterable, Mapping
from typing import Any

from common.features.stage5.jobs.approval import APPROVED, REJECTED

LONGEST, LONGEST_WRITTEN, EXCERPT = 10_000, 200_000, 200
"""An approver sees up to LONGEST characters of a step's parameter, and LONGEST_WRITTEN of another variable or keyword
argument. Of a longer value, the first EXCERPT characters are shown."""


def decisions_in(history: Iterable[Mapping[str, Any]]) -> list[dict[str, Any]]:
    """Return the decisions in the history of a task without a workflow."""
    states = {"approve": APPROVED, "reject": REJECTED}
    return [
        {"state": states[entry["verb"]], "decidedBy": entry["by"], "decidedAt": entry["at"]}
        | {"comment": entry.get("comment"), "workflowId": None, "step": ""}
        for entry in history
        if entry["verb"] in states
    ]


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
