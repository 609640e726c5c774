"""The agent of `dts server` is a joined agent: what it holds, whom its tasks run as, and how it comes back."""

import json
import os
import socket
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from common.domain.errors import BadSetting
from common.features.workflows.left_out import joined_agents
from dts_client import Status
from dts_tools.lab.until import until
from stage5_ops.agents.enrollment.identity_store import Identities
from stage5_ops.hosting.server.local_agent.files import IDENTITY, read_identity
from stage5_ops.system.problems.finding.fleet import FleetReader, State
from tests.conftest import OwnRedis
from tests.stage5.agents.joined.servers import SeparateAgent
from tests.stage5.hosting.server.running import ServerProcess
from tests.support.servers import ON_DISK

pytestmark = pytest.mark.long


@pytest.fixture
def server(tmp_path: Path) -> Iterator[ServerProcess]:
    with ServerProcess(tmp_path / "server") as process:
        yield process


def output_of(server: ServerProcess, command: str, **fields: Any) -> str:
    with server.client() as client:
        task = client.wait(client.submit(command, **fields).task_id, 40)
        assert task.status is Status.SUCCESS, task
        return client.log(task.task_id)


def test_as_root_its_tasks_cannot_read_the_directory_and_it_has_the_servers_labels(server: ServerProcess) -> None:
    server.env |= {"DTS_LABELS": "zone=a", "DTS_USERS": "", "DTS_TASK_USER": ""}
    server.start("--listen", "127.0.0.2:0")
    seen = output_of(server, f"id -u; cat {server.data}/admin-token || true", labels={"zone": "a"})
    assert (server.token in seen, "so they can read" in server.log) == (os.geteuid() != 0,) * 2
    assert not seen.startswith("0\n")
    with server.client() as client:
        assert [agent["agent"] for agent in client.agents()] == [socket.gethostname()]


def test_after_kill_9_tasks_start_before_any_old_lease_has_expired(server: ServerProcess) -> None:
    with server.start().client() as client:
        interrupted = client.submit('test "$TASK_ATTEMPT" -gt 1 || exec sleep 1000')
    server.part("sleep")
    server.kill()
    assert output_of(server.start(), "echo again") == "again\n"
    with server.client() as client:
        assert client.wait(interrupted.task_id, 40).status is Status.SUCCESS


def test_a_revoked_local_agent_stays_away_until_its_file_is_deleted(server: ServerProcess) -> None:
    output_of(server.start(), "true")
    server.succeeds("agent", "revoke", socket.gethostname(), "--data", server.data)
    server.wake(socket.gethostname())
    until(lambda: "the local agent is revoked" in server.log)
    until(lambda: "dts-fence" not in server.names())
    assert server.stop() == 0
    assert "restarting it in" not in server.log
    assert f"delete {server.data / IDENTITY}" in server.start().log
    server.stop()
    (server.data / IDENTITY).unlink()
    assert output_of(server.start(), "echo back") == "back\n"


@pytest.mark.needs("root")
def test_a_separate_agent_has_no_secret_of_the_server_and_its_task_outlives_it(
    server: ServerProcess, own_redis: OwnRedis, tmp_path: Path
) -> None:
    server.env |= {"DTS_REDIS_URL": own_redis(*ON_DISK).url, "DTS_RPC_SECRET": "s3cret" * 6, "DTS_SLOTS": "3"}
    with SeparateAgent("local", tmp_path / "agent") as agent:
        agent.beside(server)
        until(lambda: "waiting: no server" in agent.log)
        with server.start("--separate-agent").client() as client:
            task = client.submit(f"echo before; until [ -e {tmp_path}/go ]; do sleep 0.1; done; echo after")
            until(lambda: client.log(task.task_id))
        assert "dts-fence" not in server.names()
        process = agent.part()
        assert {"DTS_SLOTS"} == {"DTS_SLOTS", "DTS_REDIS_URL", "DTS_RPC_SECRET"} & set(process.environ())
        assert not process.net_connections("inet")
        server.kill()
        (tmp_path / "go").touch()
        with server.start("--separate-agent").client() as client:
            assert client.wait(task.task_id, 40).attempt == 1
            assert client.log(task.task_id) == "before\nafter\n"
        assert agent.stop() == 0


@pytest.mark.parametrize("stored", ["", "[]", {"agent": "../../etc", "credential": "x"}, {"agent": "a"}])
def test_a_damaged_identity_is_refused_with_what_to_do(stored: Any, tmp_path: Path) -> None:
    (tmp_path / IDENTITY).write_text(stored if isinstance(stored, str) else json.dumps(stored))
    with pytest.raises(BadSetting, match=r"is damaged\. Delete it"):
        read_identity(tmp_path)


def test_a_removed_agent_is_not_missed_names_its_work_and_can_return(tmp_path: Path) -> None:
    with ServerProcess(tmp_path, env={"DTS_AGENT": "own", "DTS_LABELS": "disk=big"}).start() as server:
        server.succeeds("login", server.url, "--token-file", server.data / "admin-token")
        server.succeeds("submit", "--wait", "true")
        for name, *labels in (("pinned", "--label", "disk=big"), ("free",), ("foreign", "--label", "role=db")):
            server.succeeds("schedule", "add", name, "--cron", "0 0 29 2 *", *labels, "true")
        with server.client() as client:
            client.put_job("roll", workflow={"tasks": {"a": {"content": "true", "onEach": ["own"]}}})
        with server.store() as store:
            Identities(store.redis, store.keys).enroll_local("other", {}, "0" * 64)
        server.stop()
        server.start("--no-agent")
        until(lambda: "programs and files: schedule free." in server.log)
        assert "No other machine can run: job roll (dts.agent=own), schedule pinned (disk=big)." in server.log
        with server.store() as store:
            assert [agent.agent_id for agent in joined_agents(store.redis, store.keys)] == ["other"]
            assert FleetReader(store).read(store.now()).agents["own"].state is State.REVOKED
        server.stop()
        assert "on own" in server.start().succeeds("submit", "--wait", "--label", "disk=big", "true")
        server.stop()
        with server.store() as store:
            assert FleetReader(store).read(store.now()).agents["own"].state is State.STOPPED
