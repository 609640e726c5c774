"""Checking a busy system finds nothing, and disturbs nothing."""

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

import pytest

from tests.stage1.thread_agent import ThreadAgent, settings_of
from tests.support.queue_client import QueueClient
from tests.support.servers import RedisServer
from tests.tools.doctor.conftest import DoctorHarness

pytestmark = pytest.mark.long

VISITS = 10
TASKS_A_VISIT = 25


@contextmanager
def agent_at(redis_at: RedisServer, queue_client: QueueClient, home: Path) -> Iterator[None]:
    living = ThreadAgent(settings_of(home, executors={"NOOP": "tests.stage1.custom_executors:Noop"}), redis_at.client)
    living.start()
    try:
        living.ready(queue_client)
        yield
    finally:
        living.stop()


class LoadGenerator:
    """Submits all kinds of tasks, cancels some, and retries some."""

    def __init__(self, queue_client: QueueClient) -> None:
        self.ids: list[str] = []
        self._desk = queue_client

    def comes(self, count: int) -> None:
        pushed = self._desk.push_many(["."] * (count - 4), type="NOOP")
        pushed.append(self._desk.push("exit 3", retries=1, retryDelay=0.01))
        pushed.append(self._desk.push("echo done", requestId=f"request {len(self.ids)}"))
        pushed += [self._desk.push("exit 4"), self._desk.push("sleep 0.02")]
        self._desk.store.cancel([*pushed[::3], *self.ids[-1:]], "customer")
        self._desk.store.retry(self.ids[-count:], "customer")
        self.ids += pushed

    @property
    def served(self) -> bool:
        return all(task and task.status.final for task in self._desk.store.get_many(self.ids))


def test_checking_a_busy_system_finds_nothing(redis_at: RedisServer, tmp_path: Path) -> None:
    queue_client = QueueClient(redis_at.client())
    customer, harness = LoadGenerator(queue_client), DoctorHarness(redis_at.client(), queue_client.keys)
    count, examined = TASKS_A_VISIT, 0
    with agent_at(redis_at, queue_client, tmp_path), ThreadPoolExecutor(1) as meanwhile:
        for _ in range(VISITS):
            coming = meanwhile.submit(customer.comes, count)
            # The checks run from before the first submission until the last task has ended.
            while not (coming.done() and customer.served):
                examination = harness.examine(repair=examined % 2 == 1)
                assert [group.findings for group in examination.tally.groups.values() if group.count] == []
                assert examination.finished
                examined += 1
            coming.result()
        assert harness.examine().looked == VISITS * count
    assert examined >= VISITS
    assert harness.clock.waited == 0
