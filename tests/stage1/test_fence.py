"""The fence: no command outlives its agent's lease, and the agent is restarted."""

import signal
import time
from pathlib import Path

import psutil
import pytest

from common.domain.result import Reason
from common.domain.status import Status
from dts_tools.lab.until import until
from tests.conftest import OwnRedis
from tests.stage1.conftest import StartAgent
from tests.stage1.processes import gone
from tests.support.journal import Journal
from tests.support.queue_client import QueueClient
from tests.support.servers import RedisProcess

LEASE = 15
"""Seconds, for tests that wait for its end. On a busy machine, an agent can miss a shorter lease."""
RESERVE = 5.5
"""Seconds that an agent without Redis gets to act before its fence does, instead of up to a tenth of its lease."""
ESCAPE = "env -i setsid sh -c 'setsid sh -c \"echo \\$\\$ >> {pids}; exec sleep 60\" & exec sleep 60' >/dev/null 2>&1 &"
"""A daemon without its task's group, session, parent and variables."""


class EscapingTask:
    """A task whose processes try to outlive it. They write their pids into a file."""

    def __init__(self, directory: Path) -> None:
        self._pids = directory / "pids"
        self.content = f"echo $$ >> {self._pids}; {ESCAPE.format(pids=self._pids)} [ $TASK_ATTEMPT -gt 1 ] || sleep 60"
        # Its second attempt ends at once, and leaves its daemons to the agent.
        self.content += "  # dts: ignore[background]"

    def pids(self, count: int) -> list[int]:
        """Wait until so many processes run."""

        def there() -> list[int]:
            found = [int(line) for line in self._pids.read_text().split()] if self._pids.exists() else []
            return found if len(found) >= count else []

        return until(there)


def killed(real_client: QueueClient, task_id: str, boot: str) -> int:
    """Return how many processes the fence killed when it ended that boot, from the task's history."""
    (taken_back,) = [entry for entry in real_client.store.history(task_id) if entry["verb"] == "requeue"]
    proof = taken_back["proof"]
    assert (taken_back["boot"], proof["by"]) == (boot, "fence")
    assert proof.get("certain", True)
    assert proof["seconds"] == proof["afterKill"]
    ((signal_name, count),) = proof["signals"]
    assert signal_name == "KILL"
    return int(count)


@pytest.mark.timed
@pytest.mark.long
def test_the_commands_of_a_frozen_agent_end_before_its_lease(
    server: RedisProcess, real_client: QueueClient, agents: StartAgent, tmp_path: Path
) -> None:
    agent = agents(server.url, lease=LEASE).ready()
    boot, escaping = real_client.boot(), EscapingTask(tmp_path)
    task_id = real_client.push(escaping.content)
    pids = escaping.pids(2)

    agent.freeze()
    # While the lease exists, no other agent may start the task. When it has expired, no process may be left.
    until(lambda: real_client.boot() != boot, every=0.001)
    assert [pid for pid in pids if not gone(pid)] == []

    (task,) = real_client.succeeded(task_id)
    assert (task.attempt, task.lost) == (2, 1)
    assert task.boot != boot
    # The agent, the task's shell, and the daemons.
    assert killed(real_client, task_id, boot) >= 4
    assert "the agent let its lease run out; " in agent.log
    assert agent.lives
    real_client.works()


@pytest.mark.long
def test_the_commands_of_a_killed_agent_end_at_once_and_it_restarts_as_a_new_boot(
    server: RedisProcess, real_client: QueueClient, agents: StartAgent, tmp_path: Path
) -> None:
    agent = agents(server.url).ready()
    boot, escaping = real_client.boot(), EscapingTask(tmp_path)
    task_id = real_client.push(escaping.content)
    pids = escaping.pids(2)

    agent.body.send(signal.SIGKILL)
    until(lambda: all(gone(pid) for pid in pids))
    assert real_client.boot() == boot
    real_client.expire_lease()
    (task,) = real_client.succeeded(task_id)
    assert (task.attempt, task.lost) == (2, 1)
    assert killed(real_client, task_id, boot) >= 3
    agent.says("started again, as a new boot")
    real_client.works()


@pytest.mark.long
def test_if_the_fence_is_killed_its_agent_ends_with_all_tasks(
    server: RedisProcess, real_client: QueueClient, agents: StartAgent
) -> None:
    agent = agents(server.url).ready()
    task_id = real_client.push("echo $$; [ $TASK_ATTEMPT -gt 1 ] || sleep 60")
    real_client.printed(task_id, "\n")
    pid, body = int(real_client.log(task_id)), agent.body

    agent.process.kill()
    until(lambda: gone(pid) and not body.alive())
    assert "stopped" not in str(real_client.redis.hget(real_client.keys.seen_agents, "agent-1"))
    real_client.expire_lease()
    agents(server.url).ready()
    (task,) = real_client.succeeded(task_id)
    assert (task.attempt, task.lost) == (2, 1)


@pytest.mark.long
def test_a_task_that_kills_its_agent_is_given_up_at_the_limit(
    server: RedisProcess, real_client: QueueClient, agents: StartAgent
) -> None:
    agent = agents(server.url, max_lost=2).ready()
    task_id = real_client.push("kill -9 $PPID; exec sleep 60")
    for deaths in (1, 2):
        agent.says("the agent died; ", deaths)
        real_client.expire_lease()
    task = real_client.ended(task_id)
    assert task.result
    assert (task.status, task.lost, task.result.reason) == (Status.FAILED, 2, Reason.AGENT_LOST)
    assert agent.lives
    real_client.works()


@pytest.mark.long
def test_signals_and_exit_codes_are_passed_through(
    server: RedisProcess, real_client: QueueClient, agents: StartAgent, journal: Journal
) -> None:
    agent = agents(server.url).ready()
    task_id = real_client.push(journal.gate)
    real_client.running(task_id)
    agent.term()
    agent.says("stopping: waiting for 1 running tasks")
    journal.open_gate()
    assert agent.exit_code() == 0
    (task,) = real_client.succeeded(task_id)
    assert task.attempt == 1
    assert real_client.boot() == ""


@pytest.mark.long
def test_under_nohup_closing_the_terminal_changes_nothing(
    server: RedisProcess, real_client: QueueClient, agents: StartAgent
) -> None:
    # nohup ignores this signal, and some supervisors ignore SIGCHLD. Both are inherited.
    usual = {number: signal.signal(number, signal.SIG_IGN) for number in (signal.SIGHUP, signal.SIGCHLD)}
    try:
        agent = agents(server.url, new_python=True)
    finally:
        for number, handler in usual.items():
            signal.signal(number, handler)
    agent.ready()
    assert real_client.ended(real_client.push("exit 3")).result.exit_code == 3  # type: ignore[union-attr]
    agent.process.send_signal(signal.SIGHUP)
    agent.body.send(signal.SIGKILL)
    agent.says("started again, as a new boot")
    real_client.expire_lease()
    real_client.works()


@pytest.mark.long
def test_an_agent_with_a_fatal_error_is_not_restarted(
    server: RedisProcess, real_client: QueueClient, agents: StartAgent
) -> None:
    agents(server.url).ready()
    second = agents(server.url, lease=0.5)
    assert second.exit_code() == 1
    assert "another live process is agent 'agent-1'" in second.log
    assert "started again" not in second.log
    real_client.works()


@pytest.mark.timed
@pytest.mark.long
def test_a_long_outage_of_redis_ends_the_tasks_and_the_process_continues_as_a_new_boot(
    agents: StartAgent, own_redis: OwnRedis, journal: Journal
) -> None:
    server = own_redis()
    real_client = QueueClient(server.client())
    agent = agents(server.url, lease=LEASE, reserve=RESERVE).ready()
    body = agent.body
    task_id = real_client.push("echo $$; " + journal.task(0.3) + "; [ $TASK_ATTEMPT -gt 1 ] || sleep 60")
    real_client.printed(task_id, "\n")
    pid = int(real_client.log(task_id).split()[0])
    server.freeze()
    until(lambda: gone(pid), within=LEASE)
    server.thaw()
    (task,) = real_client.succeeded(task_id)
    assert agent.body == body
    journal.check()
    assert journal.starts() == [task_id, task_id]
    assert task.lost == 0


@pytest.mark.timed
@pytest.mark.long
def test_an_idle_agent_waits_for_redis_without_a_restart(own_redis: OwnRedis, agents: StartAgent) -> None:
    server = own_redis()
    real_client = QueueClient(server.client())
    agent = agents(server.url, lease=LEASE, reserve=RESERVE).ready()
    body = agent.body
    server.freeze()
    last_deadline = time.monotonic() + LEASE
    agent.says("lease lost")
    until(lambda: time.monotonic() > last_deadline + 1, what="the last deadline of the fence to be over")
    server.thaw()
    real_client.works()
    assert agent.body == body


@pytest.mark.needs("root")
@pytest.mark.long
def test_an_agent_and_its_fence_share_memory(server: RedisProcess, agents: StartAgent) -> None:
    agent = agents(server.url, new_python=True).ready()
    fence = psutil.Process(agent.process.pid).memory_full_info()
    assert fence.uss < fence.rss / 3


def test_the_fence_reaps_processes_of_tasks(server: RedisProcess, real_client: QueueClient, agents: StartAgent) -> None:
    agent = agents(server.url).ready()
    real_client.succeeded(*real_client.push_many(["(setsid true &) ; true"] * 20))

    def zombies() -> list[int]:
        children = psutil.Process(agent.process.pid).children()
        return [child.pid for child in children if gone(child.pid)]

    until(lambda: not zombies())
