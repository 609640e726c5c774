"""The JSON that tasks and workflows have as runs of a job. Internal."""

from typing import Any, TypedDict


class ApprovalDocument(TypedDict, total=False):
    """The approval that a task needs, and its state."""

    state: str
    role: str
    scope: str
    within: float
    askedAt: str | None
    until: str | None
    decidedBy: str | None
    decidedAt: str | None
    comment: str | None
    retriedBy: str | None
    scheduledBy: list[str]
    writtenBy: list[str]


class RunOrigin(TypedDict, total=False):
    """The job, revision and parameters of a run."""

    jobId: str
    number: int | None
    revision: int
    commit: str
    params: dict[str, Any]
    startedBy: str


class JobRunDocument(RunOrigin, total=False):
    """The field `job` of a task or workflow."""

    approval: ApprovalDocument
    retried: bool
