"""What the task of an operator can reach on a machine, with each value of --untrusted. Real servers and agents."""

import os
import re
import shutil
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from dts_client import Client, Status
from dts_client.errors import InvalidTask
from dts_tools.lab.until import until
from tests.stage5.agents.joined.servers import JoinedAgent, Site
from tests.stage5.hosting.server.running import ServerProcess
from tests.stage5.processes import start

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


@pytest.mark.needs("root", "bwrap")
def test_a_root_agent_keeps_the_secret_of_a_job_from_an_operators_task_with_the_same_user(own_site: Site) -> None:
    site, env = own_site, {"DTS_USERS": "daemon", "DTS_TASK_USER": "", "DTS_SLOTS": "2"}
    with site.client() as admin, Client(site.url, admin.create_token("ann", "operator")["token"]) as ann:
        admin.put_secret("db", VALUE, jobs=["dump"])
        job = {"content": 'echo /proc/$$/environ "$FILE"; sleep 600; :', "user": "daemon"}
        admin.put_job("dump", task=job | {"secrets": {"DB": "db"}, "secretFiles": {"FILE": "db"}})

        def try_to_read() -> tuple[str, str]:
            """Start the job. Ann's task then reads its environment and its file. Returns the ids of both."""
            run = ann.run_job("dump").run_id
            paths = until(lambda: ann.log(run), 60).strip()
            # Her paths are relative, because a task that names them would not start.
            relative = " ".join(f".{path}" for path in paths.split())
            return run, ann.submit(f"set +e; cd /; cat {relative} | tr '\\0' '\\n'; id -un", user="daemon").task_id

        def stop(agent: JoinedAgent, *task_ids: str) -> None:
            admin.cancel(task_ids)
            assert agent.stop() == 0

        agent = site.join("db1", env=env)
        run, reading = try_to_read()
        seen = output_of(ann, reading)
        assert VALUE not in seen
        assert seen.endswith("daemon\n")
        assert admin.task(run).status is Status.RUNNING
        stop(agent, run)

        assert agent.join(site.url, site.token(), "--untrusted", "refuse", "--no-run").wait() == 0, agent.log
        site.wait_for(agent.run())
        assert [listed["untrusted"] for listed in admin.agents()] == ["refuse"]
        assert agent.stop() == 0

        site.wait_for(agent.run("--untrusted", "run"))
        run, reading = try_to_read()
        assert output_of(ann, reading).count(VALUE) == 2
        stop(agent, run)


@pytest.mark.needs("bwrap", "user namespaces")
def test_a_users_server_keeps_its_token_and_keys_from_the_task_of_an_operator(users_server: ServerProcess) -> None:
    server = users_server.start()
    files = [server.data / "admin-token", server.data / "keys/secret-keys"]
    # The paths are relative, because an operator's task that names them would not start.
    command = f"cd /; cat .{files[0]} .{files[1]} || true"

    def files_read(client: Client) -> int:
        seen = output_of(client, client.submit(command).task_id)
        return sum(file.read_text() in seen for file in files)

    with server.client() as admin, Client(server.url, admin.create_token("ann", "operator")["token"]) as ann:
        assert (files_read(ann), files_read(admin)) == (0, 2)

        for options in (["--untrusted", "run"], []):
            server.kill()
            server.start(*options)
            assert files_read(ann) == 2


@pytest.mark.needs("root", "bwrap", "user namespaces")
@pytest.mark.parametrize("user", ["ordinary", "root"])
def test_no_field_of_a_task_leads_an_operator_to_the_servers_files(tmp_path: Path, user: str) -> None:
    # The sandbox shows the directory around the data, as it shows /opt. Root's server even lets tasks be root.
    users = "root" if user == "root" else ""
    env = {"DTS_USERS": users, "DTS_TASK_USER": users, "DTS_SANDBOX_SHOW": str(tmp_path)}
    with ServerProcess(tmp_path, env=env) as server:
        server.wrapper = AS_ORDINARY_USER if user == "ordinary" else ()
        file = server.start().data / "admin-token"
        server.succeeds("login", server.url, "--token-file", file)
        search = f"grep -rsh dts_ . {file.parent} /proc/*/root{file}; find {tmp_path} -type s -printf 'type=%y'"
        tasks: list[dict[str, Any]] = [
            {"content": search, "cwd": str(tmp_path), "user": users or None},
            {"content": "cat admin-token", "cwd": str(file.parent)},
            {"content": f"ln -s {file} $TASK_ARTIFACTS/a; ln {file} $TASK_ARTIFACTS/b"},
            {"content": f"ln -sf {file} $TASK_RETURN", "returns": "text"},
            {"content": f"ln -sf {file} $TASK_PROGRESS"},
            {"content": "linecache:getline", "type": "CALL", "args": [str(file), 1]},
            {"content": f"print(open('{file}').read())", "type": "PYTHON"},
        ]
        with server.client() as admin, Client(server.url, admin.create_token("ann", "operator")["token"]) as ann:
            assert server.token in admin.log(admin.wait(admin.submit(f"cat {file}").task_id, 60).task_id)
            for task in tasks:
                fields = {name: value for name, value in task.items() if value}
                ended = ann.wait(ann.submit(**fields, sandbox=True).task_id, 60)
                seen = f"{ended} {ann.log(ended.task_id)}"
                assert (ended.status.final, server.token in seen, "type=s" in seen) == (True, False, False), task
                assert not ann.artifacts(ended.task_id)["files"]


def test_without_bubblewrap_an_admin_notices_nothing_and_an_operator_is_refused(tmp_path: Path) -> None:
    (programs := tmp_path / "bin").mkdir()
    (programs / "bash").symlink_to(shutil.which("bash") or "")
    ledger = tmp_path / "ledger"
    with ServerProcess(tmp_path, env={"PATH": str(programs)}) as server:
        server.start("--untrusted", "run")
        with server.client() as admin, Client(server.url, admin.create_token("ann", "operator")["token"]) as ann:
            ann.put_job("backup", task={"content": f"echo ann >> '{ledger}'"})
            server.stop()
            # Like a data directory of 0.25.0, in which nobody has chosen a value.
            (server.data / "untrusted").unlink()
            logged = len(server.log)
            server.start()

            output_of(admin, admin.submit(f"echo admin >> '{ledger}'").task_id)
            assert not re.search("WARNING.*(sandbox|untrusted|can read)", server.log[logged:])
            assert "sandbox" not in str(admin.problems())
            with pytest.raises(InvalidTask, match=r"needs bubblewrap, or with `--untrusted run`"):
                ann.submit(f"echo ann >> '{ledger}'")

            ann.run_job("backup")
            assert "its runs can't start" in server.run("doctor", "--data", server.data).stdout
            until(lambda: "refuses untrusted tasks" in str(admin.problems()), within=120, every=1)
            assert "1 agent refuse " not in str(admin.problems())
    assert ledger.read_text() == "admin\n"


@pytest.mark.needs("bwrap", "user namespaces")
def test_a_crontab_fails_loudly_until_an_admin_takes_it_over(users_server: ServerProcess, tmp_path: Path) -> None:
    server, (crontab, ledger) = users_server.start(), (tmp_path / name for name in ("crontab", "ledger"))
    crontab.write_text("# dts-id: dump\n@yearly echo rows 2>/dev/null >> ~/ledger; true\n")
    (file := tmp_path / "two.json").write_text('{"scheduleId": "two", "cron": "@yearly", "task": {"content": "date"}}')
    lines = [["import", crontab, "--user", "--replace"], ["apply", file], ["add", "three", "--cron", "@yearly", "date"]]

    def store_all(token: str) -> list[str]:
        server.env |= {"DTS_API_URL": server.url, "DTS_API_TOKEN": token}
        return [done.stdout + done.stderr for done in (server.run("schedule", *words) for words in lines)]

    def run_dump() -> Any:
        return admin.wait(admin.run_schedule("dump"), 60)

    with server.client() as admin:
        for said in store_all(admin.create_token("ann", "operator")["token"]):
            assert "it will run in a sandbox" in said, said
        assert "it names ~/ledger" in str(run_dump())
        for said in store_all(server.token):
            assert ("\ttaken over\t" in said, "sandbox" in said) == (True, False), said
        assert run_dump().status is Status.SUCCESS
        assert all("\tunchanged\t" in said for said in store_all(server.token))
    assert ledger.read_text() == "rows\n"


@pytest.mark.needs("bwrap", "user namespaces")
def test_a_step_that_gets_a_sandbox_for_its_input_names_that_input(users_server: ServerProcess, tmp_path: Path) -> None:
    server = users_server.start()
    steps = {"a": {"job": "plain"}, "b": {"content": "cat $TASK_NEEDS/a/output >> ~/outer", "needs": ["a"]}}
    with server.client() as admin, Client(server.url, admin.create_token("ann", "operator")["token"]) as ann:
        ann.put_job("plain", task={"content": "echo rows"})

        def last_step(**more: Any) -> Any:
            admin.put_job("outer", workflow={"tasks": steps}, **more)
            return admin.wait(f"{admin.run_job('outer').run_id}.b", 60)

        error = last_step().result.error
        assert ("results from a (job plain)" in error, "`anyInput: true`" in error) == (True, True), error
        assert "no admin wrote" not in error
        assert last_step(any_input=True).status is Status.SUCCESS
    assert (tmp_path / "outer").read_text() == "rows\n"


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
