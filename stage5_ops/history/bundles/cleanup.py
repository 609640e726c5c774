"""BundleCleanup: deletes the bundles that nothing names, and notices lost ones.

A bundle goes in two steps, each after GRACE_PERIOD:

1. It leaves the index if nothing names it. Upload and admission renew it before they store a name, and the script that
   removes it checks that. So work that arrives meanwhile either keeps its bundle or is refused.
2. Its object is deleted. Until then, a backup whose snapshot still names the bundle can copy it.
"""

from collections.abc import Iterator

from common.features.queries.hold import read_hold
from common.process.service import Service
from common.store.tasks import TaskStore
from stage5_ops.history.archive.objects import MissingObject
from stage5_ops.history.archive.objects.names import BUNDLES, UPLOADS
from stage5_ops.history.archive.opening import Archive
from stage5_ops.history.archive.store.binding import bound_id
from stage5_ops.history.bundles.reference_store import named_in_store
from stage5_ops.history.bundles.store import BundleIndex, BundleObject

CLEANUP_INTERVAL, GRACE_PERIOD = 600.0, 86_400.0


class BundleCleanup(Service):
    """All task-managers run it. It may be interrupted at any line."""

    name = "bundle-cleanup"

    def __init__(self, store: TaskStore, archive: Archive) -> None:
        self._store, self._archive, self._index = store, archive, BundleIndex(store)
        self._steps = self._round()

    def step(self) -> float:
        # An error ends the round, too.
        if (rest := next(self._steps, None)) is None:
            self._steps = self._round()
            return CLEANUP_INTERVAL
        return rest

    def _round(self) -> Iterator[float]:
        """Yield the seconds to rest after each small part of the work."""
        store, objects = self._store, self._archive.objects
        # The index first: an object is written before its entry.
        indexed = self._index.names()
        listed, pieces = {found.name for found in objects.list(BUNDLES)}, list(objects.list(UPLOADS))
        if not (indexed or listed or pieces):
            return
        while not self._is_own_archive():
            yield 5
        yield from self._compare(indexed, listed)
        if not read_hold(store.redis, store.keys) and (now := store.retention_time()):
            objects.delete(piece.name for piece in pieces if piece.modified < now - GRACE_PERIOD)
            before = round(1000 * (now - GRACE_PERIOD))
            for name in self._index.trash(before):
                objects.delete([name])
                self._index.note_deleted(name)
                yield 0
            yield from self._discard_unused(before)

    def _is_own_archive(self) -> bool:
        """Another database would not know the archived runs."""
        wanted = bound_id(self._store.redis, self._store.keys)
        return bool(wanted) and wanted == self._archive.tables.identify()[0]

    def _compare(self, indexed: set[str], listed: set[str]) -> Iterator[float]:
        """Correct the index after a crash, a loss of files, or a restore of only Redis or only the archive."""
        for name in self._index.lost() - indexed:
            self._index.note_lost(name, lost=False)
        for stored in filter(None, map(BundleObject.named, (indexed - listed) | self._index.lost())):
            self._index.note_lost(stored.name, lost=not self._exists(stored))
            yield 0
        for stored in filter(None, map(BundleObject.named, listed - indexed)):
            self._index.add(stored, only_found=True)
            yield 0

    def _exists(self, stored: BundleObject) -> bool:
        try:
            return self._archive.objects.size(stored.name) == stored.size
        except MissingObject:
            return False

    def _discard_unused(self, before: int) -> Iterator[float]:
        old, in_archive = self._index.unused_since(before), self._archive.tables.bundles_in_use
        unused, names = old - in_archive(old), named_in_store(self._store)
        while unused and (named := next(names, None)) is not None:
            unused.difference_update(named)
            yield 0
        # Again, because a task may have left Redis meanwhile. Its row is written before that.
        unused -= in_archive(unused)
        self._index.renew(old - unused)
        for bundle_id in unused:
            self._index.discard(bundle_id, before)
            yield 0
