"""Outages of Redis: at the start or later, short or long, with or without losing its data."""

from pathlib import Path

import pytest
from click.testing import CliRunner

from common.clock import SystemClock
from common.domain.errors import Unready
from common.domain.ids import IdGenerator
from common.domain.status import Status
from common.domain.task import Submission
from common.redis_client.connect import connect
from dts_tools.lab.ports import free_ports
from dts_tools.lab.servers.redis import redis_url
from dts_tools.lab.until import until
from stage1_mvp.__main__ import main
from tests.conftest import OwnRedis
from tests.stage1.conftest import StartAgent
from tests.stage1.processes import gone
from tests.support.journal import ENDLESS_AT_FIRST, Journal
from tests.support.lossy_proxy import lossy_proxy
from tests.support.queue_client import WITHIN, QueueClient
from tests.support.servers import RedisProcess

KEPT = ("--appendonly", "yes", "--appendfsync", "always")
"""The options of a server that keeps its data after a restart."""


def client_at(server: RedisProcess) -> QueueClient:
    return QueueClient(server.client())


@pytest.mark.long
def test_at_the_start_the_agent_waits_for_redis(own_redis: OwnRedis, bare_agents: StartAgent) -> None:
    server = own_redis()
    server.stop()
    agent = bare_agents(server.url)
    agent.says("waiting: Redis is unavailable")
    server.start()
    agent.ready()
    queue_client = client_at(server)
    queue_client.works()
    queue_client.settled()
    assert agent.log.count("waiting: Redis is unavailable") == 1
    assert agent.log.count("ready") == 1


@pytest.mark.long
def test_a_running_task_survives_an_outage_shorter_than_the_lease(
    own_redis: OwnRedis, bare_agents: StartAgent, journal: Journal, tmp_path: Path
) -> None:
    server = own_redis(*KEPT)
    queue_client = client_at(server)
    agent = bare_agents(server.url).ready()
    short = queue_client.push(journal.task(meanwhile=journal.gate))
    long = queue_client.push(journal.task(meanwhile=f"until [ -e {tmp_path}/go ]; do sleep 0.02; done"))
    until(lambda: len(journal.starts()) == 2)
    server.stop()
    journal.open_gate()
    until(lambda: len(journal.lines()) == 3, what="the short task to end")
    server.start()
    (tmp_path / "go").touch()
    tasks = queue_client.succeeded(short, long)
    assert [task.attempt for task in tasks] == [1, 1]
    agent.says("Redis was restarted, or a replica took over. Its last changes may be lost")
    assert sorted(journal.starts()) == sorted([short, long])
    journal.check()
    queue_client.works()
    queue_client.settled()
    assert agent.log.count("ready") == 1
    assert "lease lost" not in agent.log


@pytest.mark.timed
@pytest.mark.long
def test_in_an_outage_longer_than_the_lease_tasks_are_ended_in_time_and_run_again(
    own_redis: OwnRedis, bare_agents: StartAgent, journal: Journal
) -> None:
    lease = 10.0
    server = own_redis(*KEPT)
    queue_client = client_at(server)
    agent = bare_agents(server.url, lease=lease, grace=5 * lease).ready()
    stubborn = queue_client.push("trap '' TERM; echo $$; " + journal.task(ENDLESS_AT_FIRST))
    sneaky = queue_client.push(f"trap '' TERM; setsid sh -c 'echo $$; exec sleep {ENDLESS_AT_FIRST}' & wait; wait")
    unwanted = queue_client.push("trap '' TERM; echo $$; while :; do sleep 0.05; done")
    pids = [queue_client.pid_of(task_id) for task_id in (stubborn, sneaky, unwanted)]
    boot = queue_client.task(stubborn).boot
    # The task is in its grace period, which is longer than the lease.
    queue_client.cancel(unwanted)

    server.kill()
    # When the lease is over, others may consider the agent lost.
    until(lambda: all(gone(pid) for pid in pids), within=lease, what="the tasks to end within the lease")
    agent.says("lease lost: it could not be renewed in time")
    server.start()

    agent.says("ready", times=2)
    for task in queue_client.succeeded(stubborn, sneaky):
        assert (task.attempt, task.failures) == (2, 0)
        assert task.boot != boot
    assert queue_client.ended(unwanted).status is Status.CANCELLED
    journal.check()
    queue_client.settled()


@pytest.mark.long
def test_after_a_restart_without_its_data_the_agent_continues_with_an_empty_store(
    own_redis: OwnRedis, bare_agents: StartAgent
) -> None:
    server = own_redis()
    queue_client = client_at(server)
    agent = bare_agents(server.url).ready()
    pid = queue_client.pid_of(queue_client.push("echo $$; exec sleep 60"))

    server.kill()
    server.start()

    agent.says("ready", times=2)
    assert agent.log.count("Redis was restarted") == 1
    assert gone(pid)
    queue_client = client_at(server)
    queue_client.works()
    queue_client.settled()
    assert queue_client.redis.zcard(queue_client.keys.all_tasks) == 1


@pytest.mark.timed
@pytest.mark.long
def test_freezing_redis_for_a_second_has_no_effect(
    own_redis: OwnRedis, bare_agents: StartAgent, journal: Journal
) -> None:
    server = own_redis()
    queue_client = client_at(server)
    agent = bare_agents(server.url).ready()
    ids = queue_client.push_many([journal.task(1, meanwhile=journal.gate), *[journal.task(0.1)] * 20])
    until(lambda: len(journal.lines()) > 8)

    server.freeze()
    journal.open_gate()
    until(lambda: "end" in [line.what for line in journal.by_task()[ids[0]]], what="the task of a second to end")
    server.thaw()

    tasks = queue_client.succeeded(*ids)
    assert {task.attempt for task in tasks} == {1}
    journal.check()
    queue_client.settled()
    assert "lease lost" not in agent.log
    assert "Redis was restarted" not in agent.log


@pytest.mark.timed
@pytest.mark.long
def test_if_redis_is_frozen_longer_than_the_lease_tasks_are_ended_in_time_and_run_again(
    own_redis: OwnRedis, bare_agents: StartAgent, journal: Journal
) -> None:
    lease = 10.0
    server = own_redis()
    queue_client = client_at(server)
    agent = bare_agents(server.url, lease=lease).ready()
    task_id = queue_client.push("trap '' TERM; echo $$; " + journal.task(ENDLESS_AT_FIRST))
    pid = queue_client.pid_of(task_id)

    boot = queue_client.task(task_id).boot
    server.freeze()
    until(lambda: gone(pid))
    server.thaw()
    assert queue_client.redis.hget(queue_client.keys.agent("agent-1"), "boot") == boot, (
        "the lease expired before the task ended"
    )

    (task,) = queue_client.succeeded(task_id)
    # A delayed claim may be granted when Redis resumes. That attempt never starts.
    assert task.attempt in {2, 3}
    assert (task.failures, task.lost) == (0, 0)
    assert journal.starts() == [task_id] * 2
    journal.check()
    assert agent.log.count("lease lost") == 1


@pytest.mark.long
def test_a_redis_with_full_memory_is_waited_for(own_redis: OwnRedis, bare_agents: StartAgent, journal: Journal) -> None:
    server = own_redis()
    queue_client = client_at(server)
    agent = bare_agents(server.url).ready()
    running = queue_client.push(journal.task(meanwhile=journal.gate))
    queue_client.running(running)
    waiting = queue_client.push_many([journal.task()] * 10)
    queue_client.redis.config_set("maxmemory", "1")
    full = r"^Redis refuses it now: its memory is full; give it more \(CONFIG SET maxmemory\)"
    with pytest.raises(Unready, match=full):
        queue_client.store.submit([Submission.of(content="true")], "person", IdGenerator(SystemClock()))
    journal.open_gate()
    agent.says("refuses it now: its memory is full")
    until(lambda: "end" in {line.what for line in journal.lines() if line.task_id == running})
    assert queue_client.task(running).status is Status.RUNNING
    queue_client.redis.config_set("maxmemory", "0")
    queue_client.succeeded(running, *waiting)
    journal.check()
    queue_client.settled()


@pytest.mark.long
def test_results_refused_by_a_full_redis_are_stored_by_the_next_boot(
    own_redis: OwnRedis, bare_agents: StartAgent, journal: Journal, tmp_path: Path
) -> None:
    """Renewing the lease needs no memory."""
    server = own_redis()
    queue_client = client_at(server)
    agent = bare_agents(server.url).ready()
    task_id = queue_client.push("echo begun; " + journal.task(meanwhile=journal.gate))
    queue_client.printed(task_id, "begun\n")
    queue_client.redis.config_set("maxmemory", "1")
    journal.open_gate()
    until(lambda: "end" in {line.what for line in journal.lines()}, WITHIN)
    until(lambda: any(file.stat().st_size for file in tmp_path.glob("spool/agent-1/*")))
    queue_client.renewed()
    assert "lease lost" not in agent.log
    agent.kill()
    queue_client.expire_lease()
    queue_client.redis.config_set("maxmemory", "0")
    bare_agents(server.url).ready()
    (task,) = queue_client.succeeded(task_id)
    assert task.attempt == 1
    assert journal.starts() == [task_id]
    queue_client.settled()


@pytest.mark.timed
@pytest.mark.long
def test_a_slow_redis_only_delays_tasks(own_redis: OwnRedis, bare_agents: StartAgent, journal: Journal) -> None:
    """Each answer takes a fifth of a second, like on a bad intercontinental connection."""
    server = own_redis()
    queue_client = client_at(server)
    with lossy_proxy(server, slow=0.2) as way:
        agent = bare_agents(way.url, lease=6).ready()
        long = queue_client.push(journal.task(7))
        short = queue_client.push_many([journal.task()] * 4)
        cancelled = queue_client.push("sleep 60")
        queue_client.succeeded(*short)
        queue_client.running(cancelled)
        queue_client.cancel(cancelled)
        assert queue_client.ended(cancelled).status is Status.CANCELLED
        assert {task.attempt for task in queue_client.succeeded(long, *short)} == {1}
        assert "lease lost" not in agent.log
        assert "waiting" not in agent.log
        journal.check()
        queue_client.settled()
        agent.term()
        assert agent.exit_code() == 0


@pytest.mark.long
def test_a_redis_that_loads_its_data_is_waited_for(own_redis: OwnRedis, bare_agents: StartAgent) -> None:
    # Loading would take a minute.
    slow = ("--key-load-delay", "10000", "--loading-process-events-interval-bytes", "1024")
    server = own_redis("--save", "3600 1", *slow)
    queue_client = client_at(server)
    agent = bare_agents(server.url).ready()
    queue_client.redis.mset({f"ballast:{part}": "x" * 100 for part in range(6000)})
    server.stop()
    server.start(loaded=False)
    agent.says("it is still loading its data; that ends by itself")
    server.client().config_set("key-load-delay", 0)
    agent.says("working again")
    client_at(server).works()


@pytest.mark.long
def test_a_redis_that_became_a_replica_is_logged_and_waited_for(own_redis: OwnRedis, bare_agents: StartAgent) -> None:
    server = own_redis()
    queue_client = client_at(server)
    agent = bare_agents(server.url).ready()
    queue_client.works()
    with connect(server.url) as admin:
        admin.replicaof("127.0.0.1", 1)
        agent.says("a replica; ")
        admin.replicaof("NO", "ONE")
    agent.says("working again")
    client_at(server).works()


def test_a_redis_with_eviction_is_refused_at_the_start(own_redis: OwnRedis, bare_agents: StartAgent) -> None:
    agent = bare_agents(own_redis("--maxmemory-policy", "allkeys-lru").url)
    assert agent.exit_code() == 1
    assert "Error: this Redis would evict keys" in agent.log
    assert "redis-cli CONFIG SET maxmemory-policy noeviction" in agent.log
    assert "Traceback" not in agent.log


def test_durable_refuses_a_redis_without_an_append_only_file(own_redis: OwnRedis, bare_agents: StartAgent) -> None:
    agent = bare_agents(own_redis().url, durability="durable")
    assert agent.exit_code() == 1
    assert "set appendonly yes" in agent.log


@pytest.mark.long
def test_a_missing_password_is_reported(own_redis: OwnRedis, bare_agents: StartAgent) -> None:
    server = own_redis()
    with connect(server.url) as client:
        client.config_set("requirepass", "s3cret")
    refused = bare_agents(server.url)
    refused.says("waiting: ")
    assert "authenticated" in refused.log
    # The message must not contain the URL.
    welcome = bare_agents(server.url.replace("redis://", "redis://:s3cret@"), agent="agent-2").ready()
    assert "s3cret" not in refused.log + welcome.log
    with connect(server.url.replace("redis://", "redis://:s3cret@")) as client:
        client.config_set("requirepass", "")
    refused.ready()


@pytest.mark.parametrize(
    ("settings", "message"),
    [
        ({"redis_url": ""}, "no Redis is set; use DTS_REDIS_URL"),
        ({"redis_url": "http://localhost"}, "not a Redis url"),
        ({"redis_url": "redis://localhost:port/0"}, "not a Redis url"),
        ({"slots": "many"}, "DTS_SLOTS: input should be a valid integer"),
        ({"slots": "0"}, "DTS_SLOTS: must be at least 1"),
        ({"lease": "-1"}, "DTS_LEASE: must be at least 0.5"),
        ({"lease": "nan"}, "DTS_LEASE: "),
        ({"drain": "inf"}, "DTS_DRAIN: "),
        ({"agent": "a b"}, "DTS_AGENT: "),
        ({"namespace": "a b"}, "DTS_NAMESPACE: "),
        ({"executors": "SHELL"}, "DTS_EXECUTORS is not JSON"),
        ({"executors": '{"X":"no.such:Thing"}'}, "executor X: 'no.such:Thing' can't be loaded"),
        ({"log_level": "loud"}, "DTS_LOG_LEVEL: "),
    ],
)
def test_invalid_settings_are_reported_in_one_line(settings: dict[str, str], message: str) -> None:
    nowhere = {"redis_url": redis_url(next(free_ports()))}
    environ = {f"DTS_{name.upper()}": value for name, value in (nowhere | settings).items()}
    result = CliRunner().invoke(main, ["agent"], env=environ)
    assert result.exit_code == 1
    assert result.output.startswith(f"Error: {message}")
    assert len(result.output.splitlines()) == 1
