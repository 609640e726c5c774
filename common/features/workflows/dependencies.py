"""What follows when tasks end that others need: the rule, and the status of a whole workflow.

common/store/scripts/lib/judging.lua applies the same rule in the store; a test compares them.
"""

from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass, field, replace
from typing import Literal

from common.domain.status import Status
from common.domain.task_limits import MOST_WARNINGS
from common.features.stage5.run_warnings import Warnings, decode_warnings
from common.text.phrases import phrase
from dts_client.checkpoints import TaskProgress
from dts_client.status import RunWarning

How = Literal["ok", "failure", "cancel", "gone"]
"""How a needed task ended: SUCCESS, or skipped although nothing had failed; FAILED, or skipped because of a failure;
cancelled by somebody, or skipped because of that; deleted. An allowed failure counts as the first.
"""
RETRIED = frozenset({"failure", "cancel", "gone"})
"""Skipped tasks that run again with a retry of their workflow, by cause."""


@dataclass(frozen=True, slots=True)
class WorkflowTaskState:
    """The state of a task of a workflow. Times are ISO 8601 text in UTC, or empty."""

    name: str
    status: Status
    attempt: int = 0
    cause: str = ""
    """Of a skipped task: how the task ended that caused it, and its id. Of an allowed failure: "ok"."""
    when: str = "success"
    needs: Sequence[str] = ()
    """Names of its workflow."""
    agent: str = ""
    started_at: str = ""
    finished_at: str = ""
    error: str = ""
    waits_for: str = ""
    """The name of a task that it needs and that has not ended."""
    approval: str = ""
    """The state of its approval, if it needs one (common.features.stage5.jobs.approval)."""
    warnings: Warnings = ()
    title: str = ""
    """Its machine or item, if its step has `onEach` or `forEach`."""
    display_name: str = field(default="", kw_only=True)
    """The `name` that its step was given."""
    held: bool = False
    """Whether it waits only for a slot of the `atOnce` of its step."""
    behind: str = field(default="", kw_only=True)
    """If runs must not overlap: the run that it waits for, like release#41."""
    waits_for_rate: str = field(default="", kw_only=True)
    """Like "bank (10/m)"."""
    child: str = ""
    """The id of the workflow that it started, if it names a job that is one."""
    silent: bool = False
    """Whether it succeeded without output."""
    progress: TaskProgress | None = field(default=None, kw_only=True)
    undoes: Sequence[str] = field(default=(), kw_only=True)
    """The steps that it rolls back or cleans up, if its definition names them."""
    earlier_start: str = field(default="", kw_only=True)
    """When it last started before a manual retry."""
    earlier_status: str = field(default="", kw_only=True)
    """How that attempt ended, unless a release up to 0.25.0 has retried it."""
    lacks_machine: bool = field(default=False, kw_only=True)
    """Whether its step has left out a machine that was expected."""

    @property
    def skipped(self) -> bool:
        return self.status is Status.CANCELLED and bool(self.cause)

    @property
    def failure_allowed(self) -> bool:
        """Whether it has failed, and its `allowFailure` has made that a warning."""
        return self.status is Status.FAILED and self.cause == "ok"

    @property
    def fails_run(self) -> bool:
        """Whether it has failed, and its workflow fails with it."""
        return self.status is Status.FAILED and not self.failure_allowed

    @property
    def how(self) -> How:
        """How it ended, for the tasks that need it."""
        if self.status is Status.SUCCESS or self.failure_allowed:
            return "ok"
        if self.status is Status.FAILED:
            return "failure"
        named: dict[str, How] = {"ok": "ok", "failure": "failure", "cancel": "cancel", "gone": "gone"}
        return named.get(self.cause.partition(" ")[0], "cancel")


def should_run(when: str, ends: Collection[How]) -> bool:
    """Return whether a task runs when those that it needs ended like this."""
    if when == "always":
        return True
    if when == "failure":
        return "failure" in ends
    return not {"failure", "cancel", "gone"} & set(ends)


def skip_reason(ends: Collection[How]) -> How:
    """Return why a task is skipped when those that it needs ended like this."""
    order: tuple[How, ...] = ("failure", "cancel", "gone")
    return next((how for how in order if how in ends), "ok")


def without_items(tasks: Sequence[WorkflowTaskState]) -> list[WorkflowTaskState]:
    """Leave out the items of the `forEach` steps among these. A cancel or retry of the step reaches them."""
    names = {task.name for task in tasks}
    return [task for task in tasks if task.name.rpartition(".")[0] not in names]


def workflow_status(tasks: Sequence[WorkflowTaskState]) -> Status:
    """Return the status of a workflow. FAILED if a task failed, even if another one was there to handle it.

    It is also FAILED if a step with `onEach` has run, but not on all machines that were expected.
    """
    if not all(task.status.final for task in tasks):
        begun = any(task.attempt or task.status.final for task in tasks)
        return Status.RUNNING if begun else Status.PENDING
    ends = {task.how for task in tasks}
    if "failure" in ends:
        return Status.FAILED
    if ends & {"cancel", "gone"}:
        return Status.CANCELLED
    is_incomplete = any(task.lacks_machine and task.status is Status.SUCCESS for task in tasks)
    return Status.FAILED if is_incomplete else Status.SUCCESS


def failed_only_for_machines(tasks: Sequence[WorkflowTaskState]) -> bool:
    """Return whether a workflow has failed only because it has left out a machine."""
    return workflow_status(tasks) is Status.FAILED and all(task.how == "ok" for task in tasks)


def workflow_warnings(own: str | None, tasks: Iterable[tuple[str, Sequence[RunWarning]]]) -> Warnings:
    """Return the warnings of a workflow: those in its `own` field, and those of its tasks after their names."""
    named = (
        replace(warning, message=phrase("in-field", "{}: {}", name, warning.message))
        for name, of in tasks
        for warning in of
    )
    by_kind: dict[str, list[RunWarning]] = {}
    for warning in (*decode_warnings(own), *named):
        by_kind.setdefault(warning.kind, []).append(warning)
    for kind, found in by_kind.items():
        if len(found) > MOST_WARNINGS:
            found[MOST_WARNINGS:] = [
                RunWarning(kind, phrase("run-warning.more", "and {} more of this kind", len(found) - MOST_WARNINGS))
            ]
    return tuple(warning for found in by_kind.values() for warning in found)
