"""LostUploadScan: adds a warning to successful tasks whose files have not arrived."""

from collections.abc import Sequence

from common.clock import Clock
from common.domain.errors import DtsError
from common.process.service import Service
from common.startup.resources import Resources
from common.store import SCRIPT_BATCH_SIZE
from common.store.tasks import TaskStore
from stage5_ops.history.archive.handle import archive_of
from stage5_ops.history.artifacts.manager.upload_store import UploadStore

SCAN_INTERVAL = 30.0


class LostUploadScan(Service):
    """All task-managers run it. After a start or an outage, agents get the whole `wait` (seconds) to go on."""

    name = "lost-uploads"

    def __init__(self, store: TaskStore, wait: float, clock: Clock) -> None:
        self._uploads = UploadStore(store)
        self._wait, self._clock, self._working_since = wait, clock, clock.monotonic()

    def step(self) -> float:
        try:
            if not self._uploads.any_files_due() or self._clock.monotonic() - self._working_since < self._wait:
                return SCAN_INTERVAL
            checked = self._uploads.warn_of_lost_files(self._wait, SCRIPT_BATCH_SIZE)
        except DtsError:
            self._working_since = self._clock.monotonic()
            raise
        return 0.0 if checked == SCRIPT_BATCH_SIZE else SCAN_INTERVAL


def manager_services(resources: Resources, store: TaskStore) -> Sequence[Service]:
    """An abandoned upload needs no cleaning: it is recognized by its age, and deleted with its task."""
    return [LostUploadScan(store, resources.settings.artifacts_wait, resources.clock)] if archive_of(store) else []
