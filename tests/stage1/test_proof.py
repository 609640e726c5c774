"""When a result is stored, no process of the task lives, and the history says how they ended."""

import shlex
import signal
import subprocess
from collections.abc import Iterator
from contextlib import nullcontext
from itertools import count
from pathlib import Path
from typing import Any

import pytest

from common.domain.status import Status
from common.executors.containment.cgroups import hierarchies
from common.executors.containment.stale_groups import AGENT_CGROUP
from dts_tools.lab.until import until
from tests.stage1.conftest import StartAgent
from tests.stage1.processes import AgentProcess, gone
from tests.support.control_groups import own_group
from tests.support.queue_client import QueueClient
from tests.support.servers import RedisProcess

NOTE = "echo $$ >> {pids}"
DAEMON = "env -i setsid sh -c {middle} &"
"""Starts a process in another session by a double fork, without any connection to its task."""
QUIET, LOUD = ">/dev/null 2>&1 </dev/null", ""
LIVES = "trap '' TERM HUP; {note}; while :; do sleep 60; done"

GROUPS = any(one.writable and one.supports_kill() for one in hierarchies())


def daemon(redirected: str) -> str:
    last = f"env -i setsid sh -c {shlex.quote(LIVES.format(note=NOTE))} {redirected} &"
    return f"env -i setsid sh -c {shlex.quote(last)} {redirected} &"


ESCAPES = {
    "scrubbed daemons": (f"{daemon(QUIET)} {daemon(QUIET)}", 2),
    "a held pipe": (daemon(LOUD), 1),
    "a closed output": (f"exec >&- 2>&-; {daemon(LOUD)}", 1),
    "an ignored TERM": (
        f"sh -c {shlex.quote(LIVES.format(note=NOTE))} & setsid sh -c {shlex.quote(LIVES.format(note=NOTE))} &",
        2,
    ),
    "200 children": (
        f"for i in $(seq 200); do (trap '' TERM; echo x >> {{pids}}.many; exec sleep 60) & done; {daemon(QUIET)}",
        1,
    ),
}
"""The kinds of processes that a task starts to outlive it, and how many of them write their pids."""


_NUMBERS = count(1)


class DaemonizingTask:
    """A task that starts such processes, waits until they run, and continues with `then`."""

    def __init__(self, directory: Path, escape: str, then: str) -> None:
        self._pids = directory / f"pids-{next(_NUMBERS)}"
        text, self.count = ESCAPES[escape]
        ready = f"until [ $(cat {self._pids} 2>/dev/null | wc -l) -ge {self.count} ]; do sleep 0.02; done"
        self.content = f"{text.replace('{pids}', str(self._pids))}\n{ready}\n{then}  # dts: ignore[background]"

    def pids(self) -> list[int]:
        """Wait until all of them run, and are in the task's control group if it has one.

        Processes that a task starts in its first milliseconds are moved there later. If agent and fence are both killed
        before that, nothing shows whose they are.
        """

        def there() -> list[int]:
            found = [int(line) for line in self._pids.read_text().split()] if self._pids.exists() else []
            return found if len(found) >= self.count and not any(map(beside_the_agent, found)) else []

        return until(there)


def beside_the_agent(pid: int) -> bool:
    """Return whether a live process is in the agent's own control group."""
    try:
        return any(line.endswith(f"/{AGENT_CGROUP}") for line in Path(f"/proc/{pid}/cgroup").read_text().splitlines())
    except OSError:
        return False


@pytest.fixture(params=[pytest.param("auto", marks=pytest.mark.needs("control groups")), "off"])
def agent(request: pytest.FixtureRequest, server: RedisProcess, agents: StartAgent) -> AgentProcess:
    """An agent with control groups, and one without."""
    return agents(server.url, cgroups=request.param).ready()


def proof_of(real_client: QueueClient, task_id: str) -> Any:
    (entry,) = [entry for entry in real_client.store.history(task_id) if entry["verb"] == "report"]
    return entry["proof"]


WAYS = {"exit": "true", "limit": "sleep 60", "cancel": "sleep 60", "drain": "sleep 60"}


@pytest.mark.long
@pytest.mark.parametrize("way", ["exit", "cancel"])
def test_no_process_is_left_when_the_result_is_stored(
    real_client: QueueClient, agent: AgentProcess, tmp_path: Path, way: str
) -> None:
    for escape in ESCAPES:
        escapes(real_client, agent, tmp_path, escape, way)


@pytest.mark.parametrize("way", ["drain", pytest.param("limit", marks=[pytest.mark.long, pytest.mark.timed])])
def test_no_process_is_left_of_a_task_that_the_agent_ends_by_itself(
    real_client: QueueClient, agent: AgentProcess, tmp_path: Path, way: str
) -> None:
    """It is ended like a cancelled task, so one kind of process is enough."""
    escapes(real_client, agent, tmp_path, "scrubbed daemons", way)


def escapes(real_client: QueueClient, agent: AgentProcess, home: Path, escape: str, way: str) -> None:
    """Let a task end in this way, and check that none of its processes is left."""
    escaping = DaemonizingTask(home, escape, WAYS[way])
    task_id = real_client.push(escaping.content, timeout=3 if way == "limit" else 60)
    pids = escaping.pids()
    if way == "cancel":
        real_client.cancel(task_id)
    elif way == "drain":
        agent.term()
        agent.says("stopping: waiting")
        agent.term()
    until(lambda: "report" in real_client.verbs(task_id))
    assert [pid for pid in pids if not gone(pid)] == []
    proof = proof_of(real_client, task_id)
    assert proof.get("certain", True)
    assert proof["by"] in {"cgroup", "subreaper"}
    assert proof["signals"][-1][0] == "KILL"
    assert sum(count for name, count in proof["signals"] if name == "KILL") >= len(pids)
    assert (proof["signals"][0][0] == "TERM") == (way != "exit")
    assert 0 <= proof["afterKill"] <= proof["seconds"]
    expected = {"exit": Status.SUCCESS, "limit": Status.FAILED, "cancel": Status.CANCELLED, "drain": Status.PENDING}
    assert real_client.task(task_id).status is expected[way]


@pytest.mark.usefixtures("agent")
def test_a_task_without_remaining_processes_gets_no_signal(real_client: QueueClient) -> None:
    task_id = real_client.push("true")
    real_client.succeeded(task_id)
    assert set(proof_of(real_client, task_id)) == {"by"}


@pytest.mark.long
def test_each_task_ends_only_its_own_processes(
    real_client: QueueClient, server: RedisProcess, agents: StartAgent, tmp_path: Path
) -> None:
    agents(server.url, cgroups="auto").ready()
    escapists = [DaemonizingTask(tmp_path, "scrubbed daemons", "sleep 60") for _ in range(4)]
    tasks = {real_client.push(escaping.content): escaping.pids() for escaping in escapists}
    while tasks:
        task_id, pids = tasks.popitem()
        real_client.cancel(task_id)
        real_client.ended(task_id)
        assert not GROUPS or [pid for pid in pids if not gone(pid)] == []
        assert [pid for others in tasks.values() for pid in others if gone(pid)] == []
        assert proof_of(real_client, task_id).get("certain", True) == (GROUPS or not tasks)


def test_without_control_groups_an_end_is_not_certain_while_there_is_an_unknown_orphan(
    real_client: QueueClient, server: RedisProcess, agents: StartAgent, tmp_path: Path
) -> None:
    agents(server.url, cgroups="off").ready()
    escapists = [DaemonizingTask(tmp_path, "scrubbed daemons", "sleep 60") for _ in range(2)]
    (first, early), (second, late) = [(real_client.push(escaping.content), escaping.pids()) for escaping in escapists]
    real_client.cancel(first)
    real_client.ended(first)
    assert proof_of(real_client, first)["certain"] is False
    assert [pid for pid in late if gone(pid)] == []
    real_client.cancel(second)
    real_client.ended(second)
    assert proof_of(real_client, second).get("certain", True)
    assert [pid for pid in early + late if not gone(pid)] == []


@pytest.mark.long
def test_without_control_groups_a_task_does_not_fail_for_the_orphan_of_another(
    real_client: QueueClient, server: RedisProcess, agents: StartAgent, tmp_path: Path
) -> None:
    agents(server.url, cgroups="off").ready()
    innocent = real_client.push(f"until [ -e {tmp_path}/go ]; do sleep 0.02; done")
    real_client.running(innocent)
    escaping = DaemonizingTask(tmp_path, "scrubbed daemons", "sleep 60")
    guilty = real_client.push(escaping.content)
    orphans = escaping.pids()
    real_client.cancel(guilty)
    real_client.ended(guilty)
    (tmp_path / "go").touch()
    real_client.succeeded(innocent)
    assert [pid for pid in orphans if not gone(pid)] == []


@pytest.mark.needs("control groups")
@pytest.mark.long
def test_processes_of_a_killed_agent_and_fence_are_ended_by_the_next_boot(
    real_client: QueueClient, server: RedisProcess, agents: StartAgent, tmp_path: Path
) -> None:
    agent = agents(server.url).ready()
    escaping = DaemonizingTask(tmp_path, "scrubbed daemons", "[ $TASK_ATTEMPT -gt 1 ] || sleep 60")
    task_id = real_client.push(escaping.content)
    pids = escaping.pids()
    agent.kill()
    real_client.expire_lease()
    assert [pid for pid in pids if gone(pid)] == []
    agents(server.url).ready()
    real_client.succeeded(task_id)
    assert [pid for pid in pids if not gone(pid)] == []


@pytest.mark.long
def test_other_processes_beside_the_agent_are_not_touched(
    real_client: QueueClient, server: RedisProcess, agents: StartAgent, tmp_path: Path
) -> None:
    agent = agents(server.url, cgroups="auto").ready()
    # Like `kubectl exec`: the process joins the control group of the container's first process.
    stranger = subprocess.Popen(["sleep", "60"])
    try:
        if GROUPS:
            (group_of(agent.body.pid) / "cgroup.procs").write_text(str(stranger.pid))
        escaping = DaemonizingTask(tmp_path, "scrubbed daemons", "[ $TASK_ATTEMPT -gt 1 ] || sleep 60")
        task_id = real_client.push(escaping.content)
        pids = escaping.pids()
        agent.body.send(signal.SIGKILL)
        agent.says("the agent died; ")
        real_client.expire_lease()
        real_client.succeeded(task_id)
        assert [pid for pid in pids if not gone(pid)] == []
        assert stranger.poll() is None
        assert not GROUPS or group_of(stranger.pid) == group_of(agent.body.pid), "the new boot takes it along"
        assert proof_of(real_client, task_id).get("certain", True)
        agent.term()
        assert agent.exit_code() == 0
        assert stranger.poll() is None
    finally:
        stranger.kill()
        stranger.wait()


def group_of(pid: int) -> Path:
    """Return the control group (version 2) of a process."""
    place = next(one for one in hierarchies() if one.supports_kill())
    own, its = (Path(f"/proc/{one}/cgroup").read_text().splitlines()[-1].split("::")[1] for one in ("self", pid))
    return Path(str(place.directory).removesuffix(own.rstrip("/"))) / its.lstrip("/")


@pytest.fixture
def group() -> Iterator[Path | None]:
    """A control group for an agent with limits, if this user can create one."""
    with own_group() if GROUPS else nullcontext() as created:
        yield created


def _memory_can_be_limited() -> bool:
    return any("memory" in one.limits() and one.writable for one in hierarchies())


def test_a_task_that_exceeds_its_memory_limit_gets_that_reason(
    group: Path | None, real_client: QueueClient, server: RedisProcess, agents: StartAgent
) -> None:
    agent = agents(server.url, group=group, task_memory="48MiB").ready()
    content = "import os, sys\nx = bytearray(200_000_000)\nprint(len(x))"
    task = real_client.ended(real_client.push(content, type="PYTHON"))
    assert task.result
    if GROUPS and _memory_can_be_limited():
        assert task.status is Status.FAILED
        assert task.result.error == "ended by SIGKILL; its processes met its memory limit of 48 MiB"
    else:
        assert task.status is Status.SUCCESS
        assert "DTS_TASK_MEMORY" in agent.log


@pytest.mark.long
def test_a_task_can_have_its_own_limits(
    group: Path | None, real_client: QueueClient, server: RedisProcess, agents: StartAgent
) -> None:
    agents(server.url, group=group, max_lost=1).ready()
    content = "import os, sys\nx = bytearray(200_000_000)\nprint(len(x))"
    task = real_client.ended(real_client.push(content, type="PYTHON", memory="48MiB"))
    assert task.result
    assert task.status is Status.FAILED
    if GROUPS and _memory_can_be_limited():
        assert task.result.error == "ended by SIGKILL; its processes met its memory limit of 48 MiB"
    else:
        assert "one of its limits can't be enforced" in task.result.error
    assert real_client.ended(real_client.push(content, type="PYTHON")).status is Status.SUCCESS


@pytest.mark.long
def test_a_task_with_too_many_processes_gets_that_reason(
    group: Path | None, real_client: QueueClient, server: RedisProcess, agents: StartAgent
) -> None:
    agent = agents(server.url, group=group, task_processes=20).ready()
    task = real_client.ended(real_client.push("for i in $(seq 50); do sleep 5 & done; wait"))
    assert task.result
    if "its limit of 20 processes" in agent.log:
        assert task.status is Status.FAILED
        assert "its processes met its limit of 20 processes" in task.result.error
    else:
        assert "DTS_TASK_PROCESSES" in agent.log
    real_client.works()
