"""A task gets its secrets as variables and private files, and nothing else keeps or shows them."""

import os
import pwd
import subprocess
import sys
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Any

import psutil
import pytest

from common.contracts import Cancellation, Executor, Output
from common.domain.result import Reason, Result
from common.domain.task import Task
from common.features.stage5.secret_values import SecretValues
from stage5_ops.agents.secrets import files
from stage5_ops.agents.secrets.executor import SecretsExecutor
from stage5_ops.agents.secrets.wiring import owner_of
from tests.common.executors.conftest import Attempt, Content, task_of
from tests.stage5.agents.users.agents import SYSTEM_PYTHON, Agent, open_folder
from tests.stage5.hosting.server.running import OWN_USER
from tests.support.live_files import files_with

VALUE = "Zq7-correct/horse'battery"
AS_VARIABLE: dict[str, Any] = {"secrets": {"PASSWORD": "db"}}
AS_FILE: dict[str, Any] = {"secret_files": {"KEY": "db"}}
NOBODY = pytest.param({"python": SYSTEM_PYTHON}, id="nobody", marks=pytest.mark.needs("root"))
as_nobody = pytest.mark.parametrize("agent", [NOBODY], indirect=True)
FUNCTIONS = """
import os
def give(): return {"dsn": "db://" + os.environ.get("PASSWORD", "none"), "size": len(os.environ.get("PASSWORD", ""))}
def fail(before): raise ValueError("x" * before + os.environ["PASSWORD"] + "y" * 600)
"""


@pytest.fixture(params=[pytest.param({"users": (OWN_USER,), "task_user": OWN_USER}, id="own user"), NOBODY])
def agent(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Agent]:
    with open_folder() as modules:
        (modules / "uses_secrets.py").write_text(FUNCTIONS)
        with Agent(tmp_path_factory.mktemp("home"), environ={"PYTHONPATH": str(modules)}, **request.param) as made:
            yield made


def start(agent: Agent, content: Content, executor: Executor | None = None, **spec: Any) -> Attempt:
    task = task_of(content, **spec)
    task = replace(task, secret_values=SecretValues(dict.fromkeys(task.spec.secret_names, VALUE)))
    inner = executor or agent.executors[task.spec.type]
    return Attempt(SecretsExecutor(inner, lambda one: owner_of(agent.users, one), agent.directory), task)


def printed(attempt: Attempt) -> str:
    assert attempt.result().reason is None, (attempt.result(), attempt.log)
    return attempt.log


@pytest.mark.parametrize(
    ("kind", "content"),
    [
        ("SHELL", 'echo "${#PASSWORD} $PASSWORD"; cat "$KEY"'),
        ("SHELL", '#!/bin/bash\necho "${#PASSWORD} $PASSWORD"\ncat "$KEY"'),
        (
            "PYTHON",
            "from os import environ as e\np = e['PASSWORD']\nprint(len(p), p)\nprint(end=open(e['KEY']).read())",
        ),
    ],
)
def test_a_task_gets_variables_and_files_and_its_output_is_masked(agent: Agent, kind: str, content: str) -> None:
    assert printed(start(agent, content, type=kind, **AS_VARIABLE, **AS_FILE)) == f"{len(VALUE)} ***\n***"


@as_nobody
def test_a_function_returns_a_masked_value_and_the_next_call_has_no_secret(agent: Agent) -> None:
    first = start(agent, "uses_secrets:give", type="CALL", **AS_VARIABLE).result()
    second = start(agent, "uses_secrets:give", type="CALL").result()

    assert first.returned == {"dsn": "db://***", "size": len(VALUE)}
    assert second.returned == {"dsn": "db://none", "size": 0}
    warm = [one for one in psutil.Process().children() if "start.py" in command_of(one)]
    assert warm
    assert not any(VALUE.encode() in part for one in warm for part in memory_of(one.pid))


def command_of(process: psutil.Process) -> str:
    """Return '' for a process that has ended, such as a child that an earlier test has not waited for."""
    with suppress(psutil.NoSuchProcess):
        return " ".join(process.cmdline())
    return ""


def memory_of(pid: int) -> Iterator[bytes]:
    with Path(f"/proc/{pid}/mem").open("rb", buffering=0) as memory:
        for line in Path(f"/proc/{pid}/maps").read_text().splitlines():
            if " rw" in line:
                first, last = (int(address, 16) for address in line.split()[0].split("-"))
                yield os.pread(memory.fileno(), last - first, first)


def test_an_exception_that_is_cut_inside_the_value_shows_none_of_it(agent: Agent) -> None:
    attempt = start(agent, "uses_secrets:fail", type="CALL", args=[218], **AS_VARIABLE)

    assert "x*** ... y" in attempt.result().error
    assert "x***y" in attempt.log


def test_the_output_limit_cuts_no_value_in_two(agent: Agent) -> None:
    log = printed(start(agent, '(yes "$PASSWORD" || true) | head -n 5000', output_limit=4099, **AS_VARIABLE))

    head, _, rest = log.partition("\n... ")
    assert set(head + rest.partition("cut by dts ...")[2]) == {"*", "\n"}


@as_nobody
@pytest.mark.parametrize("user", ["", "daemon"])
def test_a_file_is_private_in_memory_and_gone_after_a_cancellation(agent: Agent, user: str) -> None:
    attempt = start(agent, 'echo "$KEY."\nsleep 60', user=user, **AS_FILE, **AS_VARIABLE)
    attempt.printed("KEY.\n")
    file = Path(attempt.log.strip(".\n"))

    assert file.is_relative_to("/dev/shm")
    assert (file.read_text(), file.stat().st_mode & 0o777) == (VALUE, 0o600)
    assert file.stat().st_uid == pwd.getpwnam(user or "nobody").pw_uid
    assert "Permission denied" in printed(start(agent, f"cat {file} || true", user="www-data"))
    for process in psutil.Process().children(recursive=True):
        assert VALUE not in command_of(process)
    assert files_with(VALUE, agent.directory) == []
    attempt.cancel()
    attempt.result()
    assert not file.parent.exists()


def test_without_shared_memory_files_are_in_the_work_directory(agent: Agent, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(files, "IN_MEMORY", Path("/nonexistent"))
    agent.directory.mkdir(parents=True, exist_ok=True)

    path, value = printed(start(agent, 'echo "$KEY"; cat "$KEY"', **AS_FILE)).split()

    assert (Path(path).parent.parent, value) == (agent.directory, "***")


def test_a_boot_removes_the_files_of_dead_agents_only(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(files, "IN_MEMORY", tmp_path)
    dies = f"""
import os, pathlib, {files.__name__} as files
files.IN_MEMORY = pathlib.Path({str(tmp_path)!r})
with files.secret_files({{"LEFT": "value"}}, None, files.IN_MEMORY): os._exit(0)
"""
    subprocess.run([sys.executable, "-c", dies], check=True)

    with files.secret_files({"IN_USE": "value"}, None, tmp_path):
        assert {one.name for one in tmp_path.glob("*/*")} == {"LEFT", "IN_USE"}
        files.remove_abandoned_files()
        assert {one.name for one in tmp_path.glob("*/*")} == {"IN_USE"}


class Broken:
    def run(self, task: Task, cancelled: Cancellation, output: Output) -> Result:
        raise ConnectionError(f"can't log in with {task.spec.env['PASSWORD']!r}")


def test_an_executor_that_raises_shows_no_value_in_the_log(agent: Agent, caplog: pytest.LogCaptureFixture) -> None:
    result = start(agent, "true", Broken(), **AS_VARIABLE).result()

    assert result.reason is Reason.EXECUTOR_ERROR
    assert result.error.endswith('log in with "***"')
    assert 'log in with "***"' in caplog.text
    assert "horse" not in caplog.text


def test_a_task_whose_value_did_not_arrive_is_not_started(tmp_path: Path) -> None:
    attempt = Attempt(SecretsExecutor(Broken(), lambda _: None, tmp_path), task_of("true", **AS_VARIABLE))

    assert attempt.result().error == "the agent did not get the secret db with the task"
