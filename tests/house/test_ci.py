"""The gate: no failure is repeated, a missing need is named, and timed tests get a machine that is not overloaded."""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

from dts_tools.lab.ports import LOOPBACK, free_ports
from tests.support.doc_pages import ROOT
from tests.support.durations import read_times
from tests.support.priority import CONTROLLER
from tests.support.recorded_times import Times, part_of, read_record, record_text

pytestmark = pytest.mark.long

HEAD = """
import pathlib, psutil, pytest, shutil, time

# The machine has no programs, and is always busy.
shutil.which = lambda _, **_options: None
psutil.cpu_percent = lambda seconds, percpu: time.sleep(seconds) or [100.0]

def fail_first(times):
    with open("runs", "a") as runs:
        runs.write("x")
    assert len(pathlib.Path("runs").read_text()) > times

def test_good(): pass
"""
TIMED = """
@pytest.mark.timed
@pytest.mark.parametrize("number", range(3))
def test_slow(number):
    pathlib.Path("running").touch(exist_ok=False)
    time.sleep(1.5)
    pathlib.Path("running").unlink()
"""
NAMING_GROUPS = """
def write_groups(name): pathlib.Path(name).write_text(pathlib.Path("/proc/self/cgroup").read_text())

@pytest.mark.timed
def test_timed(): write_groups("timed")

def test_other(): write_groups("other")
"""
WITH_NEEDS = """
@pytest.mark.needs("nginx")
def test_proxy(): pass

@pytest.mark.needs("nginx", "bwrap")
def test_both(): pass
"""
WAITING_AND_WORKING = f"""
def test_waits(): time.sleep(0.5)

def test_works():
    psutil.Popen([{sys.executable!r}, "-c", "import time\\nwhile time.process_time() < 0.5: pass"]).wait()
"""
CI = (ROOT / ".ci/test", "test")


def run(folder: Path, tests: str, *command: str | Path, options: str = "") -> subprocess.CompletedProcess[str]:
    """Run a command in a project that has these tests and our plug-ins."""
    (folder / "test_it.py").write_text(HEAD + tests)
    plugins = " ".join(
        f"-ptests.support.{name}" for name in ("needs", "selection", "timed", "recorded_times", "durations")
    )
    (folder / "pytest.ini").write_text(
        f"[pytest]\naddopts = -q {plugins} -pxdist.plugin\nmarkers = timed\n needs\n long\n exhaustive"
    )
    (folder / ".venv").symlink_to(sys.prefix)
    (folder / "Makefile").write_text(f"test:\n\t.venv/bin/pytest {options} $(ARGS)\n")
    environ = {"PATH": os.environ["PATH"], "PYTHONPATH": str(ROOT), "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    return subprocess.run(command, cwd=folder, env=environ, capture_output=True, text=True, check=False)


@pytest.mark.parametrize(
    ("test", "message"),
    [
        ("@pytest.mark.timed\ndef test_rare(): fail_first(1)", "make test failed"),
        ("def test_left_out(): fail_first(0); pytest.skip()", "tests were left out"),
        ("def test_stopped(): fail_first(0); raise KeyboardInterrupt", "make test failed"),
        (f"def test_other(): fail_first(0){WITH_NEEDS}", "make test failed"),
    ],
    ids=["fails once", "skipped", "interrupted", "lacks a need"],
)
def test_ci_fails_and_repeats_nothing(tmp_path: Path, test: str, message: str) -> None:
    done = run(tmp_path, test, *CI)
    assert (done.returncode, (tmp_path / "runs").read_text()) == (1, "x")
    assert message in done.stderr


def test_a_run_that_is_cut_off_has_named_its_failures(tmp_path: Path) -> None:
    tests = "def test_bad(): raise ValueError(6 * 7)\ndef test_cut_off(): psutil.Process().kill()"
    printed = run(tmp_path, tests, *CI).stdout
    assert "FAILED test_it.py::test_bad" in printed
    assert "ValueError: 42" in printed


def test_the_times_tell_waiting_from_the_work_of_a_child_process(tmp_path: Path) -> None:
    run(tmp_path, WAITING_AND_WORKING, "make", options="--times=times.txt")
    times = read_times(tmp_path / "times.txt")
    waits, works = times["test_it.py::test_waits"], times["test_it.py::test_works"]
    assert waits.processor < 0.4 < min(waits.wall, works.processor)


def test_the_parts_of_the_tests_take_about_the_same_time(tmp_path: Path) -> None:
    seconds = {"a.py::test_a[1]": 20, "a.py::test_a[2]@group": 30, "b.py::test_b": 30, "c.py::test_c": 1}
    (record := tmp_path / "record").write_text(record_text({test: Times(wall, 1, 1) for test, wall in seconds.items()}))
    assert read_record(record)["a.py::test_a"] == Times(50, 2, 2)
    assert [part_of(file, 2, record) for file in ("a.py", "b.py", "c.py")] == [1, 2, 2]


def test_a_file_that_the_record_lacks_runs_in_exactly_one_part(tmp_path: Path) -> None:
    outputs = []
    for part in ("1/2", "2/2"):
        (folder := tmp_path / part[0]).mkdir()
        outputs.append(run(folder, "", "make", options=f"--part={part}").stdout)
    assert sum("1 passed" in output for output in outputs) == 1


def test_outside_of_ci_each_missing_need_gets_one_line(tmp_path: Path) -> None:
    done = run(tmp_path, WITH_NEEDS, "make", options="-n2")
    assert done.returncode == 0, done.stdout
    assert re.findall("SKIPPED.*", done.stdout) == [
        "SKIPPED 2: no nginx on PATH: apt-get install nginx-light",
        "SKIPPED 1: no bwrap on PATH: apt-get install bubblewrap",
    ]


def test_tests_with_needs_and_exhaustive_ones_are_long(tmp_path: Path) -> None:
    seeds = "[1, pytest.param(2, marks=pytest.mark.exhaustive)]"
    tests = WITH_NEEDS + f"@pytest.mark.parametrize('seed', {seeds})\ndef test_more(seed): pass"
    assert "2 passed, 3 deselected" in run(tmp_path, tests, "make", options="-m 'not long'").stdout


def test_a_function_that_ci_would_never_run_is_refused(tmp_path: Path) -> None:
    done = run(tmp_path, "@pytest.mark.exhaustive\ndef test_rare(): pass", "make")
    assert (done.returncode, "CI would never run test_rare" in done.stdout) == (2, True)


@pytest.mark.parametrize(
    ("instead", "code"),
    [
        ("test_it.py::test_short", 0),
        ("test_it.py::test_gone", 2),
        ("gone.py::test_short", 2),
        ("test_it.py::test_rare", 2),
    ],
)
def test_only_a_test_that_ci_runs_can_replace_a_trial(tmp_path: Path, instead: str, code: int) -> None:
    tests = f"def test_short(): pass\n@pytest.mark.exhaustive(instead={instead!r})\ndef test_rare(): pass"
    done = run(tmp_path, tests, "make")
    assert (done.returncode, "CI would never run test_rare" in done.stdout) == (code, bool(code))


def test_a_misspelled_need_does_not_just_remove_its_test(tmp_path: Path) -> None:
    done = run(tmp_path, WITH_NEEDS.replace("bwrap", "bwarp"), "make", options="-n2 -m 'not long'")
    assert (done.returncode, "unknown need 'bwarp'" in done.stdout + done.stderr) == (2, True)


def test_the_tests_ignore_the_users_server_proxy_and_temporary_folder(tmp_path: Path) -> None:
    (temporary := tmp_path / ("long " * 20)).mkdir()
    closed = f"http://{LOOPBACK}:{next(free_ports())}"
    environ = {"PATH": os.environ["PATH"], "TMPDIR": str(temporary), "http_proxy": closed, "DTS_API_URL": closed}
    tests = ("tests/stage5/access/login/test_device_flow.py", "tests/stage5/access/trust/test_receivers.py")
    command = [sys.executable, "-m", "pytest", "-n1", "-m", "not long", f"--basetemp={tmp_path}/base", *tests]
    done = subprocess.run(command, cwd=ROOT, env=environ, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout


@pytest.mark.needs("root")
def test_timed_tests_get_the_processor_first_where_the_kernel_allows_it(tmp_path: Path) -> None:
    done = run(tmp_path, NAMING_GROUPS, *CI, options="-n2 --dist loadgroup")
    assert done.stdout.endswith("\n3 passed, 0 failed\n"), done.stdout
    timed, other = (tmp_path / "timed").read_text(), (tmp_path / "other").read_text()
    has_groups = os.access(CONTROLLER, os.W_OK)
    assert timed == (re.sub("/other$", "/timed", other, flags=re.MULTILINE) if has_groups else other)
    assert (timed != other) == has_groups


def test_on_a_busy_machine_without_priorities_timed_tests_run_alone(tmp_path: Path) -> None:
    (tmp_path / "conftest.py").write_text("from tests.support import priority\npriority.CONTROLLER /= 'missing/cpu'")
    done = run(tmp_path, TIMED, *CI, options="-n3 --dist loadgroup")
    assert done.stdout.endswith("\n4 passed, 0 failed\n"), done.stdout
    assert re.search(r" 4  all\n\nseconds  processor  tests  the 30 slowest tests\n(.*test_.*\n){4}", done.stdout)


def test_heavy_tests_run_alone_even_while_the_cores_are_idle(tmp_path: Path) -> None:
    idle = "psutil.cpu_percent = lambda seconds, percpu: [0.0]"
    done = run(tmp_path, idle + TIMED.replace("timed", "timed(alone=True)"), *CI, options="-n3 --dist loadgroup")
    assert done.stdout.endswith("\n4 passed, 0 failed\n"), done.stdout
