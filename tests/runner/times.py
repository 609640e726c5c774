"""The record of how long the tests take, and of the part of the check that each belongs to.

The seconds are those of the reference machine (plan.py). `make record` renews them. A test that the record lacks runs
in every check, so the record may be somewhat out of date.
"""

import functools
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path

import pytest

from tests.runner.plan import CHEAP, QUICK
from tests.runner.quick import is_long

RECORD = Path(__file__).with_name("times.txt")
HEAD = """\
# Written by `make record`. An expensive or timed test has its own line. The others of a file share one for each part.
# part   wall  processor  tests  kind  name
"""
IDLE_SHARE = 0.25
"""A test mostly waits if its processor time is below this share of its wall time."""


@dataclass(frozen=True, slots=True)
class Entry:
    """A line of the record: one test, or the quick or the cheap tests of a file."""

    name: str
    """The id of the test, or the path of the file."""
    part: str
    wall: float
    processor: float
    tests: int = 1
    kind: str = "plain"
    """Which tests may run beside it; see `kind_of` in timed.py."""

    @property
    def file(self) -> str:
        return file_of(self.name)

    @property
    def is_one_test(self) -> bool:
        return self.name != self.file

    @property
    def mostly_waits(self) -> bool:
        return self.processor < IDLE_SHARE * self.wall


class Record:
    """Finds the entries of tests."""

    def __init__(self, entries: Iterable[Entry]) -> None:
        self.entries = sorted(entries, key=lambda entry: (entry.file, entry.name, entry.part))
        self.files = {entry.file for entry in self.entries}
        self._of_tests = {entry.name: entry for entry in self.entries if entry.is_one_test}
        self._of_files = {(entry.name, entry.part): entry for entry in self.entries if not entry.is_one_test}

    def own_entry(self, test: str) -> Entry | None:
        return self._of_tests.get(test)

    def entry(self, item: pytest.Item) -> Entry | None:
        """Return the line of a test, or the one that it shares with others of its file."""
        if not is_long(item):
            return self._of_files.get((file_of(item.nodeid), QUICK))
        return self.own_entry(item.nodeid) or self._of_files.get((file_of(item.nodeid), CHEAP))

    def expected_seconds(self, item: pytest.Item) -> float:
        """Return the wall time of a test. That of a new file is estimated by the mark."""
        if entry := self.entry(item):
            return entry.wall / entry.tests
        return 1.0 if is_long(item) else 0.1

    def write(self, file: Path) -> None:
        file.write_text(HEAD + "".join(map(_line, self.entries)))


@functools.cache
def read_record(file: Path = RECORD) -> Record:
    entries = []
    for line in file.read_text().removeprefix(HEAD).splitlines():
        part, wall, processor, tests, kind, name = line.split(maxsplit=5)
        entries.append(Entry(name, part, float(wall), float(processor), int(tests), kind))
    return Record(entries)


def file_of(test: str) -> str:
    return test.partition("::")[0]


def _line(entry: Entry) -> str:
    return f"{entry.part:5} {entry.wall:6.1f} {entry.processor:6.2f} {entry.tests:4} {entry.kind:7} {entry.name}\n"
