"""Killed and frozen agents: their tasks run again, without overlap or loss."""

import json
import random
from pathlib import Path

import pytest

from common.domain.result import Reason
from common.domain.status import Answer, Status
from dts_tools.lab.until import until
from tests.stage1.conftest import StartAgent
from tests.stage1.processes import gone
from tests.support.journal import ENDLESS_AT_FIRST, Journal
from tests.support.queue_client import QueueClient
from tests.support.servers import RedisProcess


@pytest.mark.long
def test_the_tasks_of_a_killed_agent_are_ended_and_run_again(
    server: RedisProcess, real_client: QueueClient, bare_agents: StartAgent, journal: Journal
) -> None:
    agent = bare_agents(server.url).ready()
    boot = real_client.boot()
    task_id = real_client.push("echo $$; " + journal.task(ENDLESS_AT_FIRST))
    escaped = real_client.push("setsid sh -c 'echo $$; exec sleep 60' & wait")
    pids = [real_client.pid_of(task_id), real_client.pid_of(escaped)]
    left = real_client.running(task_id)

    agent.kill()
    real_client.expire_lease()
    assert not any(gone(pid) for pid in pids)
    second = bare_agents(server.url).ready()

    (task,) = real_client.succeeded(task_id)
    assert all(gone(pid) for pid in pids)
    assert (task.attempt, task.lost, task.failures) == (2, 1, 0)
    assert task.boot != boot == left.boot
    requeue = next(entry for entry in real_client.store.history(task_id) if entry["verb"] == "requeue")
    assert (requeue["reason"], requeue["attempt"], requeue["boot"]) == ("AGENT_LOST", 1, boot)
    assert "taken back from an earlier boot: now PENDING" in second.log
    journal.check()
    assert journal.starts() == [task_id, task_id]
    real_client.cancel(escaped)
    real_client.ended(escaped)
    real_client.settled()


def test_its_remaining_processes_are_ended_even_if_redis_lost_its_data(
    server: RedisProcess, real_client: QueueClient, bare_agents: StartAgent
) -> None:
    agent = bare_agents(server.url).ready()
    pid = real_client.pid_of(real_client.push("setsid sh -c 'echo $$; exec sleep 60' & wait"))
    agent.kill()
    real_client.redis.flushdb()
    bare_agents(server.url).ready()
    until(lambda: gone(pid))


@pytest.mark.long
def test_its_remaining_files_are_deleted(
    server: RedisProcess, real_client: QueueClient, bare_agents: StartAgent, tmp_path: Path
) -> None:
    agent = bare_agents(server.url).ready()
    task_id = real_client.push("touch some-file; mkdir -m 0 locked; echo $PWD; exec sleep 60")
    real_client.printed(task_id, "\n")
    directory = Path(real_client.log(task_id).strip()).resolve()
    assert directory.is_relative_to(tmp_path / "work" / "agent-1")
    assert (directory / "some-file").exists()
    agent.kill()
    real_client.expire_lease()
    bare_agents(server.url).ready()
    until(lambda: not directory.parent.exists())
    real_client.cancel(task_id)
    real_client.ended(task_id)


@pytest.mark.long
def test_a_task_can_choose_to_fail_when_its_agent_is_lost(
    server: RedisProcess, real_client: QueueClient, bare_agents: StartAgent
) -> None:
    agent = bare_agents(server.url).ready()
    once = real_client.push("sleep 60", onAgentLost="fail", retries=5)
    unwanted = real_client.push("sleep 60")
    for task_id in (once, unwanted):
        real_client.running(task_id)
    agent.freeze()
    assert real_client.cancel(unwanted) is Answer.REQUESTED
    agent.kill()
    real_client.expire_lease()
    bare_agents(server.url).ready()

    task = real_client.ended(once)
    assert task.result
    assert (task.status, task.attempt, task.result.reason) == (Status.FAILED, 1, Reason.AGENT_LOST)
    assert real_client.ended(unwanted).status is Status.CANCELLED


@pytest.mark.long
def test_a_task_that_kills_its_agents_is_given_up(
    server: RedisProcess, real_client: QueueClient, bare_agents: StartAgent
) -> None:
    task_id = real_client.push("kill -9 $PPID; exec sleep 60")
    for _ in range(2):
        assert bare_agents(server.url, max_lost=2).exit_code() == -9
        real_client.expire_lease()
    bare_agents(server.url, max_lost=2).ready()
    task = real_client.ended(task_id)
    assert task.result
    assert (task.status, task.lost, task.result.reason) == (Status.FAILED, 2, Reason.AGENT_LOST)
    assert json.loads(str(real_client.redis.lindex(real_client.keys.dead, 0)))["taskId"] == task_id
    real_client.works()


@pytest.mark.timed
@pytest.mark.long
def test_a_frozen_agent_is_replaced_and_ends_itself_when_it_resumes(
    server: RedisProcess, real_client: QueueClient, bare_agents: StartAgent, journal: Journal
) -> None:
    first = bare_agents(server.url, lease=2).ready()
    task_id = real_client.push("echo $$; " + journal.task(ENDLESS_AT_FIRST))
    pid = real_client.pid_of(task_id)

    first.freeze()
    second = bare_agents(server.url).ready()
    until(lambda: gone(pid))
    (task,) = real_client.succeeded(task_id)
    assert task.attempt == 2
    journal.check()

    first.thaw()
    first.says("lease lost: ")
    assert first.exit_code() == 1
    assert "another live process is agent 'agent-1'" in first.log
    assert second.lives
    assert real_client.task(task_id) == task
    real_client.works()


def test_an_agent_frozen_for_less_than_its_lease_continues(
    server: RedisProcess, real_client: QueueClient, bare_agents: StartAgent
) -> None:
    agent = bare_agents(server.url).ready()
    task_id = real_client.push("echo $$; sleep 0.3")
    real_client.pid_of(task_id)
    agent.freeze()
    pid = real_client.pid_of(task_id)
    # The process ends meanwhile. Its end is noticed afterwards.
    until(lambda: gone(pid))
    agent.thaw()
    (task,) = real_client.succeeded(task_id)
    assert task.attempt == 1
    assert "lease lost" not in agent.log


@pytest.mark.long
def test_every_message_becomes_one_completed_task_however_often_the_agent_is_killed(
    server: RedisProcess, real_client: QueueClient, bare_agents: StartAgent, journal: Journal
) -> None:
    """The agent is killed at random moments while messages are pushed, submitted, claimed, run and reported."""
    pushed, kills = 60, 4
    rng = random.Random(4)
    settings = {"max_lost": 100, "slots": 6}
    agent = bare_agents(server.url, **settings).ready()
    ids = [real_client.running(real_client.push(journal.task(ENDLESS_AT_FIRST))).task_id]
    for kill in range(kills):
        ids += real_client.push_many([journal.task(rng.choice((0, 0, 0.02, 0.2)))] * (pushed // kills))
        enough = min(succeeded(real_client) + rng.randrange(8), len(ids) - 1)
        until(lambda enough=enough: succeeded(real_client) >= enough)  # type: ignore[misc]
        if kill % 3 == 0:
            agent.freeze()
        agent.kill()
        real_client.expire_lease()
        agent = bare_agents(server.url, **settings).ready()

    tasks = real_client.succeeded(*ids)

    real_client.settled()
    assert real_client.redis.zcard(real_client.keys.all_tasks) == len(ids)
    journal.check()
    assert {line.task_id for line in journal.lines() if line.what == "end"} == set(ids)
    assert max(task.attempt for task in tasks) > 1
    for task in tasks:
        starts = [line.attempt for line in journal.lines() if line.task_id == task.task_id and line.what == "start"]
        assert starts[-1] == task.attempt
        assert starts == sorted(set(starts))


def succeeded(queue_client: QueueClient) -> int:
    return queue_client.store.counts()[Status.SUCCESS]
