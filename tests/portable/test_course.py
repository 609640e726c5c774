"""`dts learn` on macOS, which hides the environment of the processes that a check has to find."""

import json
import re
from pathlib import Path

import psutil
import pytest

from dts_tools.course.course import lessons, solutions_of
from tests.portable.commands import run_all
from tests.support.doc_pages import ROOT
from tests.support.macos import DTS, run_on_macos


def learn(folder: Path, step: str, agent: str) -> dict:
    (folder / "agent.py").write_text(agent)
    (folder / "learn.toml").write_text('agent = "python agent.py"\n')
    done = run_on_macos(DTS, "learn", step, "--json", cwd=folder)
    assert done.stdout, done.stderr
    return {"code": done.returncode, **json.loads(done.stdout)}


def processes_in(folder: Path) -> list[psutil.Process]:
    return [one for one in psutil.process_iter(["cwd"]) if one.info["cwd"] == str(folder)]


@pytest.mark.long
@pytest.mark.timed
def test_a_right_agent_passes_and_leaves_no_process(tmp_path: Path) -> None:
    verdict = learn(tmp_path, "1.5", solutions_of(1, 5)["agent"].read_text())
    assert verdict["code"] == 0, json.dumps(verdict, indent=2)
    assert not processes_in(tmp_path)


@pytest.mark.long
@pytest.mark.timed
def test_processes_that_outlive_their_shell_are_found_and_ended(tmp_path: Path) -> None:
    right = solutions_of(1, 5)["agent"].read_text()
    assert "os.killpg(" in right
    verdict = learn(tmp_path, "1.5", right.replace("os.killpg(", "os.kill(").replace("command.communicate()[0]", '""'))
    assert verdict["code"] == 1
    assert " sleep " in json.dumps(verdict)
    assert not processes_in(tmp_path)


@pytest.mark.long
def test_steps_that_need_linux_say_so_and_do_not_block_the_later_ones(tmp_path: Path) -> None:
    (tmp_path / "learn.toml").write_text('agent = "python agent.py"\n')
    before = [str(one) for one in lessons() if (one.stage, one.number) < (3, 5)]
    (tmp_path / ".learn.json").write_text(json.dumps({"passed": before}))
    ended = run_all(["learn 3.5", "learn 5.1 --show", "learn --hint"], tmp_path)
    assert ended["learn 3.5"][0] == ended["learn 5.1 --show"][0] == 2
    assert "Step 3.5 needs Linux, and this is macOS" in ended["learn 3.5"][1]
    assert "go on with `dts learn 5.2`" in ended["learn 5.1 --show"][1]
    assert "3.6" in ended["learn --hint"][1]


@pytest.mark.long
def test_the_end_of_the_course_names_the_steps_that_were_left_out(tmp_path: Path) -> None:
    left_out = [str(one) for one in lessons() if one.step.needs_linux]
    passed = [str(one) for one in lessons() if not one.step.needs_linux]
    (tmp_path / ".learn.json").write_text(json.dumps({"passed": passed}))
    output = run_all(["learn --lang en"], tmp_path)["learn --lang en"][1]
    assert re.findall(r"Step (\S+) is left out", output) == left_out
    assert f"all steps except {' and '.join(left_out)}," in (ROOT / "docs/install.md").read_text()
