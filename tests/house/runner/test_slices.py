"""A new record is scaled to the reference machine, and its expensive tests are divided among the slices."""

from collections import Counter
from dataclasses import replace
from random import Random

import pytest

from tests.runner import budget, record
from tests.runner.measuring import Measurement
from tests.runner.plan import SLICE, SLICES
from tests.runner.slices import assign_slices
from tests.runner.times import Entry, Record

PASSED = Measurement("", True, "plain", True, 0, 0, "", 0, 0)


def expensive_tests(seed: int, count: int) -> list[Entry]:
    random = Random(seed)
    entries = []
    for number in range(count):
        processor = 0.3 + random.expovariate(1 / 4)
        name = f"tests/test_{seed}_{number // 4}.py::test_{number}"
        kind = random.choice(["plain", "plain", "timed"])
        entries.append(Entry(name, SLICE, processor * random.uniform(1, 10), processor, kind=kind))
    return entries


def spread(entries: list[Entry]) -> float:
    """Return how far the most loaded slice is above the average, in processor time or in serial time."""
    ratios = []
    for seconds in (budget.machine_seconds, budget.serial_seconds):
        sums = [sum(seconds(entry) for entry in entries if entry.part == part) for part in SLICES]
        ratios.append(max(sums) * len(sums) / sum(sums))
    return max(ratios)


@pytest.mark.parametrize("seed", range(3))
def test_each_test_gets_one_slice_and_the_slices_are_balanced(seed: int) -> None:
    tests = expensive_tests(seed, 600)
    assigned = assign_slices(tests, {})
    assert Counter(entry.name for entry in assigned) == Counter(entry.name for entry in tests)
    assert {entry.part for entry in assigned} == set(SLICES)
    assert spread(assigned) < 1.05


def test_new_tests_move_no_others_to_another_slice() -> None:
    former = {entry.name: entry.part for entry in assign_slices(expensive_tests(1, 600), {})}
    assigned = assign_slices(expensive_tests(1, 600) + expensive_tests(2, 40), former)
    assert {entry.name: entry.part for entry in assigned}.items() >= former.items()
    assert spread(assigned) < 1.05


def test_a_slice_that_has_grown_gives_tests_away() -> None:
    before = assign_slices(expensive_tests(1, 600), {})
    grown = [replace(entry, processor=2 * entry.processor) if entry.part == "3" else entry for entry in before]
    assert spread(grown) > 1.5
    assert spread(assign_slices(grown, {entry.name: entry.part for entry in before})) < 1.05


def test_a_slow_machine_writes_the_same_record(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(record, "REFERENCE_SECONDS", {"a.py": 2, "b.py": 4, "edited.py": 1})

    def recorded(slowness: float) -> list[Entry]:
        work = {"a.py": 2, "b.py": 4, "edited.py": 9, "cheap.py": 0.25, "expensive.py": 8}
        measured = {}
        for file, seconds in work.items():
            processor = seconds * slowness
            is_long = file not in record.REFERENCE_SECONDS
            measured[file] = [
                replace(PASSED, test=f"{file}::t", is_long=is_long, wall=5 + processor, processor=processor)
            ]
        return record.renewed(Record([]), measured, record.scale_of(measured)).entries

    assert recorded(0.5) == recorded(1) == recorded(2)
    assert Entry("cheap.py", "cheap", wall=5.25, processor=0.25) in recorded(2)
    assert Entry("expensive.py::t", "1", wall=13, processor=8) in recorded(0.5)


def test_a_file_with_a_failed_or_missing_test_is_not_recorded() -> None:
    measured = {name: replace(PASSED, test=name) for name in ("whole.py::a", "partly.py::a", "failed.py::a")}
    measured["failed.py::b"] = replace(PASSED, test="failed.py::b", passed=False)
    assert record.whole_files(measured, [*measured, "partly.py::b"]).keys() == {"whole.py"}


def test_unrecorded_files_count_as_cheap_tests_and_deleted_ones_not_at_all() -> None:
    before = Record([Entry("deleted.py", "cheap", wall=600, processor=600)])
    now = budget.with_unrecorded(before, [f"new_{number}.py" for number in range(100)])
    assert budget.minutes(budget.entries_in(["cheap"], now)) == pytest.approx(100 * budget.minutes(now.entries[:1]))
    assert budget.minutes(now.entries[:1]) > 0
    assert "deleted.py" not in now.files
