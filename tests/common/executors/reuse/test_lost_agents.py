"""No worker outlives its agent, or its agent's lease."""

import signal
from pathlib import Path

import pytest

from dts_tools.lab.until import until
from tests.common.executors.reuse.calls import Caller, Family
from tests.conftest import OwnRedis
from tests.stage1.conftest import StartAgent
from tests.stage1.processes import end, gone

pytestmark = pytest.mark.long


@pytest.mark.parametrize(
    "fault",
    [
        pytest.param("frozen", marks=pytest.mark.timed),
        "killed",
        "fence killed",
        pytest.param("both killed", marks=pytest.mark.needs("control groups")),
    ],
)
def test_all_workers_have_ended_before_the_next_attempt(
    own_redis: OwnRedis,
    agents: StartAgent,
    tmp_path: Path,
    fault: str,
) -> None:
    server = own_redis()
    caller, family = Caller(server.client()), Family(tmp_path)
    agent = agents(server.url, lease=3 if fault == "frozen" else 60).ready()
    boot, idle, used = caller.boot(), caller.worker(env={"OTHER": "1"}), caller.worker()
    task_id = caller.start(family.code)
    pids = [idle, *family.pids()]
    assert pids[-1] == used

    faults = {"frozen": agent.freeze, "fence killed": agent.process.kill, "both killed": agent.kill}
    faults.get(fault, lambda: agent.body.send(signal.SIGKILL))()
    if fault == "frozen":
        until(lambda: caller.boot() != boot, every=0.001)
        assert [pid for pid in pids if not gone(pid)] == []
    else:
        until(lambda: fault == "both killed" or all(map(gone, pids)))
        caller.expire_lease()
    if fault in ("fence killed", "both killed"):
        agents(server.url)

    (task,) = caller.succeeded(task_id)
    assert (task.attempt, task.lost) == (2, 1)
    assert [pid for pid in pids if not gone(pid)] == []


def test_an_agent_without_a_fence_ends_its_workers_when_it_loses_its_lease(
    own_redis: OwnRedis,
    agents: StartAgent,
    tmp_path: Path,
) -> None:
    server = own_redis()
    caller, family = Caller(server.client()), Family(tmp_path)
    agents(server.url, fenced=False).ready()
    idle, _ = caller.worker(env={"OTHER": "1"}), caller.worker()
    caller.start(family.code)
    # Without a fence, nothing can find the daemon.
    daemon, *pids = family.pids()
    try:
        caller.redis.delete(caller.keys.agent("agent-1"))
        until(lambda: all(map(gone, [idle, *pids])), within=45)
    finally:
        end(daemon)


def test_a_stopping_agent_lets_a_call_finish_and_runs_the_exit_handlers_of_its_workers(
    own_redis: OwnRedis,
    agents: StartAgent,
    tmp_path: Path,
) -> None:
    server = own_redis()
    caller, agent = Caller(server.client()), agents(server.url, grace=20).ready()
    at_exit = "import atexit; atexit.register(os.mkdir, os.environ['MARK']); value = os.getpid()"
    idle = caller.value(at_exit, env={"MARK": str(tmp_path / "idle")})
    wait = f"{at_exit}; print('begun')\nwhile not os.path.exists({str(tmp_path / 'go')!r}): time.sleep(0.01)"
    task_id = caller.start(wait, env={"MARK": str(tmp_path / "busy")})
    caller.printed(task_id, "begun")
    agent.term()
    agent.says("stopping")
    (tmp_path / "go").touch()
    assert agent.exit_code() == 0
    result, _ = caller.outcome(task_id)
    assert [gone(idle), gone(result.returned), (tmp_path / "idle").exists(), (tmp_path / "busy").exists()] == [True] * 4
