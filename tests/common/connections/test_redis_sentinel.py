"""Redis behind Sentinels: clients find each new master, and confirmed changes survive a failover."""

import threading
from collections.abc import Iterator

import pytest
from redis import Redis

from common.clock import SystemClock
from common.domain.errors import DtsError, Unanswered, Unavailable, UnsafeServer
from common.domain.ids import IdGenerator
from common.domain.status import Answer
from common.domain.task import Submission
from common.redis_client.connect import check_server_safety, connect, redis_errors
from common.store.tasks import TaskStore
from dts_tools.lab.until import until
from tests.conftest import BinaryOf
from tests.support.sentinels import DURABLE, SentinelGroup, sentinel_group
from tests.support.servers import USUAL

# A stall can make the Sentinels choose another master.
pytestmark = [pytest.mark.long, pytest.mark.timed]

TAKEOVER = 30


@pytest.fixture(scope="module")
def the_pair(
    request: pytest.FixtureRequest, binary_of: BinaryOf, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[SentinelGroup]:
    with sentinel_group(
        binary_of(getattr(request, "param", USUAL)), tmp_path_factory.mktemp("pair"), *DURABLE
    ) as found:
        yield found


@pytest.fixture
def pair(the_pair: SentinelGroup) -> SentinelGroup:
    """An empty master and replica with the durable profile, and three Sentinels, restored before each test."""
    for sentinel in the_pair.sentinels:
        sentinel.start()
    the_pair.await_whole()
    with connect(the_pair.url) as client:
        client.config_set("min-replicas-to-write", 1)
        client.flushall()
    return the_pair


def ask(client: Redis) -> object:
    with redis_errors():
        return client.incr("asked")


def answers(client: Redis) -> bool:
    try:
        return bool(ask(client))
    except Unavailable:
        return False


class Load:
    """Submits tasks from several threads, and records which were confirmed."""

    def __init__(self, url: str) -> None:
        self._client = connect(url)
        self.store = TaskStore(self._client)
        self.acknowledged: set[str] = set()
        self._over = threading.Event()
        self._threads = [threading.Thread(target=self._submit, args=(number,)) for number in range(4)]

    def __enter__(self) -> Load:
        for thread in self._threads:
            thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._over.set()
        for thread in self._threads:
            thread.join()
        self._client.close()

    def goes_on(self) -> None:
        """Wait until more tasks are confirmed."""
        before = len(self.acknowledged)
        until(lambda: len(self.acknowledged) > before + 20, within=TAKEOVER, what="more confirmed tasks")

    def _submit(self, number: int) -> None:
        ids, count = IdGenerator(SystemClock()), 0
        # Hundreds of tasks a second, without using the processor that the servers need.
        while not self._over.wait(0.01):
            count += 1
            task = Submission(task_id=f"load-{number}-{count}", type="SHELL", content="true")
            try:
                [(task_id, answer)] = [(one.task_id, one.answer) for one in self.store.submit([task], "test", ids)]
            except DtsError:
                continue
            if answer in (Answer.OK, Answer.SAME):
                self.acknowledged.add(task_id)


def missing(load: Load, url: str) -> set[str]:
    """Return confirmed tasks that are missing."""
    with connect(url) as client:
        found = TaskStore(client).get_many(sorted(load.acknowledged))
        return load.acknowledged - {task.task_id for task in found if task}


def test_the_master_is_found_and_its_successor_after_a_kill(pair: SentinelGroup) -> None:
    client, blocking = connect(pair.url), connect(pair.url, blocking=True)
    assert (ask(client), ask(blocking)) == (1, 2)
    old = pair.master()
    # Changes are copied a moment after their answer. This test does not wait for that.
    until(lambda: pair.other(old).client().get("asked") == "2", within=TAKEOVER, what="the replica to receive it")
    old.kill()
    with pytest.raises(Unavailable):
        ask(client)
    new = pair.await_takeover(old)
    pair.rejoin(old, new)
    until(lambda: answers(client) and answers(blocking), within=TAKEOVER, what="both clients to continue")
    assert int(new.client().get("asked") or 0) >= 4
    client.close()
    blocking.close()


def test_confirmed_tasks_survive_a_frozen_master_whose_later_writes_are_discarded(pair: SentinelGroup) -> None:
    url = f"{pair.url}?replicas=1"
    with Load(url) as load:
        load.goes_on()
        old = pair.master()
        # A client that was connected before, and sends nothing meanwhile.
        late = connect(f"{old.url}?replicas=1", repeats=0)
        assert late.ping()
        old.freeze()
        pair.await_takeover(old)
        old.thaw()
        with pytest.raises(Unavailable):
            TaskStore(late).submit(
                [Submission(type="SHELL", content="true", task_id="late")], "test", IdGenerator(SystemClock())
            )
        load.goes_on()
    late.close()
    assert missing(load, url) == set()
    with connect(url) as client:
        assert TaskStore(client).get("late") is None


def test_a_stopped_and_a_frozen_sentinel_are_tolerated(pair: SentinelGroup) -> None:
    first, second, third = pair.sentinels
    first.kill()
    second.freeze()
    with connect(pair.url) as client:
        assert ask(client) == 1
        third.kill()
        assert ask(client) == 2
    with connect(pair.url, repeats=0) as client, pytest.raises(Unavailable, match="connecting to the master") as raised:
        ask(client)
    assert not isinstance(raised.value, Unanswered)


def test_a_service_unknown_to_the_sentinels_is_reported(pair: SentinelGroup) -> None:
    with (
        connect(pair.url.replace("dts-test", "other")) as client,
        pytest.raises(Unavailable, match="it has no master named 'other'"),
    ):
        ask(client)


def test_durable_requires_a_master_that_refuses_writes_without_a_replica(pair: SentinelGroup) -> None:
    with connect(pair.url) as client:
        check_server_safety(client, "durable")
        client.config_set("min-replicas-to-write", 0)
        with pytest.raises(UnsafeServer, match="min-replicas-to-write 1"):
            check_server_safety(client, "durable")
        check_server_safety(client, "fast")


@pytest.mark.parametrize("the_pair", ["embedded"], indirect=True)
def test_confirmed_tasks_survive_a_master_that_is_killed_under_load(pair: SentinelGroup) -> None:
    url = f"{pair.url}?replicas=1"
    with Load(url) as load:
        load.goes_on()
        old = pair.master()
        old.kill()
        pair.rejoin(old, pair.await_takeover(old))
        load.goes_on()
    assert missing(load, url) == set()
