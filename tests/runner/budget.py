"""Adds up recorded times to the minutes that tests take on the reference machine. No clock is read."""

from collections.abc import Collection, Iterable

from tests.runner.parts import is_in
from tests.runner.plan import BUDGET, CHEAP, CORE, CORES, IDLE_LANES, OVERHEAD, QUICK, ROOT, SLICE, SLICES
from tests.runner.times import Entry, Record

UNRECORDED_SECONDS = 3.0
"""What a test file counts for until it is recorded. That is about the processor time of an average file."""
LONG_ROWS = (CHEAP, CORE, SLICE)
"""These rows share one run, so that cheap tests use the cores while timed ones wait."""


def machine_seconds(entry: Entry) -> float:
    """Return how long tests keep the whole machine busy."""
    if entry.kind == "alone":
        return entry.wall
    return entry.processor * OVERHEAD / CORES


def serial_seconds(entry: Entry) -> float:
    """Return how long tests delay the timed tests that follow them."""
    if entry.kind == "timed" and entry.mostly_waits:
        return entry.wall / (1 + IDLE_LANES)
    return entry.wall if entry.kind in ("timed", "alone") else 0.0


def minutes(entries: Iterable[Entry]) -> float:
    """Return the share of these tests in a run that keeps the cores busy."""
    return sum(map(machine_seconds, entries)) / 60


def serial_minutes(entries: Collection[Entry]) -> float:
    """Return how long a run takes even with cores to spare, because some tests run one after another."""
    in_lanes = sum(serial_seconds(entry) for entry in entries if entry.kind == "timed")
    longest = max((entry.wall for entry in entries if entry.is_one_test and entry.kind != "alone"), default=0)
    alone = sum(entry.wall for entry in entries if entry.kind == "alone")
    return (max(in_lanes, longest) + alone) / 60


def entries_in(parts: Collection[str], record: Record) -> list[Entry]:
    return [entry for entry in record.entries if is_in(parts, entry.name, entry.part)]


def test_files() -> set[str]:
    return {file.relative_to(ROOT).as_posix() for file in (ROOT / "tests").rglob("test_*.py")}


def with_unrecorded(record: Record, files: Collection[str]) -> Record:
    """Return the record of exactly these test files. Those that it lacks get an estimate, as cheap tests."""
    new = set(files) - record.files
    estimates = (Entry(file, CHEAP, wall=UNRECORDED_SECONDS, processor=UNRECORDED_SECONDS) for file in new)
    return Record([*(entry for entry in record.entries if entry.file in files), *estimates])


def row_of(part: str) -> str:
    return SLICE if part in SLICES else part


def table(record: Record) -> str:
    """Return the recorded minutes of each part beside its budget."""
    lines = ["minutes  budget  serial  tests  part"]
    for part in (QUICK, CHEAP, CORE, *SLICES):
        entries = entries_in([part], record)
        budget = BUDGET[row_of(part)].minutes
        tests = sum(entry.tests for entry in entries)
        lines.append(f"{minutes(entries):7.1f} {budget:7.1f} {serial_minutes(entries):7.1f} {tests:6}  {part}")
    return "\n".join(lines)
