"""A contributor records a small project, plants faults in it, and runs `make test-changed`."""

import shutil
from pathlib import Path

import pytest

from tests.house.runner.small_project import SmallProject
from tests.runner.reach.record import read_reach

pytestmark = pytest.mark.needs("git")

SHOP = """
def total(prices):
    return sum(prices)

def tax(price):
    return price // 10

def discount(price):
    return price // 2
"""
SERVER = """
import selectors, sys, shop

waiting = selectors.DefaultSelector()
waiting.register(sys.stdin, selectors.EVENT_READ)
while waiting.select() and waiting.select():
    print(eval(sys.stdin.readline()), flush=True)
"""
FIXTURES = """
import subprocess, sys, pytest

@pytest.fixture(scope="session")
def ask():
    server = subprocess.Popen([sys.executable, "server.py"], env={}, stdin=-1, stdout=-1, text=True, bufsize=1)
    yield lambda question: server.stdin.write(question + "\\n") and server.stdout.readline().strip()
    server.kill()
"""
FILES = {
    "shop.py": SHOP,
    "server.py": SERVER,
    "tests/conftest.py": FIXTURES,
    "tests/test_reference.py": "def test_works(): assert sum(range(5_000_000))",
    "tests/test_total.py": "import shop\ndef test_total(): assert shop.total([1, 2]) == 3",
    "tests/test_served.py": "def test_served(ask): assert (ask('shop.tax(50)'), ask('shop.total([])')) == ('5', '0')",
    "tests/test_served_later.py": "def test_tax(ask): assert ask('shop.tax(0)') == '0'",
}
ONE_WORKER = (
    "def pytest_xdist_auto_num_workers(): return 1\npytest.hookimpl(tryfirst=True)(pytest_xdist_auto_num_workers)"
)


@pytest.fixture(scope="module")
def recorded(tmp_path_factory: pytest.TempPathFactory) -> Path:
    project = SmallProject(tmp_path_factory.mktemp("recorded"), FILES | {"tests/conftest.py": FIXTURES + ONE_WORKER})
    with (project.folder / "tests/runner/plan.py").open("a") as plan:
        plan.write("REFERENCE_SECONDS = {'tests/test_reference.py': 0.1}\n")
    done = project.python("tests.runner.record")
    assert "Test files recorded: 4." in done.stdout, done.stdout + done.stderr
    project.commit()
    return project.folder


@pytest.fixture
def project(recorded: Path, tmp_path: Path) -> SmallProject:
    project = SmallProject(tmp_path, {})
    shutil.copytree(recorded, tmp_path, dirs_exist_ok=True, ignore=shutil.ignore_patterns(".venv", "__pycache__"))
    return project


def chosen(project: SmallProject) -> set[str]:
    return set((project.folder / "build/changed/chosen.txt").read_text().split())


def test_a_killed_server_without_environment_is_recorded_for_each_file_that_uses_it(recorded: Path) -> None:
    reach = read_reach(recorded / "tests/runner/reach/functions.txt.xz")
    assert {name: reach.tests(bits) for name, bits in reach.bits["shop.py"].items()} == {
        "tax": {"tests/test_served.py", "tests/test_served_later.py"},
        "total": {"tests/test_served.py", "tests/test_total.py"},
    }


def test_a_fault_in_a_child_process_is_found(project: SmallProject) -> None:
    project.replace("shop.py", "// 10", "// 5")
    done = project.python("tests.runner.changed")
    assert (done.returncode, "1 failed, 1 passed" in done.stdout) == (1, True), done.stdout
    assert chosen(project) == {"tests/test_served.py", "tests/test_served_later.py"}


def test_the_printed_command_runs_the_tests_that_did_not_fit(project: SmallProject) -> None:
    project.replace("shop.py", "sum(prices)", "sum(prices, 0)")
    project.write(
        {"tests/runner/times.txt": "quick 1 1 1 plain tests/test_total.py\nquick 600 1 1 plain tests/test_served.py"}
    )
    done = project.python("tests.runner.changed")
    assert (done.returncode, chosen(project)) == (0, {"tests/test_total.py"}), done.stdout
    rest = project.python("pytest", "-vv", done.stdout.rpartition("make test-all ARGS=")[2].strip()).stdout
    assert ("test_served PASSED" in rest, "1 passed" in rest) == (True, True), rest


def test_without_minutes_the_tests_are_only_listed(project: SmallProject) -> None:
    project.replace("shop.py", "sum(prices)", "0")
    (project.folder / "tests/test_empty.py").write_bytes(b"# coding: latin-1\n# caf\xe9")
    done = project.python("tests.runner.changed", "--minutes", "0")
    assert (done.returncode, chosen(project)) == (0, set()), done.stderr
    assert "tests/test_total.py" in (project.folder / "build/changed/rest.txt").read_text()


def test_a_new_test_file_runs_with_each_change_until_it_is_recorded(project: SmallProject) -> None:
    project.write({"tests/test_discount.py": "import shop\ndef test_discount(): assert shop.discount(8) == 4"})
    project.commit()
    project.replace("shop.py", "// 10", "// (5 + 5)")
    project.python("tests.runner.changed")
    assert "tests/test_discount.py" in chosen(project)
    assert "Test files recorded: 1." in project.python("tests.runner.record").stdout
    project.python("tests.runner.changed")
    assert chosen(project) == {"tests/test_served.py", "tests/test_served_later.py"}


def test_commits_count_from_the_given_one(project: SmallProject) -> None:
    project.replace("shop.py", "sum(prices)", "0")
    project.commit()
    nothing = project.python("tests.runner.changed")
    assert (nothing.returncode, "SINCE=HEAD~1" in nothing.stderr) == (1, True)
    assert "FAILED tests/test_total.py" in project.python("tests.runner.changed", "--since", "HEAD~1").stdout


@pytest.mark.parametrize(("since", "message"), [("HEAD", "shop.py:2: expected ':'"), ("mian", "name mian")])
def test_a_mistake_is_named_without_a_traceback(project: SmallProject, since: str, message: str) -> None:
    project.replace("shop.py", "def total(prices):", "def total(prices)")
    done = project.python("tests.runner.changed", "--since", since)
    assert (done.returncode, message in done.stderr, "Traceback" in done.stderr) == (1, True, False), done.stderr
