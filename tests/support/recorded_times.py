"""A pytest plug-in that knows how long the tests took in a recorded run. Long ones start first.

`--part=2/3` runs the second third of the test files, by their recorded time. `python -m tests.support.durations
FILE --record` renews the record. A test that it lacks still runs, so the record may be somewhat out of date.
"""

import functools
import re
import zlib
from collections import defaultdict
from collections.abc import Mapping
from pathlib import Path
from typing import NamedTuple

import pytest

RECORD = Path(__file__).parents[1] / "recorded_times.txt"
HEAD = """\
# The seconds of the tests on two cores: wall time, processor time, and the number of cases.
# A file's line has all its tests. Functions that took at least two seconds have a line below it.
# tests/support/recorded_times.py says how to renew this file.
"""
LISTED_FROM = 2.0


class Times(NamedTuple):
    """The seconds of some tests, which are counted in `cases`."""

    wall: float = 0.0
    processor: float = 0.0
    cases: int = 0

    def plus(self, other: Times) -> Times:
        return Times(self.wall + other.wall, self.processor + other.processor, self.cases + other.cases)


def record_text(tests: Mapping[str, Times]) -> str:
    """Return the compact form of the times of a run, which are given by the ids of its tests."""
    files: defaultdict[str, defaultdict[str, Times]] = defaultdict(lambda: defaultdict(Times))
    for test, times in tests.items():
        file, function = _file_and_function(test)
        files[file][function] = files[file][function].plus(times)
    lines = []
    for file, functions in sorted(files.items()):
        lines.append(_line(functools.reduce(Times.plus, functions.values()), file))
        listed = {name: times for name, times in functions.items() if times.wall >= LISTED_FROM}
        lines += [_line(times, f"  {name}") for name, times in sorted(listed.items())]
    return HEAD + "".join(lines)


@functools.cache
def read_record(record: Path = RECORD) -> dict[str, Times]:
    """Return the times of files, and of functions by names like tests/test_a.py::test_b."""
    found = {}
    file = ""
    for line in record.read_text().removeprefix(HEAD).splitlines():
        wall, processor, cases, name = line.split()
        if name.endswith(".py"):
            file = name
        key = name if name == file else f"{file}::{name}"
        found[key] = Times(float(wall), float(processor), int(cases))
    return found


def expected_seconds(item: pytest.Item) -> float:
    """Return how long a test will take. That of a new file is estimated by its time limit, or by its mark."""
    record = read_record()
    file, function = _file_and_function(item.nodeid)
    if times := record.get(f"{file}::{function}"):
        return times.wall / times.cases
    if (limit := item.get_closest_marker("timeout")) and limit.args:
        return float(limit.args[0]) / 10
    if times := record.get(file):
        return min(times.wall / times.cases, LISTED_FROM)
    return 1.0 if item.get_closest_marker("long") else 0.1


def part_of(file: str, parts: int, record: Path = RECORD) -> int:
    """Return the part that a test file belongs to, from 1 on."""
    return _parts_of_files(parts, record).get(file) or 1 + zlib.crc32(file.encode()) % parts


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--part", type=_part_and_parts, metavar="N/ALL", help="run only this part of the test files")


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    if not (config.option.part and collection_path.match("test_*.py")):
        return None
    part, parts = config.option.part
    file = collection_path.relative_to(config.rootpath).as_posix()
    return True if part_of(file, parts) != part else None


@functools.cache
def _parts_of_files(parts: int, record: Path) -> dict[str, int]:
    """Give each file, the longest first, to the part that has the least work so far."""
    seconds = {name: times.wall for name, times in read_record(record).items() if "::" not in name}
    work = dict.fromkeys(range(1, parts + 1), 0.0)
    found = {}
    for file in sorted(seconds, key=seconds.__getitem__, reverse=True):
        found[file] = min(work, key=work.__getitem__)
        work[found[file]] += seconds[file]
    return found


def _part_and_parts(text: str) -> tuple[int, int]:
    found = re.fullmatch(r"(\d+)/(\d+)", text)
    if not (found and 1 <= int(found[1]) <= int(found[2])):
        raise pytest.UsageError(f"--part={text}: write the number of a part and of all parts, like --part=2/3")
    return int(found[1]), int(found[2])


def _file_and_function(test: str) -> tuple[str, str]:
    """xdist appends the group of a test to its id, after `@`."""
    file, _, name = test.partition("::")
    return file, re.split(r"[\[@]", name)[0]


def _line(times: Times, name: str) -> str:
    return f"{times.wall:6.1f} {times.processor:6.1f} {times.cases:4} {name}\n"
