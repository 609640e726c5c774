"""The JSON of the operations on reruns."""

from typing import TypedDict


class RerunPlan(TypedDict):
    """What a new run from these steps would do."""

    name: str
    """The earlier run, like release#42."""
    plannedAt: str
    """Its scheduled time, or else its creation."""
    revision: int
    """The newest revision of its job."""
    runs: list[str]
    """The named steps, and all steps after them."""
    reused: list[str]
    """The steps that end as they did in the earlier run."""
    waived: list[str]
    """The steps that did not succeed, and are left out."""
    approvals: list[str]
    """The reused steps that have an approval. Because of them, the new run asks for a new one before anything runs."""
    followers: list[str]
    """The jobs that start after a success, directly or through others."""
    warnings: list[str]


class RerunStart(TypedDict):
    """Where a new run can start, if somebody wants it to start from certain steps."""

    steps: list[str]
    """Those steps, and the others that must run with them. Empty if it is refused."""
    refusal: str


class RerunStarted(TypedDict):
    """The new run."""

    workflowId: str
    existed: bool
    """Whether an earlier request has started it."""
    warnings: list[str]
