"""A change is confirmed only when a replica has it, also if it is repeated on a new connection."""

from collections.abc import Callable, Iterator
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

import pytest
from redis import Redis

from common.clock import SystemClock
from common.domain.attempt import Attempt
from common.domain.errors import Unanswered
from common.domain.ids import IdGenerator
from common.domain.status import Answer
from common.domain.task import Submission
from common.queues.dead_letters import DeadLetter, RedisDeadLetters
from common.queues.redis.list import RedisListQueue
from common.redis_client.connect import connect, redis_errors
from common.store.keys import Keys
from common.store.leases import Leases
from common.store.pipelining import run_together
from common.store.tasks import TaskStore
from dts_tools.lab.ports import LOOPBACK, free_ports
from dts_tools.lab.until import until
from tests.conftest import BinaryOf, OwnRedis
from tests.support.secured import RULES
from tests.support.sentinels import on_both_servers
from tests.support.servers import NEEDS_REDIS, RedisProcess
from tests.support.task_driver import AGENT, BOOT, TaskDriver

KEYS = Keys("{prod}:")
IDS = IdGenerator(SystemClock())
USER = ("--user", "dts", "on", ">secret", *RULES.replace("* ", f"{KEYS.namespace}* ").split())
"""The documented user, limited to its namespace."""


@dataclass(frozen=True)
class Replicated:
    master: RedisProcess
    replica: RedisProcess

    def client(self, patience: float = 15) -> Redis:
        """Return a client that waits `patience` seconds for the replica."""
        client = connect(f"redis://dts:secret@{LOOPBACK}:{self.master.port}?replicas=1", answer_within=20)
        client.replication_timeout = patience
        return client


@pytest.fixture(
    scope="module",
    params=[
        ("embedded", "standalone"),
        pytest.param(("embedded", "cluster"), marks=pytest.mark.long),
        *(pytest.param(("real", mode), marks=NEEDS_REDIS) for mode in ("standalone", "cluster")),
    ],
    ids="-".join,
)
def servers(
    request: pytest.FixtureRequest, binary_of: BinaryOf, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Replicated]:
    profile, mode = request.param
    with ExitStack() as cleanup:

        def start(directory: Path) -> RedisProcess:
            cluster = ("--cluster-enabled", "yes", "--cluster-port", str(next(free_ports())))
            options = ("--repl-diskless-sync-delay", "0", *(cluster if mode == "cluster" else ()), *USER)
            server = RedisProcess(profile, binary_of(profile), directory, *options)
            server.start()
            cleanup.callback(server.kill)
            return server

        master, replica = (start(tmp_path_factory.mktemp(name)) for name in ("master", "replica"))
        if mode == "cluster":
            form_a_shard(master, replica)
        else:
            replica.client().replicaof(LOOPBACK, str(master.port))
        admin = master.client()
        until(lambda: admin.info("replication").get("slave0", {}).get("state") == "online", what="the replica")
        yield Replicated(master, replica)


def form_a_shard(master: RedisProcess, replica: RedisProcess) -> None:
    def ask(server: RedisProcess, *words: object) -> str:
        return str(server.client().execute_command("CLUSTER", *words))  # type: ignore[no-untyped-call]

    ask(master, "ADDSLOTSRANGE", 0, 16383)
    ask(replica, "MEET", LOOPBACK, master.port, master.client().config_get("cluster-port")["cluster-port"])
    name = ask(master, "MYID")
    until(lambda: name in ask(replica, "NODES"), every=0.2, what="the nodes to meet")
    ask(replica, "REPLICATE", name)
    until(lambda: "cluster_state:ok" in ask(master, "INFO"), every=0.2, what="the cluster to work")


@pytest.fixture
def pair(servers: Replicated) -> Replicated:
    """Has a running task, a task that may start, and a dead letter. The replica has them, too."""
    servers.master.empty()
    with servers.client() as client:
        life = TaskDriver(TaskStore(client, KEYS), Leases(client, KEYS))
        life.running(task_id="running")
        life.dispatched(task_id="dispatched")
        client.lpush(KEYS.dead_letters(KEYS.tasks_queue), "?")
    return servers


def submit(client: Redis) -> Answer:
    task = Submission(type="SHELL", content="true", task_id="pay")
    return TaskStore(client, KEYS).submit([task], "test", IDS)[0].answer


def put(client: Redis) -> None:
    RedisListQueue(client, KEYS, KEYS.status_queue, "test", ids=IDS, encode=str, decode=bytes.decode).put(["ended"])


def push_by_hand(client: Redis) -> None:
    with redis_errors():
        client.execute_command("lpush", KEYS.tasks_queue, "{}")  # type: ignore[no-untyped-call]


def start_in_a_batch(client: Redis) -> None:
    store = TaskStore(client, KEYS)
    starts = [store.report_and_start([], [Attempt(name, 1)], AGENT, BOOT) for name in ("dispatched", "running")]
    assert not [result for result in run_together(starts) if isinstance(result, Exception)]


CHANGES: dict[str, Callable[[Redis], object]] = {
    "submit": submit,
    "cancel": lambda client: TaskStore(client, KEYS).cancel(["running"], "test"),
    "start": lambda client: TaskStore(client, KEYS).start([Attempt("dispatched", 1)], AGENT, BOOT),
    "start in a batch": start_in_a_batch,
    "drain": lambda client: TaskStore(client, KEYS).drain(AGENT, "test"),
    "report by a list": put,
    "push by hand": push_by_hand,
    "drop a letter": lambda client: RedisDeadLetters(client, KEYS).drop(
        DeadLetter(KEYS.tasks_queue, "", "", "?", raw="?")
    ),
}


def not_confirmed(pair: Replicated, change: Callable[[Redis], object]) -> None:
    with pair.client(patience=0.02) as client, pytest.raises(Unanswered, match="must confirm it, and 0 did"):
        change(client)


@pytest.mark.parametrize("change", CHANGES.values(), ids=CHANGES)
def test_a_repeat_on_a_new_connection_waits_for_the_replica(
    pair: Replicated, change: Callable[[Redis], object]
) -> None:
    pair.replica.freeze()
    try:
        not_confirmed(pair, change)
        not_confirmed(pair, change)
    finally:
        pair.replica.thaw()
    with pair.client() as client:
        change(client)


def test_a_script_of_stage_5_that_only_reads_waits_for_no_replica(pair: Replicated) -> None:
    pair.replica.freeze()
    try:
        with pair.client() as client:
            assert TaskStore(client, KEYS).running_quota("shop") == ""
    finally:
        pair.replica.thaw()


def test_a_read_that_confirms_a_change_waits_for_the_replica(pair: Replicated) -> None:
    pair.replica.freeze()
    try:
        not_confirmed(pair, submit)
        not_confirmed(pair, lambda client: TaskStore(client, KEYS).await_replicas())
    finally:
        pair.replica.thaw()
    with pair.client() as client:
        TaskStore(client, KEYS).await_replicas()
        assert submit(client) is Answer.SAME
        assert not list(client.scan_iter("*:replicated"))


@on_both_servers
def test_a_change_without_a_replica_is_not_confirmed(own_redis: OwnRedis) -> None:
    server = own_redis()
    with connect(f"{server.url}?replicas=1") as client:
        client.replication_timeout = 0.1
        store, task = TaskStore(client), Submission(type="SHELL", content="true", task_id="alone")
        with pytest.raises(Unanswered, match="1 of its replicas must confirm it, and 0 did"):
            store.submit([task], "test", IdGenerator(SystemClock()))
        assert store.get("alone")
