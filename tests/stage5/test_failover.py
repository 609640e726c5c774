"""A whole stage 5 with Redis behind Sentinels: the master dies under load, and no confirmed task is lost."""

import threading
from collections.abc import Iterator
from pathlib import Path

import pytest

from dts_tools.lab.until import until
from tests.conftest import BinaryOf
from tests.stage5.roles import WITHIN, Roles, roles
from tests.support.sentinels import DURABLE, SentinelGroup, sentinel_group
from tests.support.servers import USUAL

pytestmark = [pytest.mark.long, pytest.mark.timed]

SECRET = "known to these processes alone"


@pytest.fixture
def pair(binary_of: BinaryOf, tmp_path: Path) -> Iterator[SentinelGroup]:
    with sentinel_group(binary_of(USUAL), tmp_path, *DURABLE) as found:
        yield found


class Clients:
    """Submits tasks by HTTP. After an error, it repeats the request with the same requestId."""

    def __init__(self, running: Roles) -> None:
        self._running = running
        self.stored: list[str] = []
        self._over = threading.Event()
        self._threads = [threading.Thread(target=self._submit, args=(number,)) for number in range(2)]

    def __enter__(self) -> Clients:
        for thread in self._threads:
            thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._over.set()
        for thread in self._threads:
            thread.join()

    def _submit(self, number: int) -> None:
        count = 0
        while not self._over.is_set():
            body = {"content": "true", "requestId": f"{number}-{count}"}
            status, told = self._running.ask("POST", "/tasks", body)
            if status in (200, 201):
                self.stored.append(told["taskId"])
                count += 1
            self._over.wait(0.1)


def test_after_a_failover_all_processes_continue_and_every_stored_task_succeeds(
    pair: SentinelGroup, tmp_path: Path
) -> None:
    environ = {
        "DTS_REDIS_URL": pair.url,
        # Unset, because the default must survive a failover.
        "DTS_DURABILITY": "",
        "DTS_RPC_SECRET": SECRET,
        "DTS_SESSION": "3",
        "DTS_LEASE": "6",
    }
    with roles(tmp_path, environ) as running:
        running.start("manager-1", "scheduler-1", "api-1", "agent-1", "agent-2")
        with Clients(running) as clients:
            until(lambda: len(clients.stored) > 10, within=WITHIN, what="tasks to be stored")
            old = pair.master()
            old.kill()
            new = pair.await_takeover(old)
            pair.rejoin(old, new)
            pair.await_whole()
            before = len(clients.stored)
            # The documented limit is 10 s. It is longer here, because other tests may run at the same time.
            until(
                lambda: any(map(running.ended_well, clients.stored[before : before + 1])),
                within=30,
                what="a new task to be stored and to succeed",
            )
        until(
            lambda: all(map(running.ended_well, clients.stored)), within=WITHIN, every=0.5, what="all tasks to succeed"
        )
        # The leader noticed the other Redis, or had lost its term, which is stored there, too.
        until(
            lambda: running.log("scheduler-1").count("dts.scheduler leading") > 1, WITHIN, what="another term to begin"
        )
