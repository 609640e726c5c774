"""Internal. Link: the store and its archive, as the steps of archiving use them."""

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

from common.domain.timestamps import to_ms_or_zero
from common.store.scripts import Scripts
from common.store.tasks import TaskStore
from common.transports.redis.client import redis_errors
from stage5_ops.history.archive.binding import SCRIPTS
from stage5_ops.history.archive.keys import STUB, ArchiveKeys
from stage5_ops.history.archive.sql.records import ArchivedWorkflow

if TYPE_CHECKING:
    from stage5_ops.history.archive.opening import Archive

BATCH = 200
"""How many tasks one script handles, because Redis serves no other client meanwhile."""


class Link:
    """Thread-safe; raises Unavailable."""

    def __init__(self, store: TaskStore, archive: "Archive", by: str) -> None:
        self.store, self.archive, self._by = store, archive, by
        self.keys = ArchiveKeys(store.keys)
        self.archive_id = ""
        """Empty until the database has told it."""
        self._scripts = Scripts(store.redis, store.keys, SCRIPTS)

    def call(self, script: str, *args: str | int) -> Any:
        """Run one of the archive's scripts. Returns None if the store has no archive, or another."""
        self.archive_id = self.archive_id or self.archive.tables.archive_id()
        return self._scripts.call(script, self._by, [], [self.archive_id, *args])

    def now_ms(self) -> int:
        """Return the time of Redis."""
        with redis_errors():
            seconds, micros = self.store.redis.time()
        return int(seconds * 1000 + micros // 1000)


def as_hash(flat: Sequence[str]) -> dict[str, str]:
    """Convert a script's answer to HGETALL."""
    return dict(zip(flat[::2], flat[1::2], strict=True))


def workflow_records(found: Sequence[tuple[str, Sequence[str]]], now_ms: int) -> list[ArchivedWorkflow]:
    """Convert the ids and hashes of workflows that a script has read. Stubs and invalid ones are left out."""
    hashes = {workflow_id: as_hash(flat) for workflow_id, flat in found}
    return [
        ArchivedWorkflow(workflow_id, created, fields, now_ms)
        for workflow_id, fields in hashes.items()
        if STUB not in fields and (created := to_ms_or_zero(fields.get("createdAt")))
    ]
