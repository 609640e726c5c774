"""Scripts and functions import from their files: as other users, in a sandbox, in warm interpreters and in workers."""

import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from common.executors.containment.process_group import ProcessGroups
from common.executors.context import ReuseLimits
from dts_tools.lab.until import until
from tests.common.executors.conftest import alive, groups, process_groups, with_each_group_kind  # noqa: F401
from tests.stage5.agents.bundles.agents import FilesAgent
from tests.stage5.agents.sandbox.conftest import SandboxAgent
from tests.stage5.agents.users.agents import SYSTEM_PYTHON, Agent
from tests.stage5.agents.users.conftest import public  # noqa: F401

pytestmark = [pytest.mark.long, pytest.mark.needs("root")]
REPORT = """
import os, pathlib
HERE, FILES = pathlib.Path(__file__).resolve().parent, os.environ["TASK_FILES"]
def main():
    from 工具 import version
    assert HERE.samefile(FILES)
    print(version.NAME, (HERE / "data").read_text(), os.getuid(), HERE.samefile("."))
    (HERE / "data").write_text("used")
def pid():
    print(os.getpid())
"""
CALL: dict[str, Any] = {"type": "CALL"}
REUSE: dict[str, Any] = {**CALL, "reuse": True}


def revision(name: object) -> dict[str, str]:
    return {"report.py": REPORT, "工具/version.py": f"NAME = {name!r}", "data": "fresh"}


@pytest.fixture
def agent(tmp_path: Path, public: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[FilesAgent]:  # noqa: F811
    """Its own directory has another version of the module, which it preloads."""
    (public / "report.py").write_text("def main(): print('of the agent')")
    monkeypatch.chdir(public)
    with SandboxAgent(tmp_path, preload=("report",)) as started:
        yield FilesAgent(started.executors, started.directory, tmp_path / "cache")


@pytest.mark.parametrize("place", [{}, {"cwd": "/usr"}, {"sandbox": True}, {"env": {"PYTHONPATH": "/usr"}}], ids=str)
def test_each_run_imports_its_own_revision(agent: FilesAgent, place: dict[str, Any]) -> None:
    for kind in ({"type": "PYTHON"}, CALL, REUSE):
        content = "report:main" if kind["type"] == "CALL" else "import report; report.main()"
        for name in (1, 2, 1):
            output = agent.output(revision(name), content, user="daemon", **kind, **place)
            assert output == f"{name} fresh 1 {'cwd' not in place}"
    until(lambda: not agent.copies(), within=60)


def test_a_warm_script_imports_what_a_new_python_would(agent: FilesAgent) -> None:
    script = "import report; print('start.py' in open('/proc/self/cmdline').read())"
    until(lambda: agent.output(revision(1), script, type="PYTHON") == "True", within=60)
    assert agent.output({"signal.py": "print('mine')"}, "import signal", type="PYTHON") == "mine"


def test_a_folder_without_init_comes_before_a_package_of_dts(agent: FilesAgent, public: Path) -> None:  # noqa: F811
    name = "common"
    (public / name).mkdir()
    (public / name / "__init__.py").touch()
    files, env = {f"{name}/tools/text.py": "def main(): print('mine')"}, {"PYTHONPATH": str(public)}
    for kind in (CALL, REUSE):
        assert agent.output(files, f"{name}.tools.text:main", env=env, **kind) == "mine"
    assert agent.output(files, f"from {name}.tools import text; text.main()", env=env, type="PYTHON") == "mine"
    assert agent.output({f"{name}/a.sql": ""}, f"ls {name}") == "a.sql"


def test_a_forgotten_module_is_not_taken_from_the_agent(agent: FilesAgent) -> None:
    for kind in (CALL, REUSE):
        assert "files have no module report" in agent.start({"a": ""}, "report:main", **kind).result().error
        assert '{"root": "src"' in agent.start({"src/report.py": ""}, "report:main", **kind).result().error


def test_a_call_does_not_see_the_files_that_an_earlier_call_in_its_worker_has_written(agent: FilesAgent) -> None:
    module = """
import os, pathlib
def main():
    folder = pathlib.Path(os.environ["TASK_FILES"])
    print(os.getpid(), (folder / "data").read_text(), (folder / "new").exists(), (folder / "data").stat().st_nlink)
    (folder / "data").write_text("used")
    (folder / "new").touch()
"""
    first, second = [agent.output({"shop.py": module, "data": "fresh"}, "shop:main", **REUSE) for _ in range(2)]
    assert first.endswith(" fresh False 1")
    assert second == first


def test_workers_are_kept_for_each_bundle_up_to_their_limit(agent: FilesAgent) -> None:
    most = ReuseLimits().workers
    pids = [int(agent.output(revision(name), "report:pid", **REUSE)) for name in (0, 1, *range(most + 1))]
    assert pids[:2] == pids[2:4]
    assert (len(set(pids)), sum(map(alive, set(pids)))) == (most + 1, most)


@with_each_group_kind
def test_a_function_runs_in_its_environment_and_keeps_its_files_if_a_worker_is_outdated(
    tmp_path: Path,
    public: Path,  # noqa: F811
    process_groups: ProcessGroups,  # noqa: F811
) -> None:
    files = {"src/shop.py": "import library\ndef main(): print(library.NAME)"}
    (public / "library.py").write_text("NAME = 'of the agent'")
    # The task's user can't start the agent's Python.
    python = str(tmp_path / "python")
    with Agent(tmp_path, process_groups, own_python=python, environ={"PYTHONPATH": str(public)}) as started:
        agent = FilesAgent(started.executors, started.directory, tmp_path / "cache")
        for venv, name in ((public / "a", "a"), (public / "b", "b"), (public / "a", "rebuilt")):
            subprocess.run([SYSTEM_PYTHON, "-m", "venv", "--clear", "--without-pip", venv], check=True)
            (next(venv.glob("lib/*/site-packages")) / "library.py").write_text(f"NAME = {name!r}")
            given = {"dependencies": "project", "env": {"VIRTUAL_ENV": str(venv)}, "imports": (".", "src")}
            assert [agent.output(files, "shop:main", **given, **kind) for kind in (CALL, REUSE)] == [name, name]
        assert "has uv" in agent.start(files, "shop:main", dependencies="project", **CALL).result().error
