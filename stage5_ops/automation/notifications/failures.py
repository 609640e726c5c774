"""Finds what a message says about the cause of a failure, and who learns of it from an outer run."""

import json
import logging
import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from functools import partial
from itertools import pairwise
from typing import Any

from common.domain.errors import CorruptTask
from common.domain.result import Reason
from common.domain.status import Status
from common.features.notifications.receivers import Notify
from common.features.workflows.answers import StepDocument, WorkflowDocument
from common.features.workflows.operations import StoreWorkflows, task_documents
from common.features.workflows.steps import failure_path, label, steps_of
from common.features.workflows.store import StoredWorkflow
from common.store.tasks import TaskStore
from common.text.error_line import error_line
from stage5_ops.automation.notifications.audience import parse_receivers
from stage5_ops.automation.notifications.failing.rule import Cause
from stage5_ops.automation.notifications.streaks import digest, for_run
from stage5_ops.base.runs import RunRef
from stage5_ops.base.store.runs import read_workflows
from stage5_ops.base.store.tasks import StoredTask, read_tasks
from stage5_ops.history.archive.reading.source import ArchiveUnavailable
from stage5_ops.history.runs.cause import failure_line

log = logging.getLogger("dts.notifications")

_OF_STEP = (
    *(StoredTask.status, StoredTask.workflow_id, StoredTask.child_id, StoredTask.cancel_requested),
    *(StoredTask.item_of, StoredTask.is_stub),
)


def cause_fields(store: TaskStore, run: RunRef, attempt: int | None, at: str) -> dict[str, str]:
    """Return why a workflow, or this attempt of a task, had failed at this timestamp. Raises Unavailable."""
    read = partial(_workflow_at, store, at)
    try:
        if run.kind == "task":
            return {"lastLine": _line_at(store, run.id, attempt, at)}
        if not (path := failure_path((read(run.id) or WorkflowDocument()).get("steps", ()), read)):
            return {}
        cause, step = path[-1], " / ".join(map(label, path))
        line = _line_at(store, cause["taskId"], cause["attempt"], at)
    except (ArchiveUnavailable, CorruptTask) as error:
        log.warning("the message about %s lacks the cause, which can't be read: %s", run.id, error)
        return {}
    return {"failedTask": cause["taskId"], "failedStep": step, "stepError": cause["error"] or "", "lastLine": line}


def cause_of(data: Mapping[str, Any]) -> Cause:
    """Return the cause in the data of a message. Words with digits don't count, because most are times or ids."""
    step = data.get("failedStep", "")
    step_error = data.get("stepError", "")
    # The machine or item that fails first differs from run to run.
    step_name = re.split(r"[ .]", step)[0]
    exit_code = data.get("exitCode") or re.findall(r"^exit code (\d+)", step_error)
    kind = f"{step_name} {data.get('reason')} {exit_code}"
    # Chinese has no blanks, so a word also ends where ASCII begins or ends.
    words = re.findall(r"[!-~]+|[^\s!-~]+", f"{step_error or data.get('error')} {data.get('lastLine', '')}")
    text = " ".join(word for word in words if not re.search(r"\d", word))
    return Cause(digest(kind), digest(f"{kind} {step} {text}"))


def tasks_at(store: TaskStore, tasks: Sequence[StepDocument], at: str) -> list[StepDocument]:
    """Return the tasks of a workflow as they were when it ended at this timestamp, before any retry."""
    return [
        task | next(_retried_ends(store, task["taskId"], at), StepDocument()) if _ends_after(task, at) else task
        for task in tasks
    ]


def _ends_after(run: StepDocument | WorkflowDocument, at: str) -> bool:
    return not Status(run["status"]).final or (run["finishedAt"] or "") > at


def _workflow_at(store: TaskStore, at: str, workflow_id: str) -> WorkflowDocument | None:
    workflow = StoreWorkflows(store).workflow_steps(workflow_id)
    if workflow and _ends_after(workflow, at) and (stored := store.workflows([workflow_id])[0]):
        return {"steps": steps_of(tasks_at(store, task_documents(stored, store.members(stored)), at))}
    return workflow


def _line_at(store: TaskStore, task_id: str, attempt: int | None, at: str) -> str:
    task = store.get(task_id)
    if task and task.attempt == attempt and (line := failure_line(task)):
        return line
    return next(
        (error_line(end["result"]) for end in _retried_ends(store, task_id, at) if end["attempt"] == attempt), ""
    )


def _retried_ends(store: TaskStore, task_id: str, since: str) -> Iterator[Any]:
    """Yield the ends of a task that retries have undone since this timestamp. Its history keeps them."""
    with suppress(ArchiveUnavailable):
        for before, entry in pairwise(store.history(task_id)):
            if (was := entry.get("was")) and entry["verb"] == "retry" and entry["at"] >= since:
                end = {"status": Status(entry["from"]), "attempt": entry["attempt"], "finishedAt": before["at"]}
                yield {**was, **end, "skipped": was["reason"] == Reason.SKIPPED}


def outer_receivers(store: TaskStore, child: StoredWorkflow, defaults: Sequence[Notify]) -> Iterator[Notify]:
    """Yield the receivers of the outer runs that fail if this child run does. Raises Unavailable."""
    if not child.parent:
        return
    (step,) = read_tasks(store, [child.parent], *_OF_STEP, strict=False)
    if _has_left(step):
        yield from _archived_receivers(store, child.parent, defaults)
        return
    cancelled = step.status == Status.CANCELLED or (step.cancel_requested and step.status != Status.FAILED)
    if cancelled or step.child_id != child.workflow_id:
        return
    fields = (StoredWorkflow.workflow_id, StoredWorkflow.spec_json, StoredWorkflow.parent)
    (outer,) = read_workflows(store, [step.workflow_id], *fields, strict=False)
    # Items lack the mark `notifies` of their step. This read is the last, so it shows if the run has left meanwhile.
    (marked,) = read_tasks(store, [step.item_of or child.parent], *_OF_STEP, StoredTask.notifies, strict=False)
    if _has_left(marked):
        yield from _archived_receivers(store, child.parent, defaults)
        return
    # A run that was started before DTS_NOTIFY_URL was set reports nothing.
    if marked.notifies:
        yield from _receivers(outer, defaults)
    yield from outer_receivers(store, outer, defaults)


def _has_left(task: StoredTask) -> bool:
    return bool(task.is_stub) or not task.status


def _archived_receivers(store: TaskStore, step_id: str, defaults: Sequence[Notify]) -> Iterator[Notify]:
    """Like `outer_receivers`, for a step that has left Redis. If it can't be read, both runs send a message."""
    try:
        step = store.get(step_id)
        if step and step.status is Status.FAILED and (outer := store.workflows([step.workflow])[0]):
            yield from _receivers(outer, defaults)
            yield from outer_receivers(store, outer, defaults)
    except (ArchiveUnavailable, CorruptTask) as error:
        log.warning("the failure of %s may be reported twice, because it can't be read: %s", step_id, error)


def _receivers(outer: StoredWorkflow, defaults: Sequence[Notify]) -> Sequence[Notify]:
    receivers = parse_receivers(json.loads(outer.spec_json or "{}").get("notify")) or defaults
    # A child run may itself leave its message to a scheduled run, and then waits for that one's `after`.
    return receivers if outer.parent else [for_run(receiver, outer.workflow_id) for receiver in receivers]
