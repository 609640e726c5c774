"""The processes of stage 5, started without `dts server` and with no setting for tokens or accounts."""

import os
import pwd
import re
import shlex
from contextlib import ExitStack
from pathlib import Path

import pytest

from dts_client import Client
from dts_tools.lab.until import until
from stage5_ops.agents.users.policy import WITHOUT_RIGHTS
from tests.conftest import OwnRedis
from tests.stage5.deployment_files import DEPLOY
from tests.stage5.processes import start
from tests.stage5.roles import WITHIN, roles
from tests.support import patience
from tests.support.web import http_request

pytestmark = pytest.mark.long

NO_ACCOUNTS = {"DTS_USERS": "", "DTS_TASK_USER": ""}


@pytest.fixture
def settings(own_redis: OwnRedis) -> dict[str, str]:
    return patience.SETTINGS | NO_ACCOUNTS | {"DTS_REDIS_URL": own_redis().url, "DTS_RPC_SECRET": "x" * 32}


def test_an_api_runs_no_command_until_its_operator_has_made_a_token(settings: dict[str, str], tmp_path: Path) -> None:
    with roles(tmp_path, settings) as system:
        system.start("manager-1", "scheduler-1", "agent-1")
        system.start("api-1", settings={"DTS_API_TOKEN": "", "DTS_API_REQUIRE_TOKEN": "false"})

        stranger = http_request("POST", f"{system.url}/api/v1/tasks", json={"content": "true"})
        page = http_request("GET", f"{system.url}/tasks/new", redirect=False)
        assert (stranger.status, page.headers["Location"].partition("?")[0]) == (401, "/login")

        advice = until(lambda: re.search(r"no token yet.*: dts (.*) URL", system.log("api-1")), WITHIN)
        token = system.dts(*shlex.split(advice[1]), settings["DTS_REDIS_URL"]).stdout.strip()
        with Client(system.url, token) as client:
            run = client.run("id -un")
            user = until(lambda: client.log(run.task_id).strip(), WITHIN)
            assert [task.task_id for task in client.tasks()] == [run.task_id]

    assert user in (WITHOUT_RIGHTS if os.geteuid() == 0 else [pwd.getpwuid(os.geteuid()).pw_name])


@pytest.mark.needs("root")
def test_the_supplied_unit_lets_an_agent_keep_its_password_from_tasks(settings: dict[str, str], tmp_path: Path) -> None:
    unit = (DEPLOY / "systemd" / "dts-agent@.service").read_text()
    assert "\nUser=" not in unit
    capabilities = "".join(f",+{name.lower()}" for name in re.findall(r"\bCAP_(\w+)", unit))
    as_in_the_unit = ("setpriv", "--no-new-privs", f"--bounding-set=-all{capabilities}")
    home = tmp_path / "agent"
    with roles(tmp_path, settings) as system, ExitStack() as cleanup, Client(system.url, system.token) as client:
        system.start("manager-1", "scheduler-1", "api-1")
        env = {"PATH": os.environ["PATH"], "HOME": str(home), "DTS_HOME": str(home), **settings}
        # This Redis has no files.
        env["DTS_DURABILITY"] = "fast"
        agent = start(["stage5_ops", "agent"], env, tmp_path, tmp_path / "agent.log", wrapper=as_in_the_unit)
        cleanup.callback(agent.wait)
        cleanup.callback(agent.terminate)
        until(client.agents, WITHIN)

        assert client.run("echo 1 > file && mkdir -m 500 folder").status == "SUCCESS"
        assert client.run("sleep 60", timeout=0.2).status == "FAILED"
        denied = client.run(f"cat /proc/{agent.pid}/environ")
        until(lambda: "Permission denied" in client.log(denied.task_id), WITHIN)
