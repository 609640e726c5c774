"""`dts learn` on macOS, which hides the environment of the processes that a check has to find."""

import json
from pathlib import Path

import psutil
import pytest

from dts_tools.course.course import solutions_of
from tests.macos import DTS, run_on_macos


def learn(folder: Path, step: str, agent: str) -> dict:
    (folder / "agent.py").write_text(agent)
    (folder / "learn.toml").write_text('agent = "python agent.py"\n')
    done = run_on_macos(DTS, "learn", step, "--json", cwd=folder)
    assert done.stdout, done.stderr
    return {"code": done.returncode, **json.loads(done.stdout)}


def processes_in(folder: Path) -> list[psutil.Process]:
    return [one for one in psutil.process_iter(["cwd"]) if one.info["cwd"] == str(folder)]


@pytest.mark.long
def test_a_right_agent_passes_and_leaves_no_process(tmp_path: Path) -> None:
    assert learn(tmp_path, "1.5", solutions_of(1, 5)["agent"].read_text())["code"] == 0
    assert not processes_in(tmp_path)


@pytest.mark.long
def test_processes_that_outlive_their_shell_are_found_and_ended(tmp_path: Path) -> None:
    right = solutions_of(1, 5)["agent"].read_text()
    assert "os.killpg(" in right
    verdict = learn(tmp_path, "1.5", right.replace("os.killpg(", "os.kill(").replace("command.communicate()[0]", '""'))
    assert verdict["code"] == 1
    assert " sleep " in json.dumps(verdict)
    assert not processes_in(tmp_path)
