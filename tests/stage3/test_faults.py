"""Faults in a real stage 3: nothing is lost, and no task runs twice at once.

The broker itself freezes and dies in tests/stage4/test_broker.py.
"""

import os
import threading
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from pathlib import Path

import pytest

from common.clock import SystemClock
from common.domain.ids import IdGenerator
from common.domain.status import Answer, Status
from common.domain.task import Submission, Task
from common.queues.kafka.client.connections import KafkaConnections
from dts_tools.lab.stages import RoleCounts
from dts_tools.lab.until import until
from tests.stage2.client import Client
from tests.support.forks import DTS
from tests.support.journal import Journal
from tests.support.shared_stage import on_shared_servers

pytestmark = pytest.mark.long

SETTINGS = {"DTS_LEASE": "60", "DTS_SESSION": "2", "DTS_SLOTS": "4", "DTS_GRACE": "0.5", "DTS_HEARTBEAT": "0.5"}
"""No stall ends the lease. If one ends a session, only the leader and the partitions of managers change."""
WITHIN = 60.0


@pytest.fixture(scope="module")
def client(
    binary_of: Callable[[str], Path], server_address: Callable[[str], str], tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Client]:
    binary_of("real")
    home = tmp_path_factory.mktemp("trouble") / "home"
    # A broker of its own, because topics are deleted while they are used.
    with on_shared_servers(server_address, home, "3", RoleCounts(agents=2), SETTINGS, own="kafka") as cluster:
        client = Client(cluster)
        yield client
        client.redis.close()


@pytest.fixture(autouse=True)
def _works_before_and_after(client: Client) -> Iterator[None]:
    yield
    for member in client.cluster.members():
        if member.state in ("dead", "stopped"):
            client.cluster.start(member.name)
        if member.role == "agent":
            # An agent that was killed repeatedly gets no tasks for a minute.
            client.store.resume(member.name, "test")
    ended(client, client.submit(*["true"] * 4))


@pytest.fixture
def journal(tmp_path: Path) -> Journal:
    return Journal(tmp_path)


@pytest.fixture
def link(client: Client) -> Iterator[KafkaConnections]:
    with closing(KafkaConnections(client.cluster.environment["DTS_KAFKA"], "test")) as link:
        yield link


def ended(client: Client, task_ids: list[str]) -> list[Task]:
    return client.succeeded(task_ids, WITHIN)


def more_are_submitted(made: list[str]) -> None:
    before = len(made)
    until(lambda: len(made) >= before + 4, WITHIN, what="more tasks to be submitted")


@contextmanager
def load(client: Client, journal: Journal, every: float = 0.4) -> Iterator[list[str]]:
    """Submit two tasks every 0.4 s, or as given, during the block."""
    made: list[str] = []
    over = threading.Event()

    def submit() -> None:
        while not over.wait(every):
            made.extend(client.submit(*[journal.task(0.3)] * 2))

    thread = threading.Thread(target=submit)
    thread.start()
    try:
        more_are_submitted(made)
        yield made
    finally:
        over.set()
        thread.join()


def assert_consistent(client: Client, journal: Journal, made: list[str]) -> list[Task]:
    """Check that all tasks succeeded, and that no runs of one overlapped."""
    tasks = ended(client, made)
    journal.check()
    assert {line.task_id for line in journal.lines() if line.what == "end"} == set(made)
    return tasks


def test_deleted_topics_are_created_again(client: Client, journal: Journal, link: KafkaConnections) -> None:
    topics = [client.store.keys.namespace + name for name in ("task-dispatch-topic.agent-1", "agent-heartbeat-topic")]

    def all_exist() -> bool:
        missing = set(topics) - set(link.topics())
        assert not missing, f"{missing} missing; agents that get no tasks: {client.store.cordoned_agents()}"
        return True

    with load(client, journal) as made:
        until(lambda: {task.agent for task in ended(client, [*made])} == {"agent-1", "agent-2"}, WITHIN)
        until(all_exist, WITHIN)
        for topic in topics:
            link.remove([topic])
            more_are_submitted(made)
        # A topic is created when there is a message for it, so the load must go on.
        until(all_exist, WITHIN, every=0.5)
    assert_consistent(client, journal, made)


def test_restarting_managers_under_load_loses_and_repeats_no_update(client: Client, journal: Journal) -> None:
    with load(client, journal) as made:
        for name, end in (("manager-1", "kill"), ("manager-2", "stop")):
            client.cluster.fault(end, name)
            more_are_submitted(made)
            # The other manager has taken over when these have ended.
            ended(client, [*made])
            client.cluster.start(name)
            more_are_submitted(made)
    for task in assert_consistent(client, journal, made):
        verbs = [entry["verb"] for entry in client.store.history(task.task_id)]
        assert (verbs.count("start"), verbs.count("report")) == (1, 1)
    # Full agents may return attempts that have not started, so the numbers of these can be higher than 1.
    assert sorted(journal.starts()) == sorted(made)


def test_ten_megabytes_of_output_arrive_completely_and_delay_no_others(client: Client) -> None:
    ids = IdGenerator(SystemClock())
    large = Submission.of(content="head -c 7500000 /dev/zero | base64 -w 0", output_limit=16 * 1_048_576)
    (loud,) = client.store.submit([large], "client", ids)
    quick = client.submit(*["echo quick"] * 8)
    task, *_ = ended(client, [loud.task_id, *quick])

    def kept() -> bool:
        return client.redis.strlen(client.store.keys.log(loud.task_id, task.attempt)) == 10_000_000

    until(kept, WITHIN, what="the whole output")


def test_an_invalid_update_is_put_aside_and_the_others_are_applied(client: Client, link: KafkaConnections) -> None:
    topic = f"{client.store.keys.namespace}task-status-update-topic"
    odd = [b"\xff\xfe", b"{}", b'{"schema":9}', b'{"schema":1,"agent":"a","boot":"b","number":1,"updates":[{}]}']
    link.send([(topic, None, one, []) for one in odd])
    ended(client, client.submit(*["true"] * 8))
    until(lambda: len(letters(client)) >= len(odd), WITHIN, every=0.5)
    done = DTS.run(["dlq", "drop", "--all"], {"PATH": os.environ["PATH"], **client.cluster.environment}, WITHIN)
    assert done.returncode == 0, done.stderr
    assert "dropped" in done.stdout + done.stderr
    assert letters(client) == []


def letters(client: Client) -> list[str]:
    from common.queues.dead_letters import open_dead_letters

    keepers = open_dead_letters(client.redis, client.store.keys, client.cluster.environment["DTS_KAFKA"])
    found = [letter.body for keeper in keepers for letter in keeper.newest(100)]
    keepers[-1].close()
    return found


def test_during_an_outage_of_redis_managers_skip_nothing(client: Client, journal: Journal) -> None:
    # The managers have the first results long before the last task ends.
    running = client.submit(*[journal.task(seconds, journal.gate) for seconds in [0] * 7 + [2]])
    until(lambda: len(journal.starts()) == 8, WITHIN)
    client.cluster.fault("stop", "redis")
    journal.open_gate()
    until(lambda: [line.what for line in journal.lines()].count("end") == 8, WITHIN)
    client.cluster.start("redis")
    tasks = assert_consistent(client, journal, running)
    assert {task.attempt for task in tasks} == {1}


def test_a_running_task_can_be_cancelled_and_a_drained_agent_hands_back_waiting_ones(client: Client) -> None:
    busy = client.submit(*["exec sleep 600"] * 8)
    until(lambda: {task.status for task in client.tasks(busy)} == {Status.RUNNING}, WITHIN)
    assert set(client.store.cancel(busy, "person")) == {Answer.REQUESTED}
    until(lambda: {task.status for task in client.tasks(busy)} == {Status.CANCELLED}, WITHIN)
    client.store.drain("agent-1", "person")
    try:
        tasks = ended(client, client.submit(*["sleep 0.1"] * 20))
        late = [task for task in tasks if task.agent == "agent-1"]
        assert len(late) <= 4, "what it had begun before it heard"
    finally:
        client.store.resume("agent-1", "person")
