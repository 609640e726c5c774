"""A store with an archive, whose tasks leave Redis when the test says so."""

from redis import Redis

from common.domain.result import Result, success
from common.store.keys import Keys
from common.store.leases import Leases
from stage5_ops.history.archive.moving.mover import Mover, Timing
from stage5_ops.history.archive.opening import Archive
from stage5_ops.history.archive.reading.store import ArchivedStore
from tests.support.task_driver import TaskDriver


class ArchivedSystem:
    """`mover.settle()` archives all ended tasks, and leaves only their stubs."""

    def __init__(self, redis: Redis, archive: Archive) -> None:
        self.archive, self.store = archive, ArchivedStore(redis, archive=archive)
        self.driver = TaskDriver(self.store, Leases(redis, Keys()))
        self.mover = Mover(self.store, archive, "m1", Timing(output=0, retention=0))
        self.mover.attach()

    def end(self, task_id: str, output: str, result: Result | None = None) -> None:
        self.driver.report(self.driver.running(task_id=task_id, request_id=task_id), result or success("", 5), output)
