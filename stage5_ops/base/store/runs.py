"""Reads some fields of workflows, or of runs that can be tasks or workflows."""

from collections.abc import Iterable, Sequence

from common.features.workflows.store import StoredWorkflow
from common.redis_client.fields import Field
from common.store.tasks import TaskStore
from stage5_ops.base.runs import RunRef
from stage5_ops.base.store.field_reads import read_fields
from stage5_ops.base.store.tasks import StoredTask


def read_workflows(
    store: TaskStore, workflow_ids: Iterable[str], *fields: Field[object], strict: bool = True
) -> list[StoredWorkflow]:
    """Return these fields of each workflow in Redis, in one round trip. See `read_fields` for `strict`."""
    keys = map(store.keys.workflow, workflow_ids)
    return [*map(StoredWorkflow, read_fields(store.redis, keys, fields, strict=strict))]


def read_runs(
    store: TaskStore, refs: Sequence[RunRef], *fields: Field[object], strict: bool = True
) -> list[StoredTask | StoredWorkflow]:
    """Return these fields of each run in Redis, in one round trip. See `read_fields` for `strict`."""
    hashes = read_fields(store.redis, [ref.key(store.keys) for ref in refs], fields, strict=strict)
    pairs = zip(refs, hashes, strict=True)
    return [StoredTask(found) if ref.kind == "task" else StoredWorkflow(found) for ref, found in pairs]
