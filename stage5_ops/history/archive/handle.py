"""How operations and services reach the archive: through the store that they are given."""

from common.store.tasks import TaskStore
from stage5_ops.history.archive.opening import Archive
from stage5_ops.history.archive.reading.source import ArchiveSource
from stage5_ops.history.archive.reading.store import ReadingStore


def source_of(store: TaskStore) -> ArchiveSource | None:
    """Return the source for reading what has left Redis, or None if this store reads only Redis."""
    return store.source if isinstance(store, ReadingStore) else None


def archive_of(store: TaskStore) -> Archive | None:
    """Return the archive that belongs to this store, or None if this process has none."""
    source = source_of(store)
    return source.archive if source else None
