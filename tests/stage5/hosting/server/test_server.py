"""`dts server` on one machine: its first start, restarts, supervision and HTTPS."""

import json
import os
import signal
import stat
import subprocess
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import pytest
import urllib3

from dts_client import Client, Status
from dts_tools.lab.until import until
from stage5_ops.hosting.server.supervisor import Backoff
from tests.stage5.hosting.server.running import QUICK, ServerProcess, runs
from tests.stage5.processes import AS_INSTALLED
from tests.support.certificates import create_certificate
from tests.support.control_groups import own_group, starting_in
from tests.support.web import http_request


@pytest.fixture
def server(tmp_path: Path) -> Iterator[ServerProcess]:
    with ServerProcess(tmp_path, tmp_path / "my data") as process:
        yield process


def run_printed_commands(server: ServerProcess) -> str:
    commands = until(lambda: server.log.partition("Next, in another terminal:\n")[2]).splitlines()[:3]
    script = "\n".join(commands)
    done = subprocess.run(["sh", "-ec", script], env=server.env, cwd=server.home, capture_output=True, check=False)
    assert done.returncode == 0, done.stderr
    return done.stdout.decode()


def test_the_server_runs_a_task_and_leaves_no_process_when_it_stops(server: ServerProcess) -> None:
    server.wrapper = AS_INSTALLED
    with server.start().client() as client:
        assert client.run("true").status is Status.SUCCESS
    assert http_request("GET", f"{server.url}/api/v1/tasks").status == 401
    assert stat.S_IMODE(server.data.stat().st_mode) == 0o700
    assert stat.S_IMODE((server.data / "admin-token").stat().st_mode) == 0o600
    assert not server.part("valkey-server").net_connections("inet")
    parts = server.descendants()
    assert server.stop() == 0
    assert not any(map(runs, parts))
    assert server.log.count("tasks that no admin wrote can't read") == 1
    assert server.token not in server.log
    assert "/login/link" not in server.log
    assert server.errors == ""


@pytest.mark.long
def test_the_printed_commands_work_and_everything_survives_kill_9(server: ServerProcess) -> None:
    url, token = server.start().url, server.token
    assert "hello" in run_printed_commands(server).splitlines()
    with server.client() as client:
        client.submit("exec sleep 1000")
    task = server.part("sleep")
    assert task in server.kill()
    assert (server.start("--no-agent").url, server.token) == (url, token)
    assert "hello" in server.run("schedule", "list").stdout
    assert "SUCCESS" in server.run("list").stdout
    assert "Next, in another terminal" not in server.log
    assert "so they can read" not in server.log


@pytest.mark.long
@pytest.mark.timed
def test_each_part_that_dies_is_started_again(server: ServerProcess) -> None:
    def serves() -> bool:
        # The new API listens only some time after its process has started.
        with suppress(urllib3.exceptions.MaxRetryError):
            return http_request("GET", f"{server.url}/readyz").status == 200
        return False

    server.env |= QUICK
    with server.start().client() as client:
        for name in ("dts-manager", "dts-api", "dts-fence", "valkey-server"):
            killed = server.part(name)
            killed.kill()
            until(lambda: server.part(name) != killed)  # noqa: B023
        until(serves)
        assert client.run("true").status is Status.SUCCESS
    assert server.log.count("was ended by signal 9") == 4


def test_the_pause_before_a_restart_doubles_up_to_a_limit_and_is_forgotten() -> None:
    backoff = Backoff()
    assert [backoff.failed(now=1) for _ in range(9)] == [0.25, 0.5, 1, 2, 4, 8, 16, 30, 30]
    assert backoff.failed(now=100) == 0.25


@pytest.mark.long
def test_a_stop_waits_for_running_tasks_until_a_second_signal(server: ServerProcess) -> None:
    with server.start().client() as client:
        finishing = client.submit(f"touch {server.home}/runs; until [ -e {server.home}/go ]; do sleep 0.05; done")
        client.submit("exec tail -f /dev/null")
    endless = server.part("tail")
    until((server.home / "runs").exists)
    assert server.process
    server.process.send_signal(signal.SIGINT)
    until(lambda: "stopping" in server.log)
    (server.home / "go").touch()
    with server.client() as client:
        assert client.wait(finishing.task_id, 30).status is Status.SUCCESS
    assert runs(endless)
    assert server.stop() == 0
    assert not runs(endless)


@pytest.mark.long
def test_a_directory_whose_path_is_too_long_for_a_socket_works(tmp_path: Path) -> None:
    with ServerProcess(tmp_path, tmp_path / ("long" * 40)) as server, server.start("--json").client() as client:
        assert client.run("true").status is Status.SUCCESS
        assert server.stop() == 0
    assert {json.loads(line)["role"] for line in server.log.splitlines()} >= {"server", "api", "agent", "manager"}


@pytest.mark.long
def test_without_any_token_it_stays_closed_and_the_directory_gives_a_new_one(server: ServerProcess) -> None:
    server.env["DTS_API_TOKEN"] = of_the_shell = "a-token-for-another-server"
    server.start("--no-agent")
    assert server.run("token", "revoke", "admin", "--data", server.data).returncode == 0
    server.stop()
    made = server.run("token", "new", "rescue", "--role", "admin", "--json", "--data", server.data)
    server.start("--no-agent")
    for token in ("", server.token, of_the_shell):
        headers = {"Authorization": f"Bearer {token}"} if token else {}
        assert http_request("GET", f"{server.url}/api/v1/tasks", headers=headers).status == 401
    with Client(server.url, json.loads(made.stdout)["token"]) as client:
        assert list(client.tasks()) == []


@pytest.mark.long
def test_on_other_addresses_it_speaks_https_and_the_printed_commands_work(server: ServerProcess) -> None:
    assert server.start("--listen", "0.0.0.0:0", "--name", "localhost").url.startswith("https://localhost:")
    assert "hello" in run_printed_commands(server).splitlines()
    server.stop()
    server.start("--listen", "0.0.0.0:0", "--no-agent")
    assert "hello" in server.run("schedule", "list").stdout
    server.stop()
    assert server.start("--listen", "0.0.0.0:0", "--no-agent", "--behind-proxy").url.startswith("http://")


@pytest.mark.long
def test_it_serves_a_given_certificate_and_refuses_one_with_another_key(server: ServerProcess) -> None:
    ours, other = create_certificate(server.home), create_certificate(server.home, "other")
    assert os.fspath(other.key) in server.refused("--certificate", str(ours.certificate), "--key", str(other.key))
    assert not server.data.exists()
    server.start("--certificate", str(ours.certificate), "--key", str(ours.key), "--listen", "0.0.0.0:0")
    server.env["DTS_API_CA"] = str(ours.ca)
    assert "hello" in run_printed_commands(server).splitlines()
    with urllib3.PoolManager(ca_certs=str(ours.ca)) as pool:
        assert pool.request("GET", f"{server.url}/readyz").status == 200


@pytest.mark.needs("control groups")
@pytest.mark.long
def test_in_a_delegated_control_group_the_agent_shares_no_group_with_the_other_parts(server: ServerProcess) -> None:
    with own_group() as unit:
        server.wrapper = starting_in(unit)
        server.start().part("dts-fence").kill()
        until(lambda: "restarting it in" in server.log)
        with server.client() as client:
            task = client.run("cat /proc/self/cgroup", memory="64MiB")
            assert f"/{unit.name}/agent-" in client.log(task.task_id)
        above_tasks = [unit, unit / f"agent-{server.part('dts-fence').pid}"]
        assert [(group / "cgroup.procs").read_text() for group in above_tasks] == ["", ""]
        server.kill()
