"""Tasks with `onAgentLost: wait` on real agents of a real server, direct and joined."""

import shlex
import time
from collections.abc import Iterator
from functools import partial
from pathlib import Path
from typing import Any, Self

import psutil
import pytest

from common.domain.status import Status
from common.domain.task import Task
from dts_tools.lab.until import until
from stage5_ops.base.data_directory import DataDirectory
from stage5_ops.base.valkey import SOCKET
from stage5_ops.hosting.server.shared_keys import SharedKeys
from tests.stage5.agents.joined.servers import JoinedAgent, Site
from tests.stage5.hosting.server.running import AS_OWN_USER, STEADY, runs
from tests.stage5.processes import start

pytestmark = [pytest.mark.long, pytest.mark.timed]

LEASE = float(STEADY["DTS_LEASE"])
"""Seconds. A joined agent gets tasks as soon as it has its lease, but renews the lease only after its start. If the
start takes too long for the lease, the tasks are taken back and get one more attempt.
"""
TICK = 0.2
KINDS = ("direct", "joined")


class DirectAgent(JoinedAgent):
    """An agent of stage 5 that uses the server's store."""

    def start(self, site: Site) -> Self:
        directory = DataDirectory(site.server.data)
        settings = {
            "DTS_REDIS_URL": f"unix://{directory.valkey / SOCKET}",
            "DTS_RPC_SECRET": SharedKeys(directory.keys).rpc_secret(),
            "DTS_HOME": str(self.data),
            "DTS_LABELS": f'{{"kind": "{self.name}"}}',
            "DTS_LEASE": f"{LEASE:g}",
            "DTS_SESSION": f"{LEASE:g}",
            **AS_OWN_USER,
        }
        self.process = start(
            ["stage5_ops", "agent", "--id", self.name], settings | self.env, self.home, self.home / "log"
        )
        return self


class Ticker:
    """A running task. It prints a number each TICK seconds, also to a file, until `finish` is called."""

    def __init__(self, site: Site, kind: str, folder: Path, **fields: Any) -> None:
        folder.mkdir()
        self._site, self._folder = site, folder
        script = (
            f"cd {shlex.quote(str(folder))}; echo $$ >> pids; n=0; "
            f"until test -e end; do n=$((n+1)); echo $n; echo $n >> ticks; sleep {TICK}; done"
        )
        with site.client() as client:
            self.task_id = client.submit(script, labels={"kind": kind}, **fields).task_id
        until(lambda: self.ticks, within=60, what="the start of the task")
        self.process = psutil.Process(int((folder / "pids").read_text().split()[0]))

    @property
    def ticks(self) -> str:
        return (self._folder / "ticks").read_text() if (self._folder / "ticks").exists() else ""

    def ticked_after(self, moment: float) -> bool:
        return (self._folder / "ticks").stat().st_mtime > moment

    @property
    def starts(self) -> int:
        return len((self._folder / "pids").read_text().split())

    def finish(self) -> None:
        (self._folder / "end").touch()

    def gone(self) -> None:
        until(lambda: not runs(self.process), within=60, what="the end of the command")

    def ended(self) -> Task:
        with self._site.store() as store:
            until(lambda: (task := store.get(self.task_id)) and task.status.final, within=60, what="the result")
            task = store.get(self.task_id)
        assert task
        return task


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    with Site(tmp_path_factory.mktemp("w"), STEADY) as started:
        yield started.start()


@pytest.fixture(scope="module")
def agents(site: Site) -> Iterator[dict[str, JoinedAgent]]:
    env = {"DTS_GRACE": "0"}
    with DirectAgent("direct", site.home / "direct", env).start(site) as direct:
        yield {"joined": site.join("joined", "kind=joined", env=env), "direct": site.wait_for(direct)}


def each(site: Site, folder: Path, name: str, **fields: Any) -> list[Ticker]:
    return [Ticker(site, kind, folder / f"{name}-{kind}", **fields) for kind in KINDS]


@pytest.mark.usefixtures("agents")
def test_a_task_outlasts_three_leases_without_its_server_and_ends_once(site: Site, tmp_path: Path) -> None:
    long, short = (each(site, tmp_path, name, on_agent_lost="wait") for name in ("long", "short"))
    others = each(site, tmp_path, "other", on_agent_lost="fail")
    site.server.kill()
    try:
        enough = long[0].ticks.count("\n") + 3 * LEASE / TICK
        for task in others:
            task.gone()
        for task in short:
            task.finish()
        until(lambda: long[0].ticks.count("\n") > enough, within=120, what="three leases")
    finally:
        site.start()
    for task in others:
        result = task.ended().result
        assert result
        assert (result.reason, task.starts) == ("AGENT_LOST", 1)
    # A new task shows that the agents are back while the long ones still run.
    for task in [*each(site, tmp_path, "new", on_agent_lost="wait"), *long]:
        assert runs(task.process)
        task.finish()
    with site.client() as client:
        for task in [*long, *short]:
            assert (task.ended().status, task.ended().attempt, task.starts) == (Status.SUCCESS, 1, 1)
            until(lambda task=task: client.log(task.task_id) == task.ticks, what="all the output")  # type: ignore[misc]


def test_the_fence_alone_ends_the_task_of_a_frozen_agent_after_its_timeout(
    site: Site, agents: dict[str, JoinedAgent], tmp_path: Path
) -> None:
    tasks, frozen_at = [], []
    for kind, agent in agents.items():
        frozen = agent.part()
        tasks.append(Ticker(site, kind, tmp_path / kind, on_agent_lost="wait", timeout=2 * LEASE))
        frozen.suspend()
        frozen_at.append(time.time())
    for task, moment in zip(tasks, frozen_at, strict=True):
        # By the clock, like the fence. On a busy machine, ticks take longer.
        until(partial(task.ticked_after, moment + 2 * LEASE), within=60, what="two leases")
        assert task.starts == 1
    for task in tasks:
        task.gone()
        task.finish()
    assert [(task.ended().status, task.ended().attempt) for task in tasks] == [(Status.SUCCESS, 2)] * 2


def test_the_next_boot_proves_the_end_so_the_task_does_not_wait_for_its_timeout(
    site: Site, agents: dict[str, JoinedAgent], tmp_path: Path
) -> None:
    tasks = each(site, tmp_path, "task", on_agent_lost="wait", timeout=3600)
    for agent in agents.values():
        agent.part().kill()
    for task in tasks:
        task.gone()
        task.finish()
    assert [(task.ended().status, task.ended().attempt) for task in tasks] == [(Status.SUCCESS, 2)] * 2


def test_a_revoked_agent_ends_its_wait_tasks_and_says_so(site: Site, tmp_path: Path) -> None:
    agent = site.join("revoked", "kind=revoked")
    task = Ticker(site, "revoked", tmp_path / "task", on_agent_lost="wait")
    assert site.request("POST", "/api/v1/agents/revoked/revoke").status < 300
    task.gone()
    assert agent.wait() != 0
    with site.store() as store:
        until(lambda: (found := store.get(task.task_id)) and found.status is Status.PENDING, within=60)
        assert store.history(task.task_id)[-1]["endedBy"] == "agent"
