"""Finds what a message says about the cause of a failure, and who learns of it from an outer run. Internal."""

import json
import logging
from collections.abc import Iterator, Sequence
from contextlib import suppress

from common.domain.errors import CorruptTask
from common.domain.notify import Notify
from common.domain.status import Status
from common.service.workflows import StoreWorkflows
from common.store.tasks import TaskStore
from common.store.workflows import StoredWorkflow
from stage5_ops.automation.notifications.audience import parse_receivers
from stage5_ops.base.runs import RunRef
from stage5_ops.base.store.runs import read_workflows
from stage5_ops.base.store.tasks import StoredTask, read_tasks
from stage5_ops.history.archive.reading.source import ArchiveUnavailable
from stage5_ops.history.runs.cause import failure_line, find_cause

log = logging.getLogger("dts.notifications")

_OF_STEP = (
    *(StoredTask.status, StoredTask.workflow_id, StoredTask.child_id, StoredTask.cancel_requested),
    *(StoredTask.item_of, StoredTask.is_stub),
)


def cause_fields(store: TaskStore, run: RunRef, attempt: int | None) -> dict[str, str]:
    """Return the fields that describe why a workflow, or this attempt of a task, has failed. Raises Unavailable."""
    read = StoreWorkflows(store).workflow_steps
    try:
        if run.kind == "task":
            task = store.get(run.id)
            return {"lastLine": failure_line(task)} if task and task.attempt == attempt else {}
        cause = find_cause((read(run.id) or {}).get("steps", ()), read, store.get)
    except (ArchiveUnavailable, CorruptTask) as error:
        log.warning("the message about %s lacks the cause, which can't be read: %s", run.id, error)
        return {}
    if cause is None:
        return {}
    return {"failedTask": cause.task_id, "failedStep": cause.step, "stepError": cause.error, "lastLine": cause.line}


def outer_receivers(store: TaskStore, child: StoredWorkflow, defaults: Sequence[Notify]) -> Iterator[Notify]:
    """Yield the receivers of the outer runs that fail if this child run does. Raises Unavailable."""
    if not child.parent:
        return
    (step,) = read_tasks(store, [child.parent], *_OF_STEP, strict=False)
    if step.is_stub or not step.status:
        yield from _archived_receivers(store, child.parent, defaults)
        return
    cancelled = step.status == Status.CANCELLED or (step.cancel_requested and step.status != Status.FAILED)
    if cancelled or step.child_id != child.workflow_id:
        return
    fields = (StoredWorkflow.workflow_id, StoredWorkflow.spec_json, StoredWorkflow.parent)
    (outer,) = read_workflows(store, [step.workflow_id], *fields, strict=False)
    # A run that was started before DTS_NOTIFY_URL was set reports nothing. Items lack the mark of their step.
    if read_tasks(store, [step.item_of or child.parent], StoredTask.notifies, strict=False)[0].notifies:
        yield from parse_receivers(json.loads(outer.spec_json or "{}").get("notify")) or defaults
    yield from outer_receivers(store, outer, defaults)


def _archived_receivers(store: TaskStore, step_id: str, defaults: Sequence[Notify]) -> Iterator[Notify]:
    """Like `outer_receivers`, for a step that has left Redis. If it can't be read, both runs send a message."""
    with suppress(ArchiveUnavailable, CorruptTask):
        step = store.get(step_id)
        if step and step.status is Status.FAILED and (outer := store.workflows([step.workflow])[0]):
            yield from parse_receivers(json.loads(outer.spec_json or "{}").get("notify")) or defaults
            yield from outer_receivers(store, outer, defaults)
