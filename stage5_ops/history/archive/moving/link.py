"""Link: the store and its archive, as the steps of archiving use them."""

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

from common.features.workflows.store import StoredWorkflow
from common.store.tasks import TaskStore
from common.text.timestamps import to_ms_or_zero
from stage5_ops.history.archive.sql.records import ArchivedWorkflow
from stage5_ops.history.archive.store.progress import ProgressStore

if TYPE_CHECKING:
    from stage5_ops.history.archive.opening import Archive

BATCH = 200
"""How many tasks one script handles, because Redis serves no other client meanwhile."""


class Link:
    """Thread-safe; raises Unavailable."""

    def __init__(self, store: TaskStore, archive: Archive, by: str) -> None:
        self.store, self.archive, self._by = store, archive, by
        self.progress = ProgressStore(store.redis, store.keys)
        self.archive_id = ""
        """Empty until the database has reported it."""

    def call(self, script: str, *args: str | int) -> Any:
        """Run one of the archive's scripts. Returns None if the store has no archive, or another."""
        self.archive_id = self.archive_id or self.archive.tables.archive_id()
        return self.progress.call(script, self._by, self.archive_id, *args)


def as_hash(flat: Sequence[str]) -> dict[str, str]:
    """Convert a script's answer to HGETALL."""
    return dict(zip(flat[::2], flat[1::2], strict=True))


def workflow_records(found: Sequence[tuple[str, Sequence[str]]], now_ms: int) -> list[ArchivedWorkflow]:
    """Convert the ids and hashes of workflows that a script has read. Stubs and invalid ones are left out."""
    workflows = {workflow_id: StoredWorkflow(as_hash(flat)) for workflow_id, flat in found}
    return [
        ArchivedWorkflow(workflow_id, created, stored.fields, now_ms)
        for workflow_id, stored in workflows.items()
        if not stored.is_stub and (created := to_ms_or_zero(stored.created_at))
    ]
