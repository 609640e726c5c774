"""`.ci/test` repeats only failed tests with the mark `timed`, and only few of those run at once."""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.doc_pages import ROOT
from tests.support.timed import AT_ONCE

TESTS = """
import os, pathlib, pytest

def fail_first(times):
    with open("runs", "a") as runs:
        runs.write("x")
    assert len(pathlib.Path("runs").read_text()) > times

def test_good(): pass
"""
SLOW = """
import pathlib, pytest, time

@pytest.mark.timed
@pytest.mark.parametrize("number", range(5))
def test_slow(number):
    own = pathlib.Path(f"running-{number}")
    own.touch()
    time.sleep(0.5)
    print(len(list(pathlib.Path().glob("running-*"))), file=open("seen", "a"), flush=True)
    own.unlink()
"""


def ci(folder: Path, tests: str, options: str = "") -> "subprocess.CompletedProcess[str]":
    (folder / "test_it.py").write_text(tests)
    (folder / "pytest.ini").write_text(
        "[pytest]\naddopts = -q -ptests.support.timed -ptests.support.durations -pxdist.plugin\nmarkers = timed"
    )
    program = Path(sys.executable).with_name("pytest")
    (folder / "Makefile").write_text(f"test:\n\t{program} {options} $(ARGS)\n")
    environ = {"PATH": os.environ["PATH"], "PYTEST": str(program), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    environ["PYTHONPATH"] = str(ROOT)
    command = [ROOT / ".ci/test", "test"]
    return subprocess.run(command, cwd=folder, env=environ, capture_output=True, text=True, check=False)


@pytest.mark.long
def test_a_timed_test_that_passes_alone_is_named_in_the_last_lines(tmp_path: Path) -> None:
    test = "@pytest.mark.timed\n@pytest.mark.xdist_group('a')\n@pytest.mark.parametrize('_', ['b@c d'])\n"
    done = ci(tmp_path, f"{TESTS}{test}def test_rare(_): fail_first(1)", "-n1 --dist loadgroup")
    assert done.returncode == 0, done.stdout
    assert done.stdout.endswith("find out why: test_it.py::test_rare[b@c d]\n2 passed, 0 failed\n")


@pytest.mark.long
@pytest.mark.parametrize(
    ("test", "runs", "message"),
    [
        ("@pytest.mark.timed\ndef test_bad(): fail_first(2)", "xx", "failed twice: test_it.py::test_bad"),
        ("def test_rare(): fail_first(1)", "x", "other test_it.py::test_rare"),
        ("def test_left_out(): fail_first(0); pytest.skip()", "x", "tests were left out"),
        ("@pytest.mark.timed\ndef test_a(): fail_first(1)\ndef test_b(): raise KeyboardInterrupt", "x", "ended early"),
    ],
    ids=["twice", "not timed", "skipped", "interrupted"],
)
def test_everything_else_fails(tmp_path: Path, test: str, runs: str, message: str) -> None:
    done = ci(tmp_path, TESTS + test)
    assert (done.returncode, (tmp_path / "runs").read_text()) == (1, runs)
    assert message in done.stderr


@pytest.mark.long
def test_only_few_timed_tests_run_at_once(tmp_path: Path) -> None:
    done = ci(tmp_path, SLOW, "-n5")
    assert done.stdout.endswith("CI: no test was repeated\n5 passed, 0 failed\n")
    assert re.search(
        r"^ +[1-9]\d* +5  all\n\nseconds  the 30 slowest tests\n(.*test_slow.*\n){5}", done.stdout, re.MULTILINE
    )
    assert max(map(int, (tmp_path / "seen").read_text().split())) <= AT_ONCE
