"""The JSON that tasks and workflows have as runs of a job."""

from typing import Annotated, Any, NotRequired, TypedDict

from dts_client.json_types import ApiField


class ApprovalDocument(TypedDict, total=False):
    """The approval that a task needs, and its state."""

    state: str
    role: str
    within: float
    scope: str
    askedAt: str | None
    until: str | None
    decidedBy: str | None
    decidedAt: str | None
    comment: str | None
    retriedBy: str | None
    scheduledBy: list[str]
    writtenBy: Annotated[list[str], ApiField(default_factory=list)]


class RunOrigin(TypedDict, total=False):
    """The job, revision and parameters of a run."""

    jobId: str
    number: NotRequired[int | None]
    """Counts the runs of the job from 1. Null for runs from before 0.7.0."""
    revision: int
    commit: NotRequired[str]
    """The git commit of the revision, with -dirty if the applied files differed from it."""
    params: dict[str, Any]
    startedBy: str


class RerunOf(TypedDict):
    """The run that this one repeats from a step."""

    workflowId: str
    name: str
    """Like release#42."""
    steps: list[str]
    """The steps from which it runs again."""
    reused: list[str]
    waived: list[str]


class JobRunDocument(RunOrigin, total=False):
    """The field `job` of a task or workflow."""

    retried: Annotated[bool, ApiField(default=False)]
    """Whether somebody has retried it. Automatic retries don't count."""
    doneBy: NotRequired[str]
    """Of a failed run that is read alone: the run that has done the same work, like settle#4."""
    approval: ApprovalDocument
    rerunOf: NotRequired[RerunOf]
    """Only in a workflow that runs again from a step."""


class RetryCheck(TypedDict):
    """What somebody who retries a task or workflow should know. Empty values mean that nothing was found."""

    id: str
    jobId: str
    """Its job, unless it is only a step."""
    doneBy: str
    """The other run that has done the same work, like settle#4."""
    warnings: list[str]
    obstacle: str
    """Why it can't start now."""
