"""A pytest plug-in that says where the time of the tests goes.

With `--times=FILE`, the seconds of each test are appended to that file, with those of its fixtures. Then this prints
the seconds of each folder, and the slowest tests:

    python -m tests.support.durations FILE

Tests run side by side, so the sum of their seconds is several times the time of the run.
With that option, each failure is also printed at once, because a run that is cut off prints no summary.
"""

import sys
from collections import Counter
from pathlib import Path

import pytest

SLOWEST = 30
TRACEBACK_CHARACTERS = 3000


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--times", type=Path, metavar="FILE", help="append the seconds of each test to this file")


def pytest_configure(config: pytest.Config) -> None:
    # The workers of xdist send their reports to the main process.
    if (file := config.getoption("times")) and not hasattr(config, "workerinput"):
        config.pluginmanager.register(TimeList(file))
        config.pluginmanager.register(InstantFailures())


class TimeList:
    """Writes the file of `--times`. A line has the seconds of one phase of a test, and the test's id."""

    def __init__(self, file: Path) -> None:
        self._file = file

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        with self._file.open("a") as file:
            file.write(f"{report.duration:.3f} {report.nodeid}\n")


class InstantFailures:
    """Prints a failed test with the end of its traceback."""

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        if report.failed:
            sys.stdout.write(f"\nFAILED {report.nodeid}\n{report.longreprtext[-TRACEBACK_CHARACTERS:]}\n")
            sys.stdout.flush()


def summary(lines: list[str]) -> str:
    """Return the tables for the lines of a file of `--times`."""
    tests: Counter[str] = Counter()
    for line in lines:
        seconds, _, test = line.partition(" ")
        tests[test] += float(seconds)
    folders: Counter[str] = Counter()
    counts: Counter[str] = Counter()
    for test, seconds in tests.items():
        folder = str(Path(test.partition("::")[0]).parent)
        folders[folder] += seconds
        counts[folder] += 1
    return "\n".join(
        [
            "seconds  tests  folder",
            *(f"{seconds:7.0f}  {counts[folder]:5}  {folder}" for folder, seconds in folders.most_common()),
            f"{tests.total():7.0f}  {len(tests):5}  all",
            "",
            f"seconds  the {SLOWEST} slowest tests",
            *(f"{seconds:7.1f}  {test}" for test, seconds in tests.most_common(SLOWEST)),
        ]
    )


if __name__ == "__main__":
    sys.stdout.write(summary(Path(sys.argv[1]).read_text().splitlines()) + "\n")
