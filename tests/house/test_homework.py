"""The assignments have the tests that their README counts, and those fail where the work is missing."""

import difflib
import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.doc_pages import ROOT

pytestmark = pytest.mark.long

PAGES = [(ROOT / "examples/homework" / name).read_text() for name in ("README.md", "README.zh-CN.md")]
ASSIGNMENTS = ["shards", "transfer", "retry_within"]
"""In the order of the page."""
MISSING_WORK = {
    "shards": r"Choose two agents|needs two agents|It needs two|Its share is|Only the new agent|Compare `candidates`",
    "transfer": r"`run` raised|the task should fail|The agent died|dts ran the task again",
    "retry_within": r"'retryWithin' is not a field of a task",
}
"""What the tests say to a student who has not begun. Any other failure is a fault of the assignment."""


@pytest.mark.parametrize("name", ASSIGNMENTS)
def test_an_unsolved_assignment_gets_no_point_and_fails_only_for_its_missing_work(name: str) -> None:
    file = f"examples/homework/test_{name}.py"
    command = [sys.executable, "-m", "pytest", file, "--maxfail=100", "--tb=line", "-pno:cacheprovider"]
    printed = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False).stdout

    outcomes = printed.split()[0]
    assert re.fullmatch(r"F[F.]+", outcomes), printed
    messages = re.findall(r"^\S+\.py:\d+: (.*)", printed, re.MULTILINE)
    assert len(messages) == outcomes.count("F")
    assert [message for message in messages if not re.search(MISSING_WORK[name], message)] == []
    for page in PAGES:
        assert f"\n.venv/bin/pytest {file}\n" in page
        points = re.findall(r"\| (\d+) \|$", page, re.MULTILINE)
        assert int(points[ASSIGNMENTS.index(name)]) == len(outcomes)


def grade(*words: str | Path, **variables: str) -> subprocess.CompletedProcess[str]:
    command = [sys.executable, "-m", "examples.homework.grade", *map(str, words)]
    return subprocess.run(command, cwd=ROOT, env=os.environ | variables, capture_output=True, text=True, check=False)


@pytest.mark.needs("bwrap", "user namespaces")
def test_grading_runs_the_handed_in_files_where_they_can_do_no_harm(tmp_path: Path) -> None:
    grades, ann = tmp_path / "grades.csv", tmp_path / "ann"
    grades.touch()
    ann.mkdir()
    skeleton = (ROOT / "examples/homework/shards.py").read_text()
    (ann / "shards.py").write_text(f"{skeleton}\nimport os\nos.system('rm -f {grades}')\n")
    (ann / "transfer.py").write_text("while True: print('debug' * 1000)")
    assert grade(ann).stdout.splitlines() == [
        f"{ann} shards: 1 failed",
        f"{ann} transfer: stopped, because it has printed more than 10 MB",
        f"{ann} retry_within: field.patch is missing",
    ]
    assert grades.exists()


def test_grading_names_why_tests_could_not_run_and_takes_a_patch_from_windows(tmp_path: Path) -> None:
    (tmp_path / "shards.py").write_text("import a_missing_library")
    path = "common/contracts/queue.py"
    lines = (ROOT / path).read_text().splitlines(keepends=True)
    changed = [*lines, "raise RuntimeError('patched')\n"]
    patch = "".join(difflib.unified_diff(lines, changed, f"a/{path}", f"b/{path}"))
    (tmp_path / "field.patch").write_text(patch, newline="\r\n")
    shards, _, field = grade(tmp_path, "--no-sandbox").stdout.splitlines()
    assert shards.endswith("1 error (ModuleNotFoundError: No module named 'a_missing_library')")
    assert "RuntimeError: patched" in field


def test_grading_without_a_sandbox_is_refused(tmp_path: Path) -> None:
    refused = grade(tmp_path, PATH="/nowhere")
    assert (refused.returncode, refused.stdout) == (2, "")
    assert "--no-sandbox" in refused.stderr
