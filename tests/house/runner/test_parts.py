"""Each test runs in exactly one part, and a check chooses its parts by the turn and by the changed paths."""

import re
from dataclasses import replace
from pathlib import Path

import pytest

from tests.house.runner.small_project import SmallProject
from tests.runner.check import TURN, parts_of_this_turn, report
from tests.runner.measuring import Measurement
from tests.runner.plan import CORE_TRIALS, ROOT, SLICES
from tests.runner.times import Entry, Record, read_record

TESTS = """
import pytest

def test_quick(): pass

@pytest.mark.long
@pytest.mark.parametrize("case", ["cheap", "in 2", "in 5", "new"])
def test_long(case): pass
"""
IMAGE = "tests/stage5/deploy/test_image.py"


@pytest.mark.long
@pytest.mark.parametrize(
    ("parts", "tests"),
    [
        ("quick", ["test_quick"]),
        ("cheap", ["test_long[cheap]", "test_long[new]"]),
        ("2", ["test_long[in 2]"]),
        ("core,1,3,4,6", []),
        ("2,image", ["test_long[in 2]", "test_long[in 5]"]),
    ],
)
def test_a_part_has_its_recorded_tests_and_a_new_test_is_in_no_slice(tmp_path: Path, parts: str, tests: list) -> None:
    project = SmallProject(tmp_path, {IMAGE: TESTS})
    entries = [Entry(f"{IMAGE}::test_long[in {part}]", part, 1, 1) for part in "25"]
    Record(entries).write(tmp_path / "tests/runner/times.txt")
    listed = project.python("pytest", "--collect-only", f"--parts={parts}").stdout
    assert re.findall("::(.*)", listed) == tests


@pytest.mark.long
def test_an_unknown_part_is_refused(tmp_path: Path) -> None:
    done = SmallProject(tmp_path, {}).python("pytest", "--parts=cheap,7")
    assert (done.returncode, "there is no part '7'" in done.stderr) == (4, True)


@pytest.mark.needs("git")
def test_a_turn_has_one_slice_and_the_trials_of_the_paths_that_it_has_changed(tmp_path: Path) -> None:
    project = SmallProject(tmp_path, {TURN: "5\n"})
    project.commit()
    project.write({TURN: "6\n", "uv.lock": ""})
    project.commit()
    project.write({"stage5_ops/migrations/ten.py": ""})
    project.commit()
    project.write({"stage5_ops/deploy/Dockerfile": ""})
    assert parts_of_this_turn(tmp_path) == ["cheap", "core", "6", "upgrades", "image", "lowest"]
    project.commit()
    project.write({TURN: "7\n"})
    project.commit()
    assert parts_of_this_turn(tmp_path) == ["cheap", "core", "1"]


def test_github_runs_each_slice() -> None:
    workflow = (ROOT / ".github/workflows/ci.yml").read_text()
    assert f"slice: [{', '.join(SLICES)}]" in workflow
    assert {entry.part for entry in read_record().entries} == {"quick", "cheap", "core", *SLICES}


def test_the_report_divides_the_long_run_among_its_rows() -> None:
    in_slice = next(entry.name for entry in read_record().entries if entry.part == "2")
    added = next(entry.name for entry in read_record().entries if entry.part == "3")
    seconds = {"tests/test_new.py::test_it": 40, CORE_TRIALS[0]: 20, in_slice: 30, added: 10}
    passed = Measurement("", True, "plain", True, 0, 0, "", 0, 0)
    tests = {name: replace(passed, test=name, processor=processor) for name, processor in seconds.items()}
    table = report(tests, ["cheap", "core", "2", "image"], {"whole": 1200, "quick": 180, "long": 600})
    assert re.findall(r"(?m)^ +(\d+\.\d) .*  (\w.*)$", table.partition("budget")[2]) == [
        ("7.0", "installs, static checks, demo, docs"),
        ("3.0", "make test, as a newcomer"),
        ("4.0", "cheap long tests"),
        ("2.0", "core trials"),
        ("3.0", "one slice (number 2)"),
        ("1.0", "trials for changed paths: image"),
        ("20.0", "the whole check"),
    ]
