"""The console and the API in this process, on a store with an archive."""

from dataclasses import replace

import pytest
from redis import Redis

from common.clock import SystemClock
from common.domain.ids import IdGenerator
from common.domain.result import Reason, failure, success
from stage5_ops.history.archive.moving.mover import Mover, Timing
from stage5_ops.history.archive.opening import Archive
from stage5_ops.history.archive.reading.store import ArchivedStore
from tests.stage5.console.conftest import (
    ConsoleBackend,
    StubOverviewService,
    browser,
    make_api,
)

__all__ = ["browser", "make_api"]


class ArchivedBackend(ConsoleBackend):
    """`mover.settle()` moves all ended tasks out of Redis. Without an archive it has no mover."""

    def __init__(self, redis: Redis, archive: Archive | None) -> None:
        super().__init__(redis)
        if archive:
            self.archive, self.store = archive, ArchivedStore(redis, self.keys, archive=archive)
            self.service = StubOverviewService(self.store, IdGenerator(SystemClock()))
            self.mover = Mover(self.store, archive, "m1", Timing(output=0, retention=0))
            self.mover.attach()

    def ran(self, task_id: str, output: str, *, fails: bool = False, **more: object) -> None:
        """Submit a task, and end it with this output."""
        result = failure(Reason.EXIT_CODE, "exit code 1", exit_code=1) if fails else success()
        held = self.run(self.submit(task_id, **more))  # type: ignore[arg-type]
        self.ends(held, replace(result, output_bytes=len(output.encode())), output)


@pytest.fixture
def backend(redis: Redis, local_archive: Archive) -> ArchivedBackend:
    return ArchivedBackend(redis, local_archive)
