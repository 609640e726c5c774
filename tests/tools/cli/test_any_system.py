"""Commands that only ask the API, and dts_client, work without the modules and names that only POSIX has."""

import json
import subprocess
import sys
from pathlib import Path

import pytest

from common.domain.result import exit_result
from tests.tools.cli import test_login
from tests.tools.cli.test_login import TOKEN, Serve, Server, log_in

pytestmark = pytest.mark.long

saved, serve = test_login.saved, test_login.serve
WITHOUT_POSIX = Path(__file__).with_name("without_posix.py")


def dts(*words: str | Path, stdin: str = "", exit_code: int = 0) -> str:
    command = [sys.executable, "-P", WITHOUT_POSIX, *words]
    done = subprocess.run(command, input=stdin, capture_output=True, text=True, check=False)
    assert (done.returncode, "Traceback" in done.stderr) == (exit_code, False), done.stderr
    return done.stdout


@pytest.fixture
def server(serve: Serve) -> Server:
    """A server to which the user has logged in. Its task `killed` has ended by SIGKILL."""
    log_in(server := serve())
    server.api.headers["Authorization"] = f"Bearer {TOKEN}"
    server.backend.ends(server.backend.run(server.api.submit(taskId="killed")), exit_result(-9), "last words\n")
    return server


def test_the_help_loads_all_commands() -> None:
    assert "can't be loaded" not in dts("--help")


def test_the_python_client_uses_the_login(server: Server) -> None:
    code = "from dts_client import Client; c = Client(); print(c.submit('true').task_id, *c.follow('killed'), end='')"
    task_id, output = dts("-c", code).split(" ", 1)
    assert server.backend.service.get(task_id)
    assert output == "last words\n"


def test_a_user_logs_in_and_submits_a_task(serve: Serve) -> None:
    server = serve()
    dts("login", server.url, "--fingerprint", server.ca.fingerprint, stdin=f"{TOKEN}\r\n")
    assert server.backend.service.get(dts("submit", "true").strip())


@pytest.mark.usefixtures("server")
def test_tasks_are_read_retried_and_cancelled() -> None:
    assert "SIGKILL" in dts("get", "killed", exit_code=0)
    assert "killed" in dts("list")
    assert dts("logs", "killed") == dts("logs", "-f", "killed", exit_code=1) == "last words\n"
    assert dts("submit", "true", "--task-id", "killed", "--wait", exit_code=1) == "last words\n"
    dts("retry", "killed")
    dts("cancel", "killed")
    assert json.loads(dts("get", "killed", "--json"))["status"] == "CANCELLED"
    dts("get", "unknown", exit_code=3)
    assert "task.cancel" in dts("audit")
    dts("logout")
    dts("list", exit_code=5)


@pytest.mark.usefixtures("server")
def test_schedules_and_workflows_are_created_and_shown(tmp_path: Path) -> None:
    dts("schedule", "add", "nightly", "--cron", "30 2 * * *", "--timezone", "Europe/Berlin", "backup")
    assert "backup" in dts("schedule", "show", "nightly")
    (crontab := tmp_path / "crontab").write_text("0 3 * * * /usr/bin/cleanup\n")
    dts("schedule", "import", crontab, "--timezone", "UTC")
    assert len(dts("schedule", "list").splitlines()) == 2
    (flow := tmp_path / "flow.yaml").write_text("tasks:\n  build: {content: make}\n")
    dts("workflow", "submit", flow, "--id", "flow")
    assert "build" in dts("workflow", "show", "flow")


@pytest.mark.usefixtures("server")
def test_agents_tokens_and_notifications_are_managed() -> None:
    dts("agent", "drain", "agent-1")
    assert "agent-1" in dts("agent", "list")
    assert dts("token", "new", "ci", "--role", "viewer").startswith("dts_")
    assert dts("token", "list").startswith("ci\t")
    dts("token", "revoke", "ci")
    assert json.loads(dts("notify", "list", "--json"))["notifications"] == []
