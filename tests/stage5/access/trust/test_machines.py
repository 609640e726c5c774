"""What the task of an operator can reach on a machine, with each value of --untrusted. Real servers and agents."""

import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from dts_client import Client, Status
from dts_tools.lab.until import until
from tests.stage5.agents.joined.servers import JoinedAgent, Site
from tests.stage5.hosting.server.running import ServerProcess
from tests.stage5.processes import run_dts, start

pytestmark = pytest.mark.long

VALUE = "the-password-of-the-database"
AS_ORDINARY_USER = ("unshare", "--user", "--map-user=65534", "--map-group=65534") if os.geteuid() == 0 else ()
"""The server is not root then, but can still read this checkout."""


@pytest.fixture
def users_server(tmp_path: Path) -> Iterator[ServerProcess]:
    with ServerProcess(tmp_path, env={"DTS_USERS": "", "DTS_TASK_USER": "", "HOME": str(tmp_path)}) as server:
        server.wrapper = AS_ORDINARY_USER
        yield server


def output_of(client: Client, task_id: str) -> str:
    task = client.wait(task_id, 60)
    assert task.status is Status.SUCCESS, task
    return client.log(task_id)


def wait_until_refused(server: ServerProcess, token: str, task_id: str) -> None:
    env = server.env | {"DTS_API_URL": server.url, "DTS_API_TOKEN": token}
    until(lambda: "refuses untrusted tasks" in run_dts(["get", task_id, "--explain"], env, server.home).stdout, 60)
    with server.client() as admin:
        assert {entry["to"] for entry in admin.history(task_id)} == {"PENDING"}


@pytest.mark.needs("root", "bwrap")
def test_a_root_agent_keeps_the_secret_of_a_job_from_an_operators_task_with_the_same_user(own_site: Site) -> None:
    site, env = own_site, {"DTS_USERS": "daemon", "DTS_TASK_USER": "", "DTS_SLOTS": "2"}
    with site.client() as admin, Client(site.url, token := admin.create_token("ann", "operator")["token"]) as ann:
        admin.put_secret("db", VALUE, jobs=["dump"])
        job = {"content": 'echo /proc/$$/environ "$FILE"; sleep 600; :', "user": "daemon"}
        admin.put_job("dump", task=job | {"secrets": {"DB": "db"}, "secretFiles": {"FILE": "db"}})

        def try_to_read() -> tuple[str, str]:
            """Start the job. Ann's task then reads its environment and its file. Returns the ids of both."""
            run = ann.run_job("dump").run_id
            paths = until(lambda: ann.log(run), 60).strip()
            return run, ann.submit(f"set +e; cat {paths} | tr '\\0' '\\n'; id -un", user="daemon").task_id

        def stop(agent: JoinedAgent, *task_ids: str) -> None:
            admin.cancel(task_ids)
            assert agent.stop() == 0

        agent = site.join("db1", env=env)
        run, reading = try_to_read()
        assert output_of(ann, reading).count(VALUE) == 2
        stop(agent, run)

        assert agent.join(site.url, site.token(), "--untrusted", "refuse", "--no-run").wait() == 0, agent.log
        site.wait_for(agent.run())
        run, reading = try_to_read()
        wait_until_refused(site.server, token, reading)
        stop(agent, run, reading)

        site.wait_for(agent.run("--untrusted", "sandbox"))
        run, reading = try_to_read()
        seen = output_of(ann, reading)
        assert VALUE not in seen
        assert seen.endswith("daemon\n")
        assert admin.task(run).status is Status.RUNNING
        stop(agent, run)


@pytest.mark.needs("bwrap", "user namespaces")
def test_a_users_server_keeps_its_token_and_keys_from_the_task_of_an_operator(users_server: ServerProcess) -> None:
    server = users_server.start()
    files = [server.data / "admin-token", server.data / "keys/secret-keys"]
    command = f"cat {files[0]} {files[1]} || true"

    def files_read(client: Client) -> int:
        seen = output_of(client, client.submit(command).task_id)
        return sum(file.read_text() in seen for file in files)

    def restart(*options: str) -> None:
        server.kill()
        server.start(*options)

    with server.client() as admin, Client(server.url, token := admin.create_token("ann", "operator")["token"]) as ann:
        assert files_read(ann) == 2
        assert "--untrusted" in admin.create_token("bob", "operator")["warning"]

        restart("--untrusted", "refuse")
        assert files_read(admin) == 2
        wait_until_refused(server, token, ann.submit(command).task_id)

        restart("--untrusted", "sandbox")
        assert files_read(ann) == 0

        restart()
        assert (files_read(ann), files_read(admin)) == (0, 2)
        assert "warning" not in admin.create_token("eve", "operator")


def test_a_servers_separate_agent_takes_the_option_and_keeps_it(tmp_path: Path) -> None:
    with ServerProcess(tmp_path) as server, JoinedAgent("local", tmp_path / "agent") as agent:
        server.start("--separate-agent")
        for options in (["--untrusted", "refuse"], []):
            words = ["dts", "server", "agent", "--data", str(server.data), *options]
            # Not a fork, because it executes its own command line again.
            agent.process = start(words, server.env, agent.home, agent.home / "log", wrapper=["env"])
            with server.client() as admin:
                output_of(admin, admin.submit("true").task_id)
                assert [listed["untrusted"] for listed in admin.agents()] == ["refuse"]
            assert agent.stop() == 0
