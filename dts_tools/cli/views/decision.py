"""Prints the scheduler's decision about a task: why it is on its agent, or why it waits."""

from collections.abc import Iterator, Mapping
from typing import Any


def decision_details(decision: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
    """Return the decision as names and values, to be printed."""
    for name in (
        "chosen",
        "by",
        "at",
        "strategy",
        "because",
        "heldBy",
        "comment",
        "approver",
        "unreachableSince",
        "until",
        "expires",
        "lateAt",
        "lateSince",
    ):
        if decision.get(name):
            yield name, str(decision[name])
    candidates = decision.get("candidates")
    for agent, standing in candidates.items() if isinstance(candidates, Mapping) else ():
        yield f"  {agent}", str(standing)
    if decision.get("others"):
        yield "  others", str(decision["others"])
