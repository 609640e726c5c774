"""The gate: no failure is repeated, a missing need is named, and timed tests get a machine that is not overloaded."""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

from dts_tools.lab.ports import LOOPBACK, free_ports
from dts_tools.lab.until import until
from tests.house.runner.small_project import SmallProject
from tests.runner.measuring import read_measurements
from tests.runner.priority import CONTROLLER
from tests.support.doc_pages import ROOT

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

def test_an_orphan_works():
    work = "import os, time\\nif not os.fork():\\n    while time.process_time() < 0.5: pass"
    psutil.Popen([{sys.executable!r}, "-c", work], stdout=-1).communicate()
"""
SHARING_A_FIXTURE = """
@pytest.fixture(scope="module")
def server():
    end = time.process_time() + 0.6
    while time.process_time() < end: pass

@pytest.mark.parametrize("number", range(2))
def test_shares(server, number): pass
"""
CI = (ROOT / ".ci/test", "test")


def run(folder: Path, tests: str, *command: str | Path, options: str = "") -> subprocess.CompletedProcess[str]:
    """Run a command in a project that has these tests and our plug-ins."""
    project = SmallProject(folder, {"test_it.py": HEAD + tests})
    project.write({"Makefile": f"test:\n\t.venv/bin/pytest {options} $(ARGS)\n"})
    return project.run(*command)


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
    tests = "def test_bad(): raise ValueError(6 * 7)\ndef test_cut_off(): time.sleep(600)"
    project = SmallProject(tmp_path, {"test_it.py": HEAD + tests})
    with project.started("-n1") as output:
        until(lambda: "ValueError: 42" in output.read_text(), within=60)
        assert "FAILED test_it.py::test_bad" in output.read_text()


def test_the_times_tell_waiting_from_the_work_of_a_child_process(tmp_path: Path) -> None:
    run(tmp_path, WAITING_AND_WORKING, "make", options="-n1 --times=times.jsonl")
    times = read_measurements(tmp_path / "times.jsonl")
    waits, works = times["test_it.py::test_waits"], times["test_it.py::test_works"]
    assert waits.processor < 0.4 < min(waits.wall, works.processor)
    assert times["test_it.py::test_an_orphan_works"].processor > 0.4


def test_the_tests_of_a_file_share_the_time_of_its_fixture(tmp_path: Path) -> None:
    run(tmp_path, SHARING_A_FIXTURE, "make", options="--times=times.jsonl")
    times = read_measurements(tmp_path / "times.jsonl")
    assert min(times[f"test_it.py::test_shares[{number}]"].processor for number in range(2)) > 0.25
    assert times["test_it.py::test_good"].processor < 0.25


def test_outside_of_ci_each_missing_need_gets_one_line(tmp_path: Path) -> None:
    done = run(tmp_path, WITH_NEEDS, "make", options="-n2")
    assert done.returncode == 0, done.stdout
    assert re.findall("SKIPPED.*", done.stdout) == [
        "SKIPPED 2: no nginx on PATH: apt-get install nginx-light",
        "SKIPPED 1: no bwrap on PATH: apt-get install bubblewrap",
    ]


def test_tests_with_needs_are_long(tmp_path: Path) -> None:
    assert "1 passed, 2 deselected" in run(tmp_path, WITH_NEEDS, "make", options="-m 'not long'").stdout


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
    (tmp_path / "conftest.py").write_text("from tests.runner import priority\npriority.CONTROLLER /= 'missing/cpu'")
    done = run(tmp_path, TIMED, *CI, options="-n3 --dist loadgroup")
    assert done.stdout.endswith("\n4 passed, 0 failed\n"), done.stdout


def test_heavy_tests_run_alone_even_while_the_cores_are_idle(tmp_path: Path) -> None:
    idle = "psutil.cpu_percent = lambda seconds, percpu: [0.0]"
    done = run(tmp_path, idle + TIMED.replace("timed", "timed(alone=True)"), *CI, options="-n3 --dist loadgroup")
    assert done.stdout.endswith("\n4 passed, 0 failed\n"), done.stdout
