"""Tasks that use all memory, processes or time. Other tasks run normally."""

import fcntl
from pathlib import Path

import pytest

from common.domain.result import Reason
from common.domain.status import Status
from dts_tools.demo.engine.task_processes import task_processes
from dts_tools.lab.until import until
from tests.stage1.conftest import StartAgent
from tests.stage1.processes import gone
from tests.support.queue_client import QueueClient
from tests.support.servers import RedisProcess

pytestmark = pytest.mark.long

CHILDREN = 200
FORKS = f"""
import os, sys, time
for number in range({CHILDREN}):
    if os.fork() == 0:
        # Every other one leaves its group.
        if number % 2:
            os.setsid()
        with open(sys.argv[1], "a") as pids:
            pids.write(f"{{os.getpid()}}\\n")
        time.sleep(1000)
while len(open(sys.argv[1]).readlines()) < {CHILDREN}:
    time.sleep(0.01)
print("all there", flush=True)
time.sleep(1000)
"""
EATS = """
import resource
resource.setrlimit(resource.RLIMIT_AS, (200 << 20, 200 << 20))
print("eating", flush=True)
eaten = []
while True:
    eaten.append(bytearray(10 << 20))
"""


@pytest.fixture
def agent_there(server: RedisProcess, agents: StartAgent) -> None:
    agents(server.url, slots=4).ready()


def forked(pids: Path) -> list[int]:
    return [int(line) for line in pids.read_text().split()]


@pytest.mark.usefixtures("agent_there")
def test_a_task_that_exceeds_its_memory_limit_fails_with_the_reason(real_client: QueueClient) -> None:
    task = real_client.ran(type="PYTHON", content=EATS)
    assert task.result
    assert (task.status, task.result.reason, task.result.error) == (Status.FAILED, Reason.EXIT_CODE, "exit code 1")
    assert task.result.output.startswith("eating\n")
    assert task.result.output.endswith("MemoryError\n")
    real_client.works()


@pytest.mark.usefixtures("agent_there")
def test_two_hundred_children_are_all_ended(real_client: QueueClient, tmp_path: Path) -> None:
    """test_proof.py has the other ways to end a task."""
    pids = tmp_path / "pids"
    task_id = real_client.push(FORKS, type="PYTHON", args=[str(pids)])
    real_client.printed(task_id, "all there")
    assert len([pid for pid in forked(pids) if not gone(pid)]) == CHILDREN

    real_client.cancel(task_id)

    assert real_client.ended(task_id).status is Status.CANCELLED
    assert [pid for pid in forked(pids) if not gone(pid)] == []
    real_client.works()


def test_two_hundred_tasks_run_at_once_on_one_agent(
    server: RedisProcess, real_client: QueueClient, agents: StartAgent, tmp_path: Path
) -> None:
    agent = agents(server.url, slots=200).ready()
    with (tmp_path / "gate").open("w") as gate:
        fcntl.flock(gate, fcntl.LOCK_EX)
        ids = real_client.push_many([f"exec flock -s {gate.name} echo through"] * 200)
        until(lambda: real_client.store.counts()[Status.RUNNING] == 200, 50)
        until(lambda: len({process.task_id for process in task_processes(tmp_path)}) == 200, 50, every=0.5)
    tasks = real_client.succeeded(*ids)
    assert {(task.attempt, task.result and task.result.output) for task in tasks} == {(1, "through\n")}
    assert "lease lost" not in agent.log
    real_client.settled()


def test_a_hundred_short_tasks_run_beside_a_long_one(
    server: RedisProcess, real_client: QueueClient, agents: StartAgent
) -> None:
    agent = agents(server.url, slots=4).ready()
    long = real_client.push("echo begun; exec sleep 60")
    real_client.printed(long, "begun\n")
    short = real_client.push_many([f"echo {number}" for number in range(100)])
    until(lambda: real_client.store.counts()[Status.SUCCESS] == 100, 50)
    tasks = [task for task in real_client.store.get_many(short) if task]
    assert [task.result and task.result.output for task in tasks] == [f"{number}\n" for number in range(100)]
    assert {task.attempt for task in tasks} == {1}
    assert real_client.task(long).status is Status.RUNNING
    assert real_client.task(long).attempt == 1
    assert "lease lost" not in agent.log
    real_client.cancel(long)
    assert real_client.ended(long).status is Status.CANCELLED
    real_client.settled()
