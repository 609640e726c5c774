"""The archive after the store's clock was wrong."""

from dataclasses import replace

import pytest
from redis import Redis

from common.clock import SystemClock
from common.domain.ids import IdGenerator
from common.features.upgrades.versions import FEATURES, STAGE_5_FEATURES
from common.service.store_service import StoreService
from common.store.keys import Keys
from common.text.timestamps import from_ms
from dts_tools.lab.until import until
from stage5_ops.automation.jobs.model import Job
from stage5_ops.automation.jobs.operations import StoreJobs
from stage5_ops.history.archive.moving.mover import Mover
from stage5_ops.history.archive.opening import Archive
from stage5_ops.history.archive.reading.store import ArchivedStore
from stage5_ops.history.runs.reader import RunReader
from tests.stage5.history.archive.reading.history import NO_DELAYS, Moves

pytestmark = pytest.mark.long


class Runs:
    """The runs of one job."""

    def __init__(self, redis: Redis, archive: Archive) -> None:
        self.store = ArchivedStore(redis, Keys(), archive=archive)
        self.store.announce("scheduler s1", [*STAGE_5_FEATURES, *FEATURES], 600)
        self._jobs = StoreJobs.on(StoreService(self.store, IdGenerator(SystemClock())))
        self._jobs.put_job("job", Job.of({"task": {"content": "true"}}), "ada")
        self._moves = Moves(self.store, archive)

    def add(self, days_ahead: int = 0) -> str:
        """Add an ended run, as if the clock had been ahead at its creation."""
        run = self._jobs.run_job("job", {}, "ada")["taskId"]
        at = int(self.store.now() * 1000) + days_ahead * 86_400_000
        self.store.redis.hset(f"task:{run}", "createdAt", from_ms(at))
        self.store.redis.zadd("job:job:runs", {f"task:{run}": at})
        self.store.cancel_together([run], "ada")
        ended = self.store.now()
        until(lambda: self.store.now() > ended + 0.005)
        return run

    def evict(self) -> None:
        self._moves.evict()
        assert not self.store.redis.exists("job:job:runs")

    def listed(self, limit: int) -> list[str]:
        pages = [RunReader(self.store).page("job", limit)]
        while pages[-1].cursor:
            pages.append(RunReader(self.store).page("job", limit, pages[-1].cursor))
        return [run.ref.id for page in pages for run in page.runs]


def test_the_last_run_is_the_one_that_was_created_last(redis: Redis, archive: Archive) -> None:
    runs = Runs(redis, archive)
    newest_first = [runs.add(days) for days in (0, 3, 0, 0)][::-1]
    assert runs.listed(1) == runs.listed(10) == newest_first
    runs.evict()
    assert runs.listed(1) == runs.listed(10) == newest_first


def test_the_archive_deletes_nothing_while_deletion_waits(redis: Redis, archive: Archive) -> None:
    runs = Runs(redis, archive)
    for _ in range(12):
        runs.add()
    runs.evict()
    mover = Mover(runs.store, archive, "m1", replace(NO_DELAYS, archive=0.001))
    redis.hset("clock", "seen", 1)
    assert (mover.drop_stubs(), mover.delete_expired()) == (0, 0)
    redis.hset("clock", "keepUntil", 1)
    assert mover.drop_stubs()
    assert mover.delete_expired()
