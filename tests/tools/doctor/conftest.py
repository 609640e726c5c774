"""A store with a task in each status, and checks of it without real waits."""

import threading
import time
from collections.abc import Callable

import pytest
from redis import Redis

from common.domain.result import Reason, failure
from common.domain.status import Status
from common.store.keys import Keys
from common.store.leases import Leases
from common.store.tasks import TaskStore
from dts_tools.doctor.store_check import StoreCheck, StoreCheckOptions
from tests.support.task_driver import TaskDriver

RETENTION = 86_400.0
FAILED = failure(Reason.EXIT_CODE, "no", exit_code=1)


class NoWaitClock:
    """A clock without real waits. It calls `meanwhile` instead."""

    def __init__(self, meanwhile: Callable[[], object] = lambda: None) -> None:
        self.meanwhile = meanwhile
        self.waited = 0.0

    def time(self) -> float:
        return time.time()

    def monotonic(self) -> float:
        return time.monotonic()

    def wait(self, event: threading.Event, seconds: float) -> bool:
        self.waited += seconds
        self.meanwhile()
        return event.is_set()


class DoctorHarness:
    """Runs the checks on one store. Returns {(rule, subject): message}."""

    def __init__(self, redis: Redis, keys: Keys) -> None:
        self.redis, self.keys = redis, keys
        self.clock = NoWaitClock()
        self.told: list[str] = []

    def examine(self, *, repair: bool = False, everything: bool = True) -> StoreCheck:
        care = StoreCheckOptions(RETENTION, repair=repair, everything=everything)
        examination = StoreCheck(TaskStore(self.redis, self.keys), self.redis, self.clock, care, self.told.append)
        examination.run()
        return examination

    def found(self, **care: bool) -> dict[tuple[str, str], str]:
        """Return the findings that can't be repaired."""
        return self._findings(self.examine(**care), repaired=False)

    def repaired(self) -> dict[tuple[str, str], str]:
        """Return what was repaired, and how."""
        return self._findings(self.examine(repair=True), repaired=True)

    @staticmethod
    def _findings(examination: StoreCheck, *, repaired: bool) -> dict[tuple[str, str], str]:
        groups = examination.tally.groups.values()
        findings = [finding for group in groups for finding in group.findings if bool(finding.done) is repaired]
        assert sum(group.count - group.repaired for group in groups) == len(findings) or repaired
        return {finding.place: finding.done or finding.seen for finding in findings}


@pytest.fixture
def driver(redis: Redis, keys: Keys) -> TaskDriver:
    """A task in each status. `delayed` waits for a retry, `bound` for its time, `asked` has a cancel request."""
    driver = TaskDriver(TaskStore(redis, keys), Leases(redis, keys))
    for status in Status:
        driver.reach(status, task_id=status.lower())
    driver.running(task_id="delayed", retries=1, retry_delay=3600)
    driver.report("delayed", FAILED)
    driver.submit(task_id="asked", request_id="r 1")
    driver.submit(task_id="bound", start_at="2100-01-01T00:00:00Z", start_by="2100-01-02T00:00:00Z")
    return driver


@pytest.fixture
def harness(redis: Redis, keys: Keys, driver: TaskDriver) -> DoctorHarness:
    """Checks the tasks of `driver`, which are all consistent."""
    assert driver.store.keys.namespace == keys.namespace
    return DoctorHarness(redis, keys)
