"""BundleSearch: searches the bundles for TASK_SCHEDULED_AT that were not searched when they were uploaded.

Those are from 0.25.0 or earlier, or were found in the archive after a restore.
"""

import io
from contextlib import suppress

from common.features.schedules.store import StoredSchedule
from common.process.service import Service
from common.store.tasks import TaskStore
from dts_client.bundle_format import InvalidBundle, Reader
from stage5_ops.automation.open_work.rules.definition_store import note_change
from stage5_ops.base.store.jobs import JobHash, field_of_jobs
from stage5_ops.base.store.schedules import read_schedules
from stage5_ops.history.archive.objects import MissingObject, ObjectStore
from stage5_ops.history.bundles.scheduled_time import reads_time
from stage5_ops.history.bundles.store import BundleIndex

SEARCH_INTERVAL = 600.0


class BundleSearch(Service):
    """All task-managers with an archive run it. It may be interrupted at any line."""

    name = "bundle-search"

    def __init__(self, store: TaskStore, objects: ObjectStore) -> None:
        self._store = store
        self._objects = objects
        self._index = BundleIndex(store)
        self._waiting: list[str] = []

    def step(self) -> float:
        self._waiting = self._waiting or self._index.unsearched()
        if self._waiting:
            # A lost or damaged bundle is searched when it is uploaded again.
            with suppress(MissingObject, InvalidBundle):
                self._search(self._waiting.pop())
        return 0 if self._waiting else SEARCH_INTERVAL

    def _search(self, bundle_id: str) -> None:
        if not (stored := self._index.get(bundle_id)):
            return
        if reads_time(Reader(bundle_id, io.BytesIO(self._objects.get(stored.name)))):
            self._index.note_reads_time(bundle_id)
            for user in self._users_of(bundle_id):
                note_change(self._store, user)
        self._index.note_searched(bundle_id)

    def _users_of(self, bundle_id: str) -> list[str]:
        """Return the jobs and schedules that name a bundle."""
        specs = list(field_of_jobs(self._store, JobHash.spec_json).items())
        ids = self._store.schedule_ids()
        schedules = read_schedules(self._store, ids, StoredSchedule.spec_json, strict=False)
        specs += zip(ids, (schedule.spec_json for schedule in schedules), strict=True)
        return [name for name, spec in specs if bundle_id in spec]
