"""A pytest plug-in for tests with the mark `timed`: those about a time limit on a real clock, which a stall can fail.

They run after all other tests, and only AT_ONCE of them at a time. With `--failures=FILE`, each failure is written
there as `timed ID` or `other ID`; `.ci/test` reads that.
"""

import fcntl
import tempfile
import threading
from collections.abc import Generator, Iterator
from contextlib import contextmanager, nullcontext, suppress
from itertools import cycle
from pathlib import Path
from typing import Any

import pytest

AT_ONCE = 4
SLOTS = pytest.StashKey[Path]()
"""A folder with one lock file for each test that may run."""


def is_timed(item: pytest.Item) -> bool:
    return item.get_closest_marker("timed") is not None


def phase(item: pytest.Item) -> int:
    """Return when a test runs: -1 before the ordinary tests, 0 among them, 1 after them.

    `timed(first=True)` is for a few tests that mostly wait. At the end, the cores would be idle while they do.
    """
    mark = item.get_closest_marker("timed")
    return 0 if mark is None else -1 if mark.kwargs.get("first") else 1


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--failures", type=Path, metavar="FILE", help="append each failed test to this file")


def pytest_configure(config: pytest.Config) -> None:
    if worker := getattr(config, "workerinput", None):
        config.stash[SLOTS] = Path(worker["slots"])
        return
    folder = tempfile.TemporaryDirectory(prefix="dts-timed-")
    config.add_cleanup(folder.cleanup)
    config.stash[SLOTS] = Path(folder.name)
    if file := config.getoption("failures"):
        config.pluginmanager.register(FailureList(file))


@pytest.hookimpl(optionalhook=True)
def pytest_configure_node(node: Any) -> None:
    """xdist calls this before it starts a worker."""
    node.workerinput["slots"] = str(node.config.stash[SLOTS])


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_runtest_protocol(item: pytest.Item) -> Generator[None, object, object]:
    """Wait for a slot before the test's timeout begins."""
    with _slot(item.config.stash[SLOTS]) if is_timed(item) else nullcontext():
        return (yield)


@contextmanager
def _slot(folder: Path) -> Iterator[None]:
    for number in cycle(range(AT_ONCE)):
        with (folder / str(number)).open("w") as file:
            if _locked(file.fileno()):
                yield
                return
        threading.Event().wait(0.02)


def _locked(file: int) -> bool:
    # Unlike `flock`, this lock is not inherited by a fork that outlives the test.
    with suppress(BlockingIOError, PermissionError):
        fcntl.lockf(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        return True
    return False


class FailureList:
    """Writes the file of `--failures`."""

    def __init__(self, file: Path) -> None:
        self._file = file

    def pytest_runtest_logreport(self, report: pytest.TestReport | pytest.CollectReport) -> None:
        if report.failed:
            kind = "timed" if "timed" in getattr(report, "keywords", ()) else "other"
            # xdist adds `@GROUP` to the id.
            test, at, group = report.nodeid.rpartition("@")
            with self._file.open("a") as file:
                file.write(f"{kind} {test if at and ']' not in group else report.nodeid}\n")

    pytest_collectreport = pytest_runtest_logreport
