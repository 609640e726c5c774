"""A function or script gives the same result in its first run and in later ones, whatever an import does."""

import os
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from common.domain.status import Status
from common.executors.call import CallExecutor
from common.executors.context import ExecutorContext
from common.executors.python_script import PythonScriptExecutor
from common.executors.warm.protocol import SAFE
from dts_tools.lab.until import until
from tests.common.executors.conftest import Attempt, task_of

pytestmark = pytest.mark.long

IMPORTED_HERE = "\nimport os\nPID = os.getpid()\ndef imported_here():\n    return PID == os.getpid()\n"
VARIABLES = "import os\ndef get(*names):\n    return [os.environ.get(name) for name in names]\n"

either_way = pytest.mark.parametrize("preload", [(), ("app",)], ids=["not preloaded", "preloaded"])


class Agent:
    """The executor of an agent whose working directory has the user's modules."""

    def __init__(self, context: ExecutorContext, directory: Path) -> None:
        self.context, self.directory = context, directory
        self.executor = CallExecutor(context)

    def has(self, preload: tuple[str, ...] = (), **modules: str) -> None:
        for name, text in modules.items():
            (self.directory / f"{name}.py").write_text(text + IMPORTED_HERE)
        self.executor = CallExecutor(replace(self.context, preload=preload))

    def attempt(self, function: str, *args: Any, **env: str) -> Attempt:
        return Attempt(self.executor, task_of(function, type="CALL", args=list(args), env=env))

    def call(self, function: str, *args: Any, **env: str) -> Any:
        attempt = self.attempt(function, *args, **env)
        result = attempt.result()
        assert result.status is Status.SUCCESS, (result.error, attempt.log)
        return result.returned

    def calls(self, function: str, *args: Any, **env: str) -> list[Any]:
        """Return the values of the first call, and of two calls after all loading has ended."""
        first = self.call(function, *args, **env)
        self.settle()
        return [first, self.call(function, *args, **env), self.call(function, *args, **env)]

    def settle(self) -> None:
        until(lambda: not self.executor._interpreters._loading, within=60, what="the end of loading")


@pytest.fixture
def agent(context: ExecutorContext, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Agent]:
    (tmp_path / "code").mkdir()
    monkeypatch.chdir(tmp_path / "code")
    made = Agent(context, tmp_path / "code")
    yield made
    made.executor.close()


@pytest.fixture
def python(tmp_path: Path) -> tuple[str, Path]:
    """A Python of its own, and its folder of installed packages."""
    subprocess.run([sys.executable, "-m", "venv", "--without-pip", tmp_path / "venv"], check=True)
    return str(tmp_path / "venv/bin/python"), next(tmp_path.glob("venv/lib/*/site-packages"))


def test_only_the_standard_library_is_loaded_for_later_calls(agent: Agent) -> None:
    agent.has(app="import decimal, idna\n", uuid="")
    assert agent.calls("app:imported_here") == agent.calls("uuid:imported_here") == [True] * 3
    loaded = agent.executor._interpreters.current().modules
    assert "decimal" in loaded
    assert not loaded & {"app", "idna", "uuid"}


def test_the_safe_modules_can_all_be_shared_and_read_no_variable(agent: Agent) -> None:
    agent.has(("app",), app=f"import {', '.join(SAFE)}\n")
    assert agent.calls("app:imported_here", ANY="thing", SSL_CERT_FILE="/x", TZ="UTC")[1:] == [False, False]


@either_way
def test_a_variable_that_an_import_sets_or_removes_stays_so(agent: Agent, preload: tuple[str, ...]) -> None:
    agent.has(preload, app=f"{VARIABLES}os.environ['MODE'] = 'test'\ndel os.environ['SHELL']\n")
    assert agent.calls("app:get", "MODE", "SHELL") == [["test", None]] * 3
    assert agent.call("app:imported_here") is not bool(preload)


@pytest.mark.parametrize("more", ["", "FILE = open(__file__)\n"], ids=["shared", "not shared"])
def test_the_env_of_a_task_wins_over_what_a_preloaded_module_sets(agent: Agent, more: str) -> None:
    agent.has(("setup",), setup=f"import os\nos.environ.update(A='import', B='import')\n{more}", app=VARIABLES)
    assert agent.calls("app:get", "A", "B", B="task") == [["import", "task"]] * 3
    assert agent.call("setup:imported_here", B="task") is bool(more)


@either_way
@pytest.mark.parametrize(
    "read",
    [
        "os.getenv('MODE', 'production')",
        "dict(os.environ).get('MODE', 'production')",
        "os.environb.get(b'MODE', b'production').decode()",
        "(__import__('ctypes').CDLL(None).getenv(b'MODE') and 'test') or 'production'",
    ],
)
def test_an_import_reads_the_env_of_the_task(agent: Agent, preload: tuple[str, ...], read: str) -> None:
    agent.has(preload, app=f"import os\nMODE = {read}\ndef mode():\n    return MODE\n")
    assert agent.calls("app:mode", MODE="test") == ["test"] * 3
    assert agent.call("app:mode") == "production"
    assert agent.call("app:imported_here") is not bool(preload)


@either_way
@pytest.mark.parametrize(
    ("made", "different"),
    [
        ("numbers = random.Random()", 3),
        ("numbers = random.Random(7)", 1),
        ("numbers = random; random.seed(7)", 1),
        ("numbers = random", 3),
    ],
)
def test_random_numbers_are_as_in_a_new_program(
    agent: Agent, preload: tuple[str, ...], made: str, different: int
) -> None:
    agent.has(
        preload, library=f"import random\n{made}\n", app="import library\ndef draw(): return library.numbers.random()"
    )
    assert len(set(agent.calls("app:draw"))) == different


@pytest.mark.parametrize(
    ("text", "warning"),
    [
        ("import socket\nPOOL = socket.socketpair()", "it leaves a socket open"),
        ("import sqlite3\nDB = sqlite3.connect('shop.db')", "code/shop.db open"),
        ("import os\nTASK = os.environ.get('TASK_ID')", "it reads TASK_ID"),
        ("import os\nos.environ['TASK_ID']", "KeyError: 'TASK_ID'"),
    ],
)
def test_a_preloaded_module_that_calls_cannot_share_is_imported_by_each(
    agent: Agent, caplog: pytest.LogCaptureFixture, text: str, warning: str
) -> None:
    agent.has(("app", "other"), app=text, other="with open(__file__) as file: file.read()")
    assert agent.calls("app:imported_here") == [True] * 3
    assert warning in caplog.text
    assert agent.call("other:imported_here") is False


def test_preloaded_modules_keep_their_order_if_one_sets_variables(agent: Agent) -> None:
    setup = "import os\nos.environ['MODE'] = 'test'\nFILE = open(__file__)"
    agent.has(("setup", "app"), setup=setup, app="import os\nMODE = os.getenv('MODE')\ndef mode(): return MODE")
    assert agent.calls("app:mode") == ["test"] * 3


def test_a_preloaded_module_is_always_imported_in_the_agents_directory_and_without_output(agent: Agent) -> None:
    agent.has(("app",), app="import os\nprint('loading')\nAT = os.getcwd()\ndef at(): print('called'); return AT")
    for _ in range(2):
        attempt = agent.attempt("app:at")
        assert (attempt.result().returned, attempt.log) == (str(agent.directory), "called\n")
        agent.settle()


def test_a_preloaded_module_that_fails_is_imported_once_by_a_call_and_harms_no_other(agent: Agent) -> None:
    agent.has(("app",), app="import sys\nsys.tries = getattr(sys, 'tries', 0) + 1\nraise ValueError(sys.tries)")
    assert agent.calls("operator:add", 1, 2) == [3] * 3
    assert agent.attempt("app:any").result().error.startswith("can't import app: ValueError: 1;")


def test_variables_that_python_reads_at_its_start_work_in_a_call(agent: Agent, tmp_path: Path) -> None:
    for folder, text in {"agent": "import mine\n" + VARIABLES, "task": ""}.items():
        (tmp_path / folder).mkdir()
        (tmp_path / folder / ("app.py" if text else "mine.py")).write_text(text)
    agent.context = replace(agent.context, environ={"PYTHONPATH": str(tmp_path / "agent")})
    agent.has()
    assert agent.calls("app:get", "PYTHONPATH", PYTHONPATH=str(tmp_path / "task")) == [[str(tmp_path / "task")]] * 3
    assert agent.call("os:getenv", "PYTHONPATH", HOME="/") is None
    new = subprocess.check_output([sys.executable, "-c", "print(hash('a'))"], env={"PYTHONHASHSEED": "1"})
    assert agent.call("builtins:hash", "a", PYTHONHASHSEED="1") == int(new)


def test_the_clock_of_logging_begins_with_the_call(agent: Agent) -> None:
    text = "def began():\n    line = logging.makeLogRecord({})\n    return line.created - line.relativeCreated / 1000"
    agent.has(app=f"import logging\n{text}")
    _, second, third = agent.calls("app:began")
    assert third - second > 1e-4


def run_script(executor: PythonScriptExecutor, text: str) -> str:
    attempt = Attempt(executor, task_of(text))
    assert attempt.result().status is Status.SUCCESS, attempt.log
    return attempt.log


def test_a_script_never_gets_a_module_from_the_agents_directory(agent: Agent) -> None:
    agent.has(json="")
    scripts = PythonScriptExecutor(replace(agent.context, warm_scripts=True))
    text = "import json, os; print(json.dumps(os.getppid()))"
    until(lambda: int(run_script(scripts, text)) != os.getpid(), what="a script in a warm copy")
    scripts.close()


def test_a_variable_that_is_set_when_python_starts_stays(agent: Agent, python: tuple[str, Path]) -> None:
    (python[1] / "company.pth").write_text("import os; os.environ['PROXY'] = 'set'\n")
    agent.context = replace(agent.context, python=python[0], warm_scripts=True)
    agent.has()
    assert agent.calls("os:getenv", "PROXY") == ["set"] * 3
    scripts = PythonScriptExecutor(agent.context)
    text = "import os; os.environ['PROXY']; print(os.getppid())"
    until(lambda: int(run_script(scripts, text)) != os.getpid(), what="a script in a warm copy")
    scripts.close()


def test_a_python_whose_start_cannot_be_shared_starts_for_each_task(
    agent: Agent, python: tuple[str, Path], caplog: pytest.LogCaptureFixture
) -> None:
    (python[1] / "company.py").write_text("import random\ndraw = random.Random().random\n")
    (python[1] / "company.pth").write_text("import company\n")
    agent.context = replace(agent.context, python=python[0], warm_scripts=True)
    scripts = PythonScriptExecutor(agent.context)
    text = "import company; print(company.draw())"
    run_script(scripts, text)
    until(lambda: "Its start can't be shared" in caplog.text, what="a warning")
    assert run_script(scripts, text) != run_script(scripts, text)
    scripts.close()
    agent.has()
    assert len(set(agent.calls("company:draw"))) == 3
