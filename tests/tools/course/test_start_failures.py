"""What a learner reads if a program does not even start."""

import shlex
import sys
from contextlib import closing
from pathlib import Path

import pytest

from dts_tools.course import programs
from dts_tools.course.check_run import CheckRun
from dts_tools.course.early_exit import explain_early_exit
from dts_tools.course.folder import BadFolder, StudentFolder
from dts_tools.course.servers import Servers
from dts_tools.course.student_programs import CheckFailed

pytestmark = pytest.mark.long


@pytest.mark.parametrize(
    ("command", "code", "found"),
    [
        ("pyton agent.py", 127, ("missing", "")),
        ("python agent.py", 1, ("crashed", "")),
        ("python agent.py", 0, ("ended", "")),
        ("sh 'my agent.sh'", 2, ("windows", "my agent.sh")),
        ("node my agent.js", 1, ("space", "my agent.js")),
        ("./agent.py", 127, ("windows", "./agent.py")),
    ],
)
def test_an_early_end_has_a_reason(tmp_path: Path, command: str, code: int, found: tuple[str, str]) -> None:
    (tmp_path / "my agent.sh").write_bytes(b"while true; do\r\n:\r\ndone\r\n")
    (tmp_path / "my agent.js").touch()
    (tmp_path / "agent.py").write_bytes(b"#!/usr/bin/env python3\r\nprint(1)\r\n")
    assert explain_early_exit(command, tmp_path, code) == found


@pytest.mark.parametrize(
    ("program", "claim"), [("import time; time.sleep(99)", "silent"), ("import nothing", "crashed")]
)
def test_a_program_that_never_connects_is_not_waited_for(
    redis_only: Servers, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, program: str, claim: str
) -> None:
    monkeypatch.setattr(programs, "IDLE", 0.5)
    commands = {"agent": f"{shlex.quote(sys.executable)} -c '{program}'"}
    with closing(CheckRun(redis_only, commands, tmp_path)) as trial, pytest.raises(CheckFailed) as wrong:
        trial.start()
    assert wrong.value.claim == claim


def test_a_learn_toml_from_windows_is_read(tmp_path: Path) -> None:
    (tmp_path / "learn.toml").write_bytes(b'\xef\xbb\xbfagent = "python agent.py"\r\n')
    assert StudentFolder(tmp_path).commands() == {"agent": "python agent.py"}
    (tmp_path / "learn.toml").write_text('agent = "python agent.py"', encoding="utf-16")
    assert StudentFolder(tmp_path).commands() == {"agent": "python agent.py"}
    (tmp_path / "learn.toml").write_text('agent = "python 执行节点.py"', encoding="gbk")
    with pytest.raises(BadFolder, match="UTF-8") as bad:
        StudentFolder(tmp_path).commands()
    assert "请用该编码" in str(bad.value.translated("zh-CN"))
