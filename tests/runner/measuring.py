"""A pytest plug-in that measures each test, for the report of a check and for `make record`.

With `--times=FILE`, the wall time and the processor time of each test and its fixtures are appended to that file. The
processor time lacks that of the servers which all workers share. Without workers, it also lacks that of orphans.

In a run with workers, each failure is printed at once, because a run that is cut off prints no summary.
"""

import json
import os
import shlex
import sys
from collections import defaultdict
from collections.abc import Generator, Sequence
from contextlib import suppress
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from typing import Any

import pytest

from tests.runner.order import module_fixtures
from tests.runner.quick import is_long
from tests.runner.timed import kind_of
from tests.runner.times import file_of

TRACEBACK_CHARACTERS = 3000


@dataclass(frozen=True, slots=True)
class Measurement:
    """One test, as a line of the file of `--times`. Times are in seconds."""

    test: str
    is_long: bool
    kind: str
    passed: bool
    wall: float
    processor: float
    module_fixtures: str
    """Their names. The next two times are the part of the two above that the setup took, if there are any."""
    setup_wall: float
    setup_processor: float


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--times", type=Path, metavar="FILE", help="append the seconds of each test to this file")


def pytest_configure(config: pytest.Config) -> None:
    if file := config.option.times:
        file.parent.mkdir(parents=True, exist_ok=True)
        ancestor = os.getppid() if hasattr(config, "workerinput") else os.getpid()
        config.pluginmanager.register(Stopwatch(file.absolute(), ancestor))
    # The workers of xdist send their reports to the main process.
    if config.getoption("numprocesses", None) and not hasattr(config, "workerinput"):
        config.pluginmanager.register(InstantFailures())


@pytest.hookimpl(optionalhook=True)
def pytest_xdist_setupnodes(config: pytest.Config, specs: Sequence[Any]) -> None:
    """Give each worker a parent of its own."""
    if config.option.times:
        for spec in specs:
            spec.python = shlex.join([sys.executable, "-I", "-S", str(Path(__file__).with_name("reaper.py"))])


class Stopwatch:
    """Appends a `Measurement` to a file after each test that this process runs."""

    def __init__(self, file: Path, ancestor: int) -> None:
        """The processor time is that of the process `ancestor` and its descendants."""
        self._file = file
        self._ancestor = ancestor
        self._reports: list[pytest.TestReport] = []
        self._before = 0.0
        self._after_setup = 0.0
        self._strangers: set[str] = set()
        """The pids of other families. To read their files after each test would take longer than most tests."""

    def pytest_collection_finish(self) -> None:
        self._before = self._processor_seconds()

    @pytest.hookimpl(wrapper=True, tryfirst=True)
    def pytest_runtest_makereport(self, item: pytest.Item) -> Generator[None, pytest.TestReport, object]:
        report = yield
        self._reports.append(report)
        if report.when == "setup":
            self._after_setup = self._processor_seconds() if module_fixtures(item) else self._before
        if report.when == "teardown":
            now = self._processor_seconds()
            with self._file.open("a") as file:
                file.write(json.dumps(asdict(self._measurement(item, now))) + "\n")
            self._before = now
            self._reports = []
        return report

    def _measurement(self, item: pytest.Item, now: float) -> Measurement:
        fixtures = module_fixtures(item)
        # The sum falls if a process leaves the family, or ends while the files are read.
        setup_processor = max(0.0, self._after_setup - self._before)
        return Measurement(
            test=item.nodeid,
            is_long=is_long(item),
            kind=kind_of(item),
            passed=all(report.passed for report in self._reports),
            wall=sum(report.duration for report in self._reports),
            processor=setup_processor + max(0.0, now - self._after_setup),
            module_fixtures=" ".join(fixtures),
            setup_wall=self._reports[0].duration if fixtures else 0.0,
            setup_processor=setup_processor,
        )

    def _processor_seconds(self) -> float:
        """Return the time of the ancestor, of its ended children, and of its running descendants."""
        running = set(filter(str.isdigit, os.listdir("/proc")))  # noqa: PTH208 - this runs after each test
        children, ticks = defaultdict(list), {}
        for pid in running - self._strangers:
            with suppress(OSError), open(f"/proc/{pid}/stat", "rb", buffering=0) as stat:  # noqa: PTH123
                fields = stat.read().rpartition(b")")[2].split()
                if fields:
                    children[fields[1].decode()].append(pid)
                    ticks[pid] = sum(map(int, fields[11:15]))
        family = [str(self._ancestor)]
        for member in family:
            family.extend(children[member])
        self._strangers = running.difference(family)
        return sum(ticks[member] for member in family) / os.sysconf("SC_CLK_TCK")


class InstantFailures:
    """Prints a failed test with the end of its traceback."""

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        if report.failed:
            sys.stdout.write(f"\nFAILED {report.nodeid}\n{report.longreprtext[-TRACEBACK_CHARACTERS:]}\n")
            sys.stdout.flush()


def read_measurements(file: Path) -> dict[str, Measurement]:
    """Return the last measurement of each test in a file of `--times`.

    The first test with a module's fixture waits for it on behalf of all, so they get equal shares of their setups.
    """
    lines = (Measurement(**json.loads(line)) for line in file.read_text().splitlines())
    sharing: defaultdict[tuple[str, str], list[Measurement]] = defaultdict(list)
    for measured in {line.test: line for line in lines}.values():
        sharing[file_of(measured.test), measured.module_fixtures].append(measured)
    return {measured.test: measured for group in sharing.values() for measured in _with_equal_setups(group)}


def _with_equal_setups(group: list[Measurement]) -> list[Measurement]:
    wall = sum(measured.setup_wall for measured in group) / len(group)
    processor = sum(measured.setup_processor for measured in group) / len(group)
    return [
        replace(
            measured,
            wall=measured.wall - measured.setup_wall + wall,
            processor=measured.processor - measured.setup_processor + processor,
            setup_wall=wall,
            setup_processor=processor,
        )
        for measured in group
    ]
