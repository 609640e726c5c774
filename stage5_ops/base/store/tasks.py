"""StoredTask: the fields of a task's hash, for code that needs only some of them, or those that a Task lacks.

common/store/codec.py converts a whole hash to a Task.
"""

from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass
from typing import Any

from redis import ResponseError

from common.domain.batches import batches
from common.domain.status import Status
from common.features.queries.reader import Progress, decode_progress
from common.features.stage5.flows.phases import UNRESOLVED
from common.features.stage5.teams.stored_run import StoredRun
from common.redis_client.connect import redis_errors
from common.redis_client.fields import (
    Field,
    flag_field,
    mark_field,
    names_of,
    number_field,
    optional_field,
    text_field,
)
from common.store.tasks import TaskStore
from stage5_ops.base.store.field_reads import read_fields, read_row

SCAN_BATCH = 1000


@dataclass(frozen=True, slots=True)
class StoredTask(StoredRun):
    """A task as stored in its hash or in the archive, whole or in part."""

    task_id = text_field("taskId")
    workflow_id = text_field("workflow")

    # What was submitted.
    name = text_field("name")
    type = text_field("type")
    content = text_field("content")
    needs_json = text_field("needs")
    when = text_field("when")
    tags_json = text_field("tags")
    submits = mark_field("submits")
    files = text_field("files")
    output_limit = number_field("outputLimit")
    output_encoding = text_field("outputEncoding")
    traceparent = text_field("traceparent")
    tracestate = text_field("tracestate")
    scheduled_by = text_field("scheduledBy")

    # Its state.
    status = text_field("status")
    attempt = number_field("attempt")
    watches = text_field("watches")
    agent = text_field("agent")
    boot = text_field("boot")
    updated_at = text_field("updatedAt")
    started_at = text_field("startedAt")
    finished_at = text_field("finishedAt")
    cancel_requested = flag_field("cancelRequested")
    is_in_archive = mark_field("revision")
    """Whether one of its ends was handed to the archive."""
    retried_by = optional_field("retriedBy")
    waits_for = optional_field("waitsFor")
    """The task that it needs and waits for; None if it waits for no task."""
    unreachable_since = text_field("unreachableSince")
    wait_until = text_field("waitUntil")
    approval_json = text_field("approval")
    behind_gate = Field("approval", lambda text: '"behindGate":true' in (text or ""))
    """Whether it needs an approval only because it was retried behind an approved step."""
    tokens = text_field("tokens")
    """With `submits`: the hashes of its newest tokens, each like ATTEMPT:HASH."""
    vouched = text_field("vouched")
    """After a retry, '1' if an admin has named it, and otherwise '0'."""
    vouched_revision = optional_field("vouchedRevision")
    """The revision that its job had at that retry."""

    # Its result.
    reason = text_field("reason")
    allows_failure = mark_field("allowFailure")
    behind = text_field("behind")
    """If runs must not overlap: the run that it waits for, like release#41."""
    cause = text_field("cause")
    error = text_field("error")
    error_ids = text_field("errorIds")
    exit_code = Field("exitCode", lambda value: int(value) if value else None)
    output = text_field("result")
    notifies = text_field("notifies")
    """Whether its end leaves a note for the `default` receivers, or for those of its `workflow`."""
    output_bytes = number_field("outputBytes")
    reported = number_field("reported")
    """The attempt that the result is from."""
    returned_json = text_field("returned")
    gaps_json = text_field("gaps")

    # Only in steps that a task-manager resolves (stage5_ops/automation/jobs/flows/scripts/steps.lua).
    plan_json = text_field("step")
    phase = text_field(UNRESOLVED)
    """VALUES, READY or OPEN of common.features.stage5.flows.steps; '' once the step is resolved."""
    round = number_field("stepRound")
    """How often the step was retried."""
    wakes = text_field("stepWakes")
    values_json = text_field("stepValues")
    """The values of a server step's parameters."""
    run_warning = text_field("runWarning")
    """The line that its skip has added to the warnings of its workflow."""
    input = optional_field("input")
    """Whose values the step may get; see `gives` in common.features.stage5.trust."""

    # Only in steps that take their result from an earlier run.
    copied = text_field("copiedParts")
    """Its attempt, and how many parts of the output and artifacts that has copied."""
    wants_worker = mark_field("reuse")
    reused_from = text_field("reusedFrom")
    """The name of the run in which the command ran."""
    is_waived = mark_field("isWaived")
    done_by_json = text_field("doneBy")
    """If it runs a job with `once` whose work is done or closed: that Obstacle."""

    # Only in steps that start a child run.
    child_id = text_field("child")
    machine_labels_json = text_field("machineLabels")
    """If it starts the child run of one machine: the labels that the machine had when it was chosen."""
    child_round = optional_field("childRound")
    """The round of the step in which it last started or retried its child run."""
    child_succeeded = text_field("childSucceeded")
    """The child run whose success the step has reported."""

    # Only in steps with `forEach`, and in their items.
    item_count = Field("itemCount", lambda count: int(count or ""))
    """The length of its list. Reading it raises ValueError until the list is pinned."""
    items_digest = text_field("itemsDigest")
    """A hash of the list and the other values."""
    items_checked = text_field("itemsChecked")
    """Until the list is pinned: its digest and round, how many items were checked, and their size."""
    items_made = number_field("itemsMade")
    has_items = mark_field("itemsMade")
    undoes = text_field("undoes")
    """The steps that it rolls back, with blanks between them."""
    reached = text_field("reached")
    """With `onEach: {reached: STEP}`: the task of STEP for the same machine."""
    group = text_field("group")
    """The step with `shards`, `onEach` or `forEach` of which it is a part."""
    item_of = text_field("itemOf")
    is_item = mark_field("itemOf")
    title = optional_field("title")


def read_task(store: TaskStore, task_id: str, *fields: Field[object]) -> StoredTask:
    """Return these fields of a task in Redis. Raises Unavailable and CorruptTask."""
    return StoredTask(read_row(store.redis, store.keys.task(task_id), fields))


def read_tasks(
    store: TaskStore, task_ids: Iterable[str], *fields: Field[object], strict: bool = True
) -> list[StoredTask]:
    """Return these fields of each task in Redis, in one round trip. See `read_fields` for `strict` and the errors."""
    return [*map(StoredTask, read_fields(store.redis, map(store.keys.task, task_ids), fields, strict=strict))]


_OF_PROGRESS = names_of([StoredTask.status, StoredTask.updated_at, StoredTask.attempt, StoredTask.is_stub])


def read_progress(store: TaskStore, task_id: str) -> Progress | None:
    """Return the progress of a task; None if Redis does not have it whole. Raises Unavailable and CorruptTask."""
    with redis_errors(), suppress(ResponseError):
        found: Any = store.redis.hmget(store.keys.task(task_id), _OF_PROGRESS)
        status, updated_at, attempt, stub = found
        if status and stub is None:
            return decode_progress(task_id, status, updated_at, attempt)
    return None


def scan_tasks(
    store: TaskStore, statuses: Iterable[Status], *fields: Field[object]
) -> Iterator[tuple[str, StoredTask]]:
    """Yield the id and these fields of all tasks with one of these statuses, in batches. Raises Unavailable."""
    with redis_errors():
        listed = [store.redis.zrange(store.keys.index(status), 0, -1) for status in statuses]
    task_ids = list(dict.fromkeys(str(task_id) for ids in listed for task_id in ids))
    for batch in batches(task_ids, SCAN_BATCH):
        yield from zip(batch, read_tasks(store, batch, *fields, strict=False), strict=True)
