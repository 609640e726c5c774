"""Python scripts and functions of each user have warm interpreters of that user."""

import json
import logging
import pwd
import subprocess
from dataclasses import replace
from pathlib import Path

import pytest

from common.domain.result import Reason, Result
from common.executors.warm import interpreter
from dts_tools.lab.until import until
from tests.common.executors.conftest import Attempt, task_of
from tests.stage5.agents.users.agents import SYSTEM_PYTHON, Agent

pytestmark = pytest.mark.needs("root")

FUNCTIONS = """
import os
IMPORTED_BY = os.getuid(), os.getpid()

def who():
    print("hello", file=open("/dev/stdout", "w"))
    return {"imported": IMPORTED_BY, "uids": os.getresuid(), "parent": os.getppid(), "pid": os.getpid()}
"""


def uid(name: str) -> int:
    return pwd.getpwnam(name).pw_uid


@pytest.fixture
def hidden_python(tmp_path: Path) -> str:
    """A Python in a private folder, like one below /root."""
    (tmp_path / "python").symlink_to(SYSTEM_PYTHON)
    return str(tmp_path / "python")


@pytest.mark.long
def test_new_and_warm_scripts_run_as_their_user(agent: Agent) -> None:
    script = "import os, sys; print(os.getresuid(), '_socket' in sys.modules, file=open('/dev/stderr', 'w'))"
    for user in ("daemon", "www-data"):
        ids = (uid(user),) * 3
        assert agent.output(script, type="PYTHON", user=user) == f"{ids} False"
        until(lambda user=user, ids=ids: agent.output(script, type="PYTHON", user=user) == f"{ids} True")  # type: ignore[misc]


@pytest.mark.long
def test_each_user_imports_the_preloaded_modules_itself(
    tmp_path: Path, public: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (public / "functions.py").write_text(FUNCTIONS)
    monkeypatch.chdir(public)
    parents = set()
    with Agent(tmp_path, python=SYSTEM_PYTHON, preload=("functions",)) as agent:
        for user in ("", "daemon"):

            def preloaded(user: str = user) -> bool:
                result, output = agent.run("functions:who", type="CALL", user=user)
                assert output == "hello\n", result.error
                seen = result.returned
                assert {seen["imported"][0], *seen["uids"]} == {uid(user or "nobody")}
                parents.add((seen["parent"], user))
                return bool(seen["imported"][1] != seen["pid"])

            until(preloaded)
    assert len(dict(parents)) == len(parents)
    # Root would have been able to write it.
    assert not (public / "__pycache__").exists()


@pytest.mark.long
def test_functions_work_if_dts_and_the_agents_directory_are_private(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "warm").symlink_to(Path(interpreter.PROGRAM).parent)
    (tmp_path / "functions.py").write_text(FUNCTIONS)
    monkeypatch.setattr(interpreter, "PROGRAM", str(tmp_path / "warm" / "start.py"))
    monkeypatch.chdir(tmp_path)
    with Agent(tmp_path, python=SYSTEM_PYTHON) as agent:
        assert agent.run("os:getuid", type="CALL")[0].returned == uid("nobody")
        parent = agent.run("os:getppid", type="CALL")[0].returned
        assert Path(f"/proc/{parent}/cwd").readlink() == Path("/")
        # Only now, because the agent then replaces that parent by one that has `decimal` loaded.
        cent = {"$dts": "decimal", "value": "0.01"}
        assert agent.run("builtins:abs", type="CALL", args=[cent], encoded=[0])[0].returned == cent
        error = agent.run("functions:who", type="CALL")[0].error
    assert f"the user nobody can't enter the agent's working directory {tmp_path}" in error


@pytest.mark.long
def test_scripts_use_the_systems_python_if_the_agents_is_private(
    tmp_path: Path, hidden_python: str, caplog: pytest.LogCaptureFixture
) -> None:
    with Agent(tmp_path, own_python=hidden_python) as agent, caplog.at_level(logging.WARNING):
        for _ in range(2):
            assert agent.output("import sys; print(sys.executable)", type="PYTHON").endswith("/bin/python3")
        result, _ = agent.run("os:getuid", type="CALL")
    assert caplog.text.count("its PYTHON scripts run with") == 1
    assert result.reason is Reason.SPAWN_ERROR
    assert f"nobody can't start {hidden_python}. Set DTS_PYTHON" in result.error


def test_functions_with_files_use_the_systems_python_if_the_agents_is_private(
    tmp_path: Path, public: Path, hidden_python: str
) -> None:
    (public / "tasks.py").write_text("import os, dts_client\n@dts_client.submittable()\ndef who(): return os.getuid()")
    (public / "needy.py").write_text("import only_in_the_agents_python")
    with Agent(tmp_path, own_python=hidden_python) as agent:

        def call(function: str, reuse: bool = False) -> Result:
            task = task_of(function, type="CALL", reuse=reuse)
            task = replace(task, paths=replace(task.paths, files=str(public)))
            return Attempt(agent.executors["CALL"], task).result()

        assert call("tasks:who").returned == uid("nobody")
        assert call("tasks:who", reuse=True).returned == uid("nobody")
        assert f"because the user nobody can't start {hidden_python}. Set DTS_PYTHON" in call("needy:run").error


def test_a_python_that_the_operator_chose_is_not_replaced(tmp_path: Path, hidden_python: str) -> None:
    with Agent(tmp_path, python=hidden_python) as agent:
        assert "Set DTS_PYTHON" in agent.run("print(1)", type="PYTHON")[0].error
        assert agent.output(f"#!{SYSTEM_PYTHON}\nprint(1)", type="PYTHON") == "1"


@pytest.mark.timed
def test_an_interpreter_cant_make_the_agent_signal_another_process(tmp_path: Path, public: Path) -> None:
    # It names the test's own child, which runs as root.
    ready = json.dumps({"refused": None, "unfit": "", "files": []}) + "\n"
    with subprocess.Popen(["sleep", "60"], start_new_session=True) as other:
        (public / "python").write_text(
            f"#!{SYSTEM_PYTHON}\nimport socket, sys\nif len(sys.argv) > 5:\n"
            f"    s = socket.socket(fileno=int(sys.argv[5])); s.send({ready.encode()!r})\n"
            f"    while s.recv(100): s.send(b'{other.pid}\\n')\n"
        )
        (public / "python").chmod(0o755)
        try:
            with Agent(tmp_path, python=str(public / "python")) as agent:
                result, _ = agent.run("os:getuid", type="CALL", timeout=1)
            assert (result.reason, other.poll()) == (Reason.AGENT_ERROR, None)
        finally:
            other.kill()
