"""Lines have a priority if, and only if, they go to the journal of systemd."""

import json
import os
import subprocess
import sys
from pathlib import Path

PROGRAM = """
import logging, sys
from common.process import logs
logs.to_stderr("debug", sys.argv[1])
for level in (10, 20, 25, 30, 40):
    logging.log(level, "two\\n<0>lines")
raise RuntimeError("the end")
"""
PRIORITIES = ["<7>", "<6>", "<6>", "<4>", "<3>", "<2>"]


def logged(form: str, file: Path, journal: Path) -> list[str]:
    with file.open("w") as stderr:
        status = journal.stat()
        env = os.environ | {"JOURNAL_STREAM": f"{status.st_dev}:{status.st_ino}"}
        subprocess.run([sys.executable, "-c", PROGRAM, form], env=env, stderr=stderr, check=False)
    return file.read_text().splitlines()


def test_each_line_of_a_stack_trace_has_the_priority_of_its_event(tmp_path: Path) -> None:
    lines = logged("text", tmp_path / "log", journal=tmp_path / "log")
    assert [line[:3] for line in lines[:6]] == PRIORITIES
    assert {line[:7] for line in lines[6:]} == {"<2>    "}


def test_json_follows_the_priority(tmp_path: Path) -> None:
    lines = logged("json", tmp_path / "log", journal=tmp_path / "log")
    assert [line[:3] for line in lines] == PRIORITIES
    assert "the end" in json.loads(lines[-1][3:])["exception"]


def test_a_service_that_logs_to_a_file_writes_no_priorities(tmp_path: Path) -> None:
    lines = logged("json", tmp_path / "log", journal=tmp_path)
    assert [line[0] for line in lines] == ["{"] * len(PRIORITIES)
