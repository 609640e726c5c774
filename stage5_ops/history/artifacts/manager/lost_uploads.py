"""Internal. LostUploadScan: adds a warning to successful tasks whose files have not arrived."""

from common.clock import Clock
from common.domain.errors import DtsError
from common.domain.stage5.run_warnings import upload_lost
from common.process.service import Service
from common.store.scripts import Scripts
from common.store.tasks import TaskStore
from common.store.writing import BATCH, milliseconds
from common.transports.redis.client import redis_errors
from stage5_ops.history.archive.keys import ArchiveKeys

EVERY = 30.0


class LostUploadScan(Service):
    """All task-managers run it. After a start or an outage, agents get the whole `wait` (seconds) to go on."""

    name = "lost-uploads"

    def __init__(self, store: TaskStore, wait: float, clock: Clock) -> None:
        self._redis, self._key = store.redis, ArchiveKeys(store.keys).uploads
        self._scripts = Scripts(store.redis, store.keys, "stage5_ops.history.artifacts.scripts")
        self._wait, self._clock, self._working_since = wait, clock, clock.monotonic()

    def step(self) -> float:
        try:
            with redis_errors():
                if not self._redis.exists(self._key) or self._clock.monotonic() - self._working_since < self._wait:
                    return EVERY
            text = upload_lost("<agent>").split("<agent>")
            checked = self._scripts.call("lost_uploads", "", [self._key], [milliseconds(self._wait), BATCH, *text])
        except DtsError:
            self._working_since = self._clock.monotonic()
            raise
        return 0.0 if checked == BATCH else EVERY
