"""Internal. ArchivedStore: a TaskStore whose reading methods also find what has left Redis."""

from collections.abc import Iterator
from contextlib import closing, contextmanager

from redis import Redis

from common.process.settings import Settings
from common.startup.resources import Resources
from common.store.keys import Keys
from common.store.limits import limits_of
from common.store.tasks import TaskStore
from common.store.writing import ScriptObserver
from stage5_ops.history.archive.moving.store import RestoringStore
from stage5_ops.history.archive.opening import open_archive
from stage5_ops.history.archive.reading.audit import AuditReads
from stage5_ops.history.archive.reading.counts import TaskCounts
from stage5_ops.history.archive.reading.logs import LogReads
from stage5_ops.history.archive.reading.workflows import WorkflowReads


class ReadingStore(TaskCounts, LogReads, WorkflowReads, AuditReads):
    """Reads Redis first, then the archive. Thread-safe; raises Unavailable if it needs the archive and has none."""


class ArchivedStore(ReadingStore, RestoringStore):
    """The store of a process that has the archive. Thread-safe."""


def manager_store(resources: Resources, witness: ScriptObserver | None = None) -> TaskStore:
    """Return the store of a task-manager, with the archive if its settings name one. Raises BadSetting."""
    archive = open_archive(resources.settings)
    if archive is None:
        return resources.store(witness=witness)
    limits = limits_of(resources.settings)
    return ArchivedStore(resources.redis(), resources.keys, limits, witness=witness, archive=resources.opened(archive))


@contextmanager
def open_store(redis: Redis, settings: Settings, witness: ScriptObserver | None = None) -> Iterator[TaskStore]:
    """Yield the store with the archive of the settings, or a plain one if they name none. Raises BadSetting."""
    keys, limits, archive = Keys(settings.namespace), limits_of(settings), open_archive(settings)
    if archive is None:
        yield TaskStore(redis, keys, limits, witness=witness)
        return
    with closing(archive):
        yield ArchivedStore(redis, keys, limits, witness=witness, archive=archive)
