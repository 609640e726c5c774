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
    followers: list[str]
    """The jobs that start after a success, directly or through others."""
    warnings: list[str]


class RerunStarted(TypedDict):
    """The new run."""

    workflowId: str
    existed: bool
    """Whether an earlier request has started it."""
    warnings: list[str]
