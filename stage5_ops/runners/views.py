"""Internal. What a runner sees of its jobs and their runs: parameters, status and output, but not the definition.

Everything here lists what is shown, so a field that is added later stays hidden until it is added here.
"""

import re
from collections.abc import Iterable, Mapping
from dataclasses import fields, replace
from typing import Any

from common.domain.phrases import Phrase, id_of, phrase
from common.domain.result import Reason, Result
from common.domain.status import Status
from common.domain.task import UNPLACEABLE, Task, TaskSpec
from common.service.operations import Document

_SPEC = (
    "name", "type", "tags", "timeout", "retries", "retry_delay", "max_retry_delay", "backoff", "output_limit",
    "output_encoding", "on_agent_lost", "priority", "start_at", "delay", "start_by", "start_within",
    "late_after",
)  # fmt: skip
_TASK = frozenset({
    "task_id", "status", "job", "attempt", "agent", "failures", "lost", "cancel_requested", "created_at", "updated_at",
    "due_at", "expires_at", "started_at", "finished_at", "wait_until", "unreachable_since", "late_at", "late",
})  # fmt: skip
_HISTORY = ("at", "verb", "from", "to", "attempt", "by", "agent", "reason", "exitCode")
_DECISION = ("chosen", "at", "until", "expires", "unreachableSince", "lateAt", "lateSince", "comment", "approver")
_WORKFLOW = (
    "workflowId", "status", "cancelled", "createdAt", "createdBy", "startedAt", "finishedAt", "counts", "job", "lateAt",
    "late",
)  # fmt: skip
_WORKFLOW_TASK = (
    "name", "taskId", "status", "needs", "when", "attempt", "agent", "startedAt", "finishedAt", "skipped", "waitsFor",
    "approval",
)  # fmt: skip
_JOB = frozenset({
    "jobId", "kind", "description", "params", "hasParams", "revision", "createdAt", "updatedAt", "next", "paused",
    "runs",
})  # fmt: skip
_OWN_FAULTS = (Reason.EXIT_CODE, Reason.SIGNAL, Reason.TIMEOUT, Reason.CANCELLED, Reason.EXPIRED)
"""The errors of other reasons can name secrets, paths, accounts and other tasks."""
_OWN_WAITS = (
    "next-attempt",
    "delayed",
    "undecided",
    "approval.operator",
    "approval.admin",
    "approval.rejected",
    "approval.expired",
)
"""Other reasons to wait name agents, limits or other tasks."""

_HIDDEN_ERROR = phrase("runner.error", "an operator can see the details")
_NO_AGENT = phrase("runner.no-agent", "no agent can run it now; ask an operator")
_UNPLACEABLE = Phrase(UNPLACEABLE + _NO_AGENT, "unplaceable", _NO_AGENT)
"""Clients recognize it by its beginning."""
_ITS_TURN = phrase("runner.waits", "it waits for its turn")
_CHOSEN = phrase("runner.chosen", "the agent could run it, and had a free slot")


def task_view(task: Task, *, own_workflow: bool) -> Task:
    """Return a run's task. `own_workflow`: whether it is part of a workflow that is itself a run of the runner."""
    shown = {name: getattr(task.spec, name) for name in (*_SPEC, *(("needs", "when") if own_workflow else ()))}
    return Task(
        spec=TaskSpec.model_construct(content="", **shown),
        result=task.result and _result(task.result, own_workflow=own_workflow),
        workflow=task.workflow if own_workflow else "",
        waiting=task.waiting and _why_waiting(task.waiting, own_workflow=own_workflow),
        **{one.name: getattr(task, one.name) for one in fields(task) if one.name in _TASK},
    )


def history_view(history: Iterable[Document]) -> list[Document]:
    """Return a task's history, without the scheduler's reasons."""
    return [_only(entry, _HISTORY) for entry in history]


def decision_view(decision: Document, task: Task) -> Document:
    """Return the last decision on a task from `task_view`, without the other agents."""
    because = decision["because"]
    if task.status is Status.PENDING or "chosen" not in decision:
        because = _why_waiting(because, own_workflow=bool(task.workflow))
    elif task.unreachable_since:
        because = phrase("runner.unreachable", "its agent is unreachable, and the command may still be running there")
    else:
        because = _CHOSEN
    return _only(decision, _DECISION) | {"because": because}


def workflow_view(workflow: Document) -> Document:
    """Return a run's workflow. The page of each task has more about its error."""
    tasks = [
        _only(task, _WORKFLOW_TASK) | {"error": task["error"] if _is_plain(task) else None}
        for task in workflow["tasks"]
    ]
    return _only(workflow, _WORKFLOW) | {"tasks": tasks}


def job_view(job: Document) -> Document:
    """Return a job, or its entry in a list. Hidden fields are empty."""
    return {name: value if name in _JOB else None for name, value in job.items()} | {"updatedBy": ""}


def start_view(started: Document) -> Document:
    """Return the answer to a request for a run, without what it says about agents."""
    warning = {"warning": _UNPLACEABLE} if started.get("warning") else {}
    return _only(started, ("answer", "taskId", "workflowId", "problems")) | warning


def _result(result: Result, *, own_workflow: bool) -> Result:
    shown = result.reason in _OWN_FAULTS or (result.reason is Reason.SKIPPED and own_workflow)
    return result if shown or not result.error else replace(result, error=_HIDDEN_ERROR)


def _why_waiting(why: str, *, own_workflow: bool) -> str:
    if id_of(why) in _OWN_WAITS or (id_of(why) == "needs" and own_workflow):
        return why
    return _UNPLACEABLE if why.startswith(UNPLACEABLE) else _ITS_TURN


def _is_plain(task: Document) -> bool:
    closed = task.get("approval") in ("rejected", "expired")
    return bool(task["skipped"] or closed or re.fullmatch(r"exit code \d+", task["error"] or ""))


def _only(document: Mapping[str, Any], names: Iterable[str]) -> Document:
    return {name: document[name] for name in names if name in document}
