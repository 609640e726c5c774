"""The assignments of docs/homework.md have the tests that the page counts, and those fail where the work is missing."""

import re
import subprocess
import sys

import pytest

from tests.support.doc_pages import ROOT

pytestmark = pytest.mark.long

PAGES = [(ROOT / "docs" / name).read_text() for name in ("homework.md", "homework.zh-CN.md")]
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
