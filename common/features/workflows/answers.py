"""The JSON that the operations on workflows return. Rare fields are left out while they are empty."""

from collections.abc import Mapping
from typing import Annotated, Any, NotRequired, TypedDict, final

from common.features.stage5.jobs.answers import JobRunDocument
from common.features.stage5.manual_waits import ManualWait
from dts_client.json_types import ApiField


class StepDocument(TypedDict, total=False):
    """A task of a workflow, or a step; see steps.py."""

    name: str
    taskId: str
    status: str
    needs: list[str]
    when: str
    attempt: int
    agent: str | None
    startedAt: str | None
    finishedAt: str | None
    error: str | None
    skipped: bool
    waitsFor: str | None
    """The name of a task that this task needs, and that has not ended."""
    approval: str
    warnings: list[dict[str, str]]
    displayName: NotRequired[str]
    """The `name` in the definition of the step, if it has one."""
    title: NotRequired[str]
    """The task's machine, or the beginning of its item."""
    progress: Mapping[str, object]
    silent: Annotated[bool, ApiField(default=False)]
    """Whether a task with a title succeeded without output, so that there is no log to read."""
    failureAllowed: Annotated[bool, ApiField(default=False)]
    """Whether the task has failed, and its `allowFailure` has made that a warning of the workflow."""
    held: Annotated[bool, ApiField(default=False)]
    """Whether the task waits only because of `atOnce`."""
    behind: NotRequired[str]
    """If runs must not overlap: the run that the task waits for, like release#41."""
    waitsForRate: NotRequired[str]
    """The rate that the task waits for, like "bank (10/m)". The task's own `waiting` says about how long."""
    earlierStart: NotRequired[str]
    """If the task ran before a manual retry, and has not started since: when that was."""
    earlierStatus: NotRequired[str]
    """How that attempt ended, if that is known."""
    child: NotRequired[str]
    """The id of the workflow that the task started."""
    value: NotRequired[str]
    """With `values`: the beginning of the value that the task returned, as JSON text."""
    # Only in a fan-out:
    counts: NotRequired[Mapping[str, int]]
    """The tasks of a fan-out by state: failed, running, cancelled, succeeded, waiting, skipped."""
    tasks: list[StepDocument]
    """One page of the fan-out's tasks, ordered by state as in `counts`."""
    page: NotRequired[int]
    pages: NotRequired[int]


@final
class WorkflowDocument(TypedDict, total=False):
    """A workflow. It has either `tasks` or `steps`, and in a list neither."""

    workflowId: str
    name: NotRequired[str]
    """The Python functions that it calls, for display. Only if its id was generated, and it is not a job's run."""
    status: str
    cancelled: bool
    project: Annotated[str, ApiField(default="default")]
    createdAt: str
    createdBy: str
    job: JobRunDocument | None
    startedAt: str | None
    finishedAt: str | None
    manualWaits: list[ManualWait]
    lateAt: NotRequired[str | None]
    """With `lateAfter`: the time from which the workflow is late, unless it has ended."""
    late: Annotated[bool, ApiField(default=False)]
    warnings: list[dict[str, str]]
    waitsForApproval: Annotated[bool, ApiField(default=False)]
    counts: Mapping[str, int]
    parent: NotRequired[str]
    """The id of the task that started this workflow as a step of another workflow."""
    submittedBy: NotRequired[str | None]
    """The id of the task that has submitted this workflow."""
    inFamily: Annotated[bool, ApiField(default=False)]
    """Whether a task has submitted it, or its tasks submit others. Those can be cancelled even after its end."""
    machine: NotRequired[str]
    """The machine for which a step with `onEach` started this child run."""
    each: dict[str, dict[str, Any]]
    decisions: list[dict[str, Any]]
    tasks: list[StepDocument]
    steps: list[StepDocument]
    # Only in the console's list of runs:
    failedTask: str | None
    agents: list[str]
