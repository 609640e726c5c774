"""What a runner sees of its jobs and their runs: parameters, status and output, but not the definition.

Everything here lists what is shown, so a field that is added later stays hidden until it is added here.
"""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import fields, replace
from typing import Any, Literal, cast

from common.domain.result import Reason, Result, exit_result, stopped_result
from common.domain.status import Status
from common.domain.task import Task, TaskSpec
from common.domain.task_limits import UNPLACEABLE
from common.features.queries.answers import Explanation, HistoryEntry
from common.features.stage5.flows.budget import is_about_budget
from common.features.stage5.run_warnings import (
    ALLOWED_FAILURE,
    ARTIFACT_DROPPED,
    CLEAN_UP_SKIPPED,
    DURING_PAUSE,
    GUEST,
    LEFT_OUT,
    NEWER_RUN,
    NOT_SCHEDULED,
    OLDER_REVISION,
    OTHER_MACHINE,
    OUTPUT_LOST,
    REPEATS,
    RESTARTED,
    RESTORED,
    STALE_VALUE,
    Warnings,
    not_scheduled,
    output_lost,
    restored,
)
from common.features.workflows.answers import StepDocument, WorkflowDocument
from common.text.phrases import Phrase, id_of, phrase
from common.text.syntax.arguments import ARGS_DROPPED, dropped_arguments_warning
from dts_client.checkpoints import DROPPED
from dts_client.status import RunWarning, warning_documents, warnings_of
from stage5_ops.automation.jobs.documents import BriefJobDocument, JobDocument, Started, started_document
from stage5_ops.base.runs import RunRef

_SPEC = (
    "name", "type", "tags", "timeout", "retries", "retry_delay", "max_retry_delay", "backoff", "output_limit",
    "output_encoding", "on_agent_lost", "priority", "start_at", "delay", "start_by", "start_within",
    "late_after", "max_lost", "returns",
)  # fmt: skip
_FOREIGN_SPEC = ("name", "tags", "output_encoding")
"""For a step that runs the job of somebody else. Its output can't be read without the encoding."""
_APPROVAL = ("state", "role", "within", "scope", "askedAt", "until", "decidedBy", "decidedAt", "comment", "retriedBy")
_TASK = frozenset({
    "task_id", "status", "attempt", "agent", "failures", "lost", "cancel_requested", "created_at", "updated_at",
    "due_at", "expires_at", "started_at", "finished_at", "wait_until", "unreachable_since", "late_at", "late",
    "project", "progress",
})  # fmt: skip
_HISTORY = ("at", "verb", "from", "to", "attempt", "by", "agent", "reason", "exitCode")
_DECISION = ("chosen", "at", "until", "expires", "unreachableSince", "lateAt", "lateSince", "comment", "approver")
_WORKFLOW = (
    "workflowId", "status", "cancelled", "createdAt", "createdBy", "startedAt", "finishedAt", "counts", "job", "lateAt",
    "late", "warnings", "waitsForApproval", "machine", "project", "manualWaits",
)  # fmt: skip
_WORKFLOW_TASK = (
    "name", "taskId", "status", "needs", "when", "attempt", "agent", "startedAt", "finishedAt", "skipped", "waitsFor",
    "approval", "warnings", "title", "held", "behind", "silent", "failureAllowed", "value", "counts", "page", "pages",
    "progress", "displayName",
)  # fmt: skip
_JOB = frozenset({
    "jobId", "kind", "description", "params", "hasParams", "revision", "createdAt", "updatedAt", "next", "paused",
    "runs", "timezone", "allowedAgents", "project", "title", "nextRun",
})  # fmt: skip
_OWN_WAITS = (
    "next-attempt",
    "delayed",
    "behind",
    "undecided",
    "approval.operator",
    "approval.admin",
    "approval.rejected",
    "approval.expired",
)
"""Other reasons to wait name agents, limits or other tasks."""

_SIGNALLED = 128
"""The exit code of a process that a signal has ended is this plus the signal's number."""
_HIDDEN_ERROR = phrase("runner.error", "an operator can see the details")
_NO_AGENT = phrase("runner.no-agent", "no agent can run it now; ask an operator")
_UNPLACEABLE = Phrase(UNPLACEABLE + _NO_AGENT, "unplaceable", _NO_AGENT)
"""Clients recognize it by its beginning."""
_ITS_TURN = phrase("runner.waits", "it waits for its turn")
_CHOSEN = phrase("runner.chosen", "the agent could run it, and had a free slot")
_WARNINGS = {
    ALLOWED_FAILURE: phrase("runner.allowed", "a step failed that is allowed to fail"),
    CLEAN_UP_SKIPPED: phrase("runner.clean-up", "a clean-up or an alarm was skipped"),
    STALE_VALUE: phrase("runner.stale", "a step used a value from before a retry"),
    NEWER_RUN: phrase("runner.newer", "it may have replaced the release of a newer run"),
    OLDER_REVISION: phrase("runner.older-revision", "a step kept an older revision of its job"),
    DURING_PAUSE: phrase("run-warning.during-pause", "it was started while its job was paused"),
    REPEATS: phrase("runner.repeats", "it repeats work of an earlier run; an operator can see which one"),
    RESTORED: restored(),
    NOT_SCHEDULED: not_scheduled(),
    LEFT_OUT: phrase("runner.left-out", "an agent was left out; an operator can see which one"),
    ARTIFACT_DROPPED: phrase("runner.artifact", "an artifact was not kept; an operator can see the details"),
    OTHER_MACHINE: phrase("runner.other-machine", "a step for one agent runs on another one"),
    DROPPED: phrase("runner.progress", "a progress value was dropped; an operator can see why"),
    ARGS_DROPPED: dropped_arguments_warning(),
    GUEST: phrase("runner.guest", "it ran on a borrowed agent"),
    OUTPUT_LOST: output_lost(),
    RESTARTED: phrase("runner.restarted", "a command was started again after its agent was lost or stopped"),
}


def task_view(task: Task, *, own_workflow: bool, own_job: bool = True) -> Task:
    """Return a run's task. `own_workflow`: whether it is part of a workflow that is itself a run of the runner."""
    names: tuple[str, ...] = _SPEC if own_job else _FOREIGN_SPEC
    if own_workflow:
        names += ("needs", "when")
    spec = TaskSpec.model_construct(content="", **{name: getattr(task.spec, name) for name in names})
    job = task.job
    result = task.result
    if job and job.approval:
        approval: dict[str, Any] = _only(dict(job.approval), _APPROVAL) | {"scheduledBy": [], "writtenBy": []}
        job = replace(job, approval=approval)
    if result:
        error = result.error
        if error:
            error = _error_view(result, task.spec.timeout, own_workflow=own_workflow)
        result = replace(result, error=error, exception=None)
    workflow = task.workflow if own_workflow else ""
    waiting = task.waiting
    if waiting:
        waiting = _why_waiting(waiting, own_workflow=own_workflow)
    unchanged = {field.name: getattr(task, field.name) for field in fields(task) if field.name in _TASK}
    return Task(
        spec=spec,
        job=job,
        result=result,
        warnings=_warnings(task.warnings),
        workflow=workflow,
        waiting=waiting,
        **unchanged,
    )


def history_view(history: Iterable[HistoryEntry]) -> list[HistoryEntry]:
    """Return a task's history, without the scheduler's reasons."""
    return [_only(entry, _HISTORY) for entry in history]


def decision_view(decision: Explanation, task: Task) -> Explanation:
    """Return the last decision on a task from `task_view`, without the other agents."""
    because = decision["because"]
    if task.status is Status.PENDING or "chosen" not in decision:
        because = _why_waiting(because, own_workflow=bool(task.workflow))
    elif task.unreachable_since:
        text = "its agent is unreachable or has started again, and the command may still be running there"
        because = phrase("runner.unreachable", text)
    else:
        because = _CHOSEN
    return _only(decision, _DECISION) | {"because": because}


def workflow_view(workflow: WorkflowDocument, owns: Callable[[str], bool] = lambda _: False) -> WorkflowDocument:
    """Return a run's workflow, with tasks or steps. It names only the child runs that the runner `owns`."""
    part: Literal["steps", "tasks"] = "steps" if "steps" in workflow else "tasks"
    shown = run_view(_only(workflow, _WORKFLOW))
    if "decisions" in workflow:
        shown["decisions"] = [decision for decision in workflow["decisions"] if owns(decision["workflowId"])]
    shown[part] = [_step_view(step, owns) for step in workflow[part]]
    return shown


def summary_view(workflow: WorkflowDocument) -> WorkflowDocument:
    """Return a workflow in the list of runs."""
    return run_view(_only(workflow, (*_WORKFLOW, "agents", "failedTask")))


def _step_view(step: StepDocument, owns: Callable[[str], bool]) -> StepDocument:
    # The page of each task has more about its error.
    shown = run_view(_only(step, _WORKFLOW_TASK))
    if _may_show_error(step):
        shown["error"] = _without_notes(step["error"] or "")
    else:
        shown["error"] = None
    if "child" in step and owns(step["child"]):
        shown["child"] = step["child"]
    if "tasks" in step:
        shown["tasks"] = [_step_view(task, owns) for task in step["tasks"]]
    return shown


def job_view[AnyJob: (JobDocument, BriefJobDocument)](job: AnyJob) -> AnyJob:
    """Return a job, or its entry in a list. Hidden fields are empty."""
    shown: dict[str, Any] = dict.fromkeys(job)
    shown |= _only(job, _JOB)
    shown["updatedBy"] = ""
    shown["runs"] = [run_view(run) for run in job["runs"]]
    return cast(AnyJob, shown)


def run_view[AnyDocument: Mapping[str, Any]](run: AnyDocument) -> AnyDocument:
    """Return the document of a run with the warnings that a runner may see."""
    warnings = _warnings(warnings_of(run))
    return cast(AnyDocument, {**run, "warnings": warning_documents(warnings)})


def start_view(started: Started) -> Started:
    """Return the answer to a request for a run, without what it says about agents."""
    run = RunRef.find(started)
    if run:
        shown = started_document(started["answer"], run)
    else:
        shown = Started(answer=started["answer"])
    if "problems" in started:
        shown["problems"] = started["problems"]
    if started.get("warning"):
        shown["warning"] = _UNPLACEABLE
    if "paused" in started:
        shown["paused"] = phrase("pauses.by-runner", "starts although the job is paused")
    return shown


def _warnings(warnings: Warnings) -> Warnings:
    """Keep only the kinds: the messages name other agents, files and settings."""
    kinds = dict.fromkeys(warning.kind for warning in warnings)
    return tuple(RunWarning(kind, _WARNINGS.get(kind, _HIDDEN_ERROR)) for kind in kinds)


def _error_view(result: Result, timeout: float, *, own_workflow: bool) -> str:
    """Build the error from the result's reason: the stored one can name secrets, paths, users, limits and tasks."""
    if result.reason is Reason.EXIT_CODE and result.exit_code:
        return exit_result(result.exit_code).error
    exit_code = result.exit_code or 0
    if result.reason is Reason.SIGNAL and exit_code > _SIGNALLED:
        signal_number = exit_code - _SIGNALLED
        # `exit_result` takes a signal as a negative number, like the returncode of a subprocess.
        return exit_result(-signal_number).error
    if result.reason is Reason.TIMEOUT:
        return stopped_result(result.reason, None, timeout).error
    if result.reason in (Reason.CANCELLED, Reason.EXPIRED):
        return _without_notes(result.error)
    if result.reason is Reason.SKIPPED and own_workflow:
        return _without_notes(result.error)
    if is_about_budget(result.error):
        return result.error
    return _HIDDEN_ERROR


def _without_notes(error: str) -> str:
    """Cut off the notes that agents and the store append after a semicolon."""
    if "; " not in error:
        # Return the same object: it may be a Phrase, whose id is needed to translate it, and a new string has none.
        return error
    return error.partition("; ")[0]


def _why_waiting(why: str, *, own_workflow: bool) -> str:
    """Return the reason why a task waits if a runner may see it, and otherwise a general text."""
    phrase_id = id_of(why)
    if phrase_id in _OWN_WAITS:
        return why
    if phrase_id == "needs" and own_workflow:
        return why
    if why.startswith(UNPLACEABLE):
        return _UNPLACEABLE
    return _ITS_TURN


def _may_show_error(step: StepDocument) -> bool:
    """Return whether a step's error is of a kind that reveals nothing of the definition."""
    error = step["error"] or ""
    not_approved = step.get("approval") in ("rejected", "expired")
    if step["skipped"] or not_approved:
        return True
    return id_of(error) == "exit-code" or is_about_budget(error)


def _only[AnyDocument: Mapping[str, Any]](document: AnyDocument, names: Iterable[str]) -> AnyDocument:
    return cast(AnyDocument, {name: document[name] for name in names if name in document})
