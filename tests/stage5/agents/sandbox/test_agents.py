"""Real servers and agents with a sandbox, of root and of an ordinary user."""

import json
import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from dts_client import Client
from dts_client.errors import InvalidTask
from dts_tools.lab.until import until
from tests.stage5.agents.joined.servers import Site
from tests.stage5.agents.sandbox.conftest import ORDINARY
from tests.stage5.agents.unreachable.agent.test_wait_tasks import DirectAgent
from tests.stage5.hosting.server.running import ServerProcess, runs

pytestmark = [pytest.mark.long, pytest.mark.needs("root", "bwrap", "user namespaces")]

SANDBOX = {"DTS_USERS": "", "DTS_TASK_USER": ""}


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    with Site(tmp_path_factory.mktemp("site")) as site:
        yield site.start()


@pytest.fixture(scope="module")
def operator(site: Site) -> Iterator[Client]:
    token = site.request("POST", "/api/v1/tokens", {"name": "ann", "role": "operator"}).json()["token"]
    with Client(site.url, token) as client:
        yield client


def output_of(client: Client, task_id: str) -> str:
    result = client.wait(task_id, 60).result
    assert result
    return result.output


@pytest.mark.parametrize("user", ["root", "ordinary"])
def test_secrets_needs_and_artifacts_work_and_the_fence_ends_a_sandbox(site: Site, operator: Client, user: str) -> None:
    agent = site.agent(user, SANDBOX)
    agent.wrapper = ORDINARY if user == "ordinary" else ()
    site.wait_for(agent.join(site.url, site.token()))
    assert site.request("PUT", "/api/v1/secrets/db", {"value": "very-secret", "anyTask": True}).status < 300
    make = "echo $$ ${#DB} $(wc -c <$FILE); echo A >$TASK_ARTIFACTS/a; echo $DB >$TASK_RETURN"
    use = "import os; print(os.getpid()); os.system('cd $TASK_NEEDS/make; cat output artifacts/a masked')"
    tasks: dict[str, dict[str, object]] = {
        "make": {"content": make, "secrets": {"DB": "db"}, "secretFiles": {"FILE": "db"}, "sandbox": True},
        "use": {"content": use, "type": "PYTHON", "needs": ["make"], "sandbox": True},
    }
    tasks["make"] = {**tasks["make"], "returns": "lines"}
    assert site.request("PUT", "/api/v1/jobs/report", {"workflow": {"tasks": tasks}}).status < 300
    run = site.dts("run", "report", "--wait", "--json")
    assert run.returncode == 0, run.stdout + run.stderr
    (last,) = [task for task in json.loads(run.stdout)["tasks"] if task["name"] == "use"]
    assert output_of(operator, last["taskId"]) == '2\n2 11 11\nA\n["***"]\n'

    operator.submit("env -i setsid sleep 600 & wait", on_agent_lost="fail")
    sleeper = agent.part("sleep")
    assert "bwrap" in [parent.name() for parent in sleeper.parents()]
    agent.part().kill()
    until(lambda: not runs(sleeper), within=60)
    agent.kill()
    site.end_lease(agent)


@pytest.mark.parametrize(("name", "problem"), [("missing", "is not installed"), ("forbidden", "Allow user namespaces")])
def test_without_a_sandbox_untrusted_tasks_are_refused(site: Site, operator: Client, name: str, problem: str) -> None:
    agent = site.agent(name, {"DTS_UNTRUSTED": "sandbox", **({"PATH": "/nowhere"} if name == "missing" else {})})
    if name == "forbidden":
        # The limit belongs to the new namespace, not to the machine.
        forbid = 'echo 0 >/proc/sys/user/max_user_namespaces; exec "$@"'
        agent.wrapper = ("unshare", "--map-root-user", "sh", "-c", forbid, "sh")
    site.wait_for(agent.join(site.url, site.token()))
    assert problem in agent.log
    with site.client() as admin:
        with pytest.raises(InvalidTask, match="no agent offers one"):
            # The server learns of a new agent within a second.
            until(lambda: not operator.submit("echo ran", labels={"dts.agent": name}), within=60)
        asking = admin.submit("echo ran", sandbox=True).task_id
        assert output_of(admin, admin.submit("echo ran").task_id) == "ran\n"
        until(lambda: "install bubblewrap" in site.dts("get", asking, "--explain").stdout, within=60)
        admin.cancel(asking)
    agent.stop()


def test_a_direct_agent_keeps_only_untrusted_tasks_in_a_sandbox(site: Site, operator: Client) -> None:
    env = {**SANDBOX, "DTS_LEASE": "60", "DTS_SESSION": "60"}
    with DirectAgent("direct", site.home / "direct", env).start(site) as agent, site.client() as admin:
        # The path is relative, because an operator's task that names it would not start.
        command = f"cd /; test -e .{site.server.data}/admin-token && echo 0 || echo 1"
        assert [output_of(client, client.submit(command).task_id) for client in (admin, operator)] == ["0\n", "1\n"]
        agent.stop()


def test_the_local_agent_hides_the_servers_data_in_a_directory_that_it_shows(tmp_path: Path) -> None:
    (tmp_path / "open").write_text("open\n")
    with ServerProcess(tmp_path, env={"DTS_SANDBOX_SHOW": os.fspath(tmp_path)}) as server:
        server.start()
        with server.client() as admin:
            command = "cat open; find . -name admin-token -o -name login.json -o -name keys -o -type s"
            assert "admin-token" in output_of(admin, admin.submit(command, cwd=str(tmp_path)).task_id)
            assert output_of(admin, admin.submit(command, cwd=str(tmp_path), sandbox=True).task_id) == "open\n"
