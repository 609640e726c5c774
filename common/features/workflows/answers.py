"""The JSON that the operations on workflows return. Rare fields are left out while they are empty. Internal."""

from collections.abc import Mapping
from typing import Any, TypedDict, final

from common.features.stage5.jobs.answers import JobRunDocument
from common.features.stage5.manual_waits import ManualWait


class StepDocument(TypedDict, total=False):
    """A task of a workflow, or a step; see steps.py."""

    name: str
    taskId: str
    status: str
    when: str
    needs: list[str]
    attempt: int
    agent: str | None
    startedAt: str | None
    finishedAt: str | None
    error: str | None
    waitsFor: str | None
    skipped: bool
    warnings: list[dict[str, str]]
    approval: str
    title: str
    behind: str
    waitsForRate: str
    child: str
    value: str
    silent: bool
    failureAllowed: bool
    held: bool
    progress: Mapping[str, object]
    # Only in a fan-out:
    counts: Mapping[str, int]
    tasks: list["StepDocument"]
    page: int
    pages: int


@final
class WorkflowDocument(TypedDict, total=False):
    """A workflow. It has either `tasks` or `steps`, and in a list neither."""

    workflowId: str
    name: str
    status: str
    project: str
    createdAt: str
    createdBy: str
    startedAt: str | None
    finishedAt: str | None
    manualWaits: list[ManualWait]
    lateAt: str | None
    cancelled: bool
    late: bool
    waitsForApproval: bool
    job: JobRunDocument | None
    warnings: list[dict[str, str]]
    counts: Mapping[str, int]
    each: dict[str, dict[str, Any]]
    decisions: list[dict[str, Any]]
    parent: str
    machine: str
    inFamily: bool
    submittedBy: str | None
    tasks: list[StepDocument]
    steps: list[StepDocument]
    # Only in the console's list of runs:
    failedTask: str | None
    agents: list[str]
