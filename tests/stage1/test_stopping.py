"""Stopping an agent: the first signal lets tasks finish, the second hands them back. No wait blocks the end."""

import signal
from pathlib import Path

import pytest

from common.domain.status import Answer, Status
from dts_tools.lab.ports import free_ports
from dts_tools.lab.servers.redis import redis_url
from dts_tools.lab.until import until
from tests.conftest import OwnRedis
from tests.stage1.conftest import StartAgent, StartThreadAgent
from tests.stage1.processes import gone
from tests.support.queue_client import QueueClient
from tests.support.servers import RedisProcess

NEVER = 300
"""A wait in seconds that no test outlasts."""


def wait_for(file: Path) -> str:
    """Return a command that waits until a file exists."""
    return f"until [ -e {file} ]; do sleep 0.02; done"


def assert_let_go(queue_client: QueueClient) -> None:
    """Check that the agent has released its lease and holds no tasks."""
    assert not queue_client.redis.exists(queue_client.keys.agent("agent-1"))
    queue_client.settled()


@pytest.mark.long
@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT])
def test_the_first_signal_lets_running_tasks_finish_and_takes_no_new_ones(
    server: RedisProcess, real_client: QueueClient, agents: StartAgent, number: signal.Signals, tmp_path: Path
) -> None:
    agent = agents(server.url, slots=1).ready()
    running = real_client.push(f"echo started; {wait_for(tmp_path / 'go')}; echo finished")
    waiting = real_client.push("true")
    real_client.printed(running, "started\n")
    real_client.reached(waiting, Status.PENDING)

    agent.process.send_signal(number)
    agent.says(f"stopping: waiting for 1 running tasks: {running}.")
    late = real_client.push("true")
    (tmp_path / "go").touch()
    assert agent.exit_code() == 0
    assert real_client.task(running).status is Status.SUCCESS
    assert real_client.log(running) == "started\nfinished\n"
    assert real_client.task(running).attempt == 1
    assert real_client.task(waiting).attempt == 0
    assert real_client.store.get(late) is None
    assert real_client.redis.llen(real_client.keys.tasks_queue) == 1
    assert not real_client.redis.exists(real_client.keys.agent("agent-1"))
    assert agent.log.endswith(" INFO dts.agent stopped agent=agent-1\n")

    # The lease was released, so the next agent need not wait for it.
    assert "waiting: the lease" not in agents(server.url).ready().log
    real_client.succeeded(waiting, late)


@pytest.mark.long
def test_an_idle_agent_stops_without_waiting(
    server: RedisProcess, real_client: QueueClient, agents: StartAgent
) -> None:
    agent = agents(server.url, grace=NEVER).ready()
    real_client.works()
    agent.term()
    assert agent.exit_code() == 0
    assert_let_go(real_client)


def test_the_second_signal_hands_running_tasks_back_without_using_up_a_retry(
    server: RedisProcess, real_client: QueueClient, agents: StartAgent
) -> None:
    agent = agents(server.url).ready()
    ids = [
        real_client.push("echo $$; exec sleep 60"),
        real_client.push("trap '' TERM; echo $$; while :; do sleep 0.05; done"),
        real_client.push("trap '' TERM; setsid sh -c 'echo $$; exec sleep 60' & wait; wait"),
    ]
    pids = [real_client.pid_of(task_id) for task_id in ids]
    agent.term()
    agent.says("stopping: waiting for 3 running tasks")

    agent.term()

    assert agent.exit_code() == 0
    assert all(gone(pid) for pid in pids)
    for task_id in ids:
        task = real_client.task(task_id)
        assert (task.status, task.attempt, task.failures, task.lost) == (Status.PENDING, 1, 0, 0)
        assert real_client.store.history(task_id)[-1]["reason"] == "AGENT_STOPPED"
    assert_let_go(real_client)

    agents(server.url).ready()
    for task_id in ids:
        assert real_client.running(task_id).attempt == 2
    assert real_client.store.cancel(ids, "person") == [Answer.REQUESTED] * 3
    for task_id in ids:
        real_client.ended(task_id)


@pytest.mark.long
def test_after_the_drain_time_tasks_are_handed_back(
    server: RedisProcess, real_client: QueueClient, agents: StartAgent
) -> None:
    agent = agents(server.url, drain=0.3).ready()
    task_id = real_client.push("echo $$; exec sleep 60")
    pid = real_client.pid_of(task_id)
    agent.term()
    assert agent.exit_code() == 0
    assert gone(pid)
    assert real_client.task(task_id).status is Status.PENDING
    assert_let_go(real_client)


@pytest.mark.long
def test_while_draining_everything_else_continues(
    server: RedisProcess, real_client: QueueClient, agents: StartAgent, tmp_path: Path
) -> None:
    """Renewals, live output, cancelling and reporting still work."""
    agent = agents(server.url).ready()
    long = real_client.push(f"{wait_for(tmp_path / 'print')}; echo live; {wait_for(tmp_path / 'go')}")
    cancelled = real_client.push("sleep 60")
    for task_id in (long, cancelled):
        real_client.running(task_id)
    agent.term()
    agent.says("stopping: waiting for 2 running tasks")

    assert real_client.cancel(cancelled) is Answer.REQUESTED
    assert real_client.ended(cancelled).status is Status.CANCELLED
    (tmp_path / "print").touch()
    real_client.printed(long, "live\n")
    real_client.renewed()
    assert agent.lives
    (tmp_path / "go").touch()
    assert agent.exit_code() == 0
    assert (real_client.task(long).status, real_client.task(long).attempt) == (Status.SUCCESS, 1)
    assert_let_go(real_client)


def test_an_agent_that_waits_for_redis_can_be_stopped(agents: StartAgent) -> None:
    agent = agents(redis_url(next(free_ports())))
    agent.says("waiting: Redis is unavailable")
    agent.term()
    assert agent.exit_code() == 0


def test_an_agent_that_waits_for_its_lease_can_be_stopped(
    server: RedisProcess, real_client: QueueClient, agents: StartAgent
) -> None:
    real_client.redis.hset(real_client.keys.agent("agent-1"), "boot", "another")
    agent = agents(server.url)
    agent.says("waiting: the lease of agent 'agent-1' is still held")
    agent.term()
    assert agent.exit_code() == 0
    assert real_client.redis.hget(real_client.keys.agent("agent-1"), "boot") == "another"


@pytest.mark.long
def test_an_agent_can_be_stopped_during_an_outage_of_redis(own_redis: OwnRedis, agents: StartAgent) -> None:
    server = own_redis()
    queue_client = QueueClient(server.client())
    agent = agents(server.url).ready()
    task_id = queue_client.push("echo $$; exec sleep 60")
    pid = queue_client.pid_of(task_id)
    server.kill()
    agent.term()
    agent.says("stopping")
    agent.term()
    # It tries to report the result for a while, then leaves it to the next boot.
    assert agent.exit_code() == 0
    assert gone(pid)
    agent.says("1 results are not reported; the next boot will report them")


@pytest.mark.long
def test_a_result_that_waits_for_its_long_output_does_not_keep_a_stopping_agent(
    own_redis: OwnRedis, agents: StartAgent, tmp_path: Path
) -> None:
    server = own_redis()
    queue_client = QueueClient(server.client())
    agent = agents(server.url).ready()
    task_id = queue_client.push(f"echo $$; {wait_for(tmp_path / 'go')}; seq 200000; touch {tmp_path}/printed")
    queue_client.pid_of(task_id)
    server.kill()
    (tmp_path / "go").touch()
    until((tmp_path / "printed").exists)
    agent.says("ended SUCCESS")
    agent.term()
    assert agent.exit_code() == 0
    agent.says("1 results are not reported; the next boot will report them")


@pytest.mark.long
@pytest.mark.parametrize("while_stopping", [False, True])
def test_signals_at_any_moment_end_it(
    server: RedisProcess, real_client: QueueClient, agents: StartAgent, while_stopping: bool
) -> None:
    agent = agents(server.url).ready()
    real_client.push_many(["sleep 0.05"] * 50)
    agent.term()
    if while_stopping:
        until(lambda: "stopping" in agent.log or "stopped" in agent.log)
    for _ in range(5):
        agent.term()
    assert agent.exit_code() == 0
    assert not real_client.redis.exists(real_client.keys.agent("agent-1"))
    assert real_client.store.counts()[Status.RUNNING] == 0


def test_an_agent_in_this_process_lets_its_task_finish(
    queue_client: QueueClient, thread_agents: StartThreadAgent, tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    caplog.set_level("INFO", "dts.agent")
    agent = thread_agents()
    task_id = queue_client.push(wait_for(tmp_path / "go"))
    queue_client.running(task_id)
    agent.tell()
    until(lambda: "stopping: waiting for 1 running tasks" in caplog.text)
    (tmp_path / "go").touch()
    agent.gone()
    assert queue_client.task(task_id).status is Status.SUCCESS
    assert_let_go(queue_client)


@pytest.mark.long
def test_many_signals_during_work_are_never_lost(server: RedisProcess, agents: StartAgent) -> None:
    """A signal handler that takes a lock could deadlock with the code that it interrupts."""
    agent = agents(server.url, drain=0).ready()

    def ended_after_more_signals() -> bool:
        for _ in range(10):
            agent.term()
        return not agent.lives

    # Also while Python exits.
    until(ended_after_more_signals, every=0.002)
    assert agent.exit_code() == 0
