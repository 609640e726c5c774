"""The recorded times of each part fit its budget. These tests read no clock, so a slow machine changes nothing."""

import pytest

from tests.runner import budget
from tests.runner.plan import (
    ADDED_TRIALS,
    BUDGET,
    CHEAP,
    CORE,
    CORE_TRIALS,
    LONGEST_CHECK,
    QUICK,
    REFERENCE_SECONDS,
    REPEATED,
    ROOT,
    SETUP,
    SLICES,
)
from tests.runner.times import Record, read_record

ADVICE = "tests/runner/README.md says what to do about it"


@pytest.fixture(scope="module")
def record() -> Record:
    return budget.with_unrecorded(read_record(), budget.test_files())


@pytest.mark.parametrize("part", [QUICK, CHEAP, CORE, *SLICES])
def test_a_part_fits_its_budget(record: Record, part: str) -> None:
    minutes = budget.minutes(budget.entries_in([part], record))
    new = len(record.files - read_record().files)
    assert minutes <= BUDGET[budget.row_of(part)].minutes, (
        f"The part {part} is over its budget; {ADVICE}. Test files that `make record` has not measured yet: {new}.\n"
        + budget.table(record)
    )


@pytest.mark.parametrize("part", SLICES)
def test_the_tests_that_run_one_after_another_end_with_the_others(record: Record, part: str) -> None:
    minutes = budget.serial_minutes(budget.entries_in([CHEAP, CORE, part], record))
    assert minutes <= sum(BUDGET[row].minutes for row in budget.LONG_ROWS), ADVICE


@pytest.mark.parametrize("part", SLICES)
def test_a_check_with_all_added_trials_ends_within_an_hour(record: Record, part: str) -> None:
    entries = budget.entries_in([CHEAP, CORE, part, *ADDED_TRIALS], record)
    long_tests = max(budget.minutes(entries), budget.serial_minutes(entries))
    assert BUDGET[SETUP].minutes + BUDGET[QUICK].minutes + long_tests <= LONGEST_CHECK, ADVICE


def test_the_plan_names_only_tests_and_paths_that_exist(record: Record) -> None:
    names = tuple(entry.name for entry in record.entries)
    added = [test for trials in ADDED_TRIALS.values() for test in trials.tests]
    beginnings = [*added, *REPEATED, *REFERENCE_SECONDS]
    assert [beginning for beginning in beginnings if not any(name.startswith(beginning) for name in names)] == []
    assert [path for trials in ADDED_TRIALS.values() for path in trials.paths if not (ROOT / path).exists()] == []


def test_the_record_has_the_core_trials_of_the_plan(record: Record) -> None:
    recorded = {entry.name for entry in record.entries if entry.part == CORE}
    assert recorded == set(CORE_TRIALS), "correct CORE_TRIALS, and give the files of these tests to `make record`"
