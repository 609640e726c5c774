"""A backfill of a plain schedule costs no regular time, and drops none of its own."""

import pytest

from common.domain.errors import InvalidSchedule
from tests.common.schedules.conftest import ScheduleHarness


def backfill(harness: ScheduleHarness, first: str, last: str) -> list[str]:
    filled = harness.service.backfill_schedule("job", first, last, "tester").document
    assert filled
    return list(filled["taskIds"])


def running(harness: ScheduleHarness) -> list[str]:
    harness.all_due()
    schedule = harness.service.schedule("job")
    assert schedule
    return list(schedule["running"])


@pytest.mark.parametrize("overlap", ["skip", "queue", "replace"])
def test_a_regular_time_waits_for_the_run_of_a_backfill_and_then_goes_first(
    harness: ScheduleHarness, overlap: str
) -> None:
    harness.at("08:30")
    harness.put(overlap=overlap)
    first, second = backfill(harness, "2027-03-01T01:00Z", "2027-03-01T02:00Z")

    harness.all_due("09:00")

    assert running(harness) == [first]
    harness.store.cancel_runs([first], "tester")
    harness.at("09:01")
    assert running(harness) == ["job.20270301T090000Z"]
    harness.store.cancel_runs(["job.20270301T090000Z"], "tester")
    harness.at("09:02")
    assert running(harness) == [second]


def test_a_backfill_that_does_not_fit_behind_the_others_is_refused_as_a_whole(harness: ScheduleHarness) -> None:
    harness.at("08:30")
    harness.put()
    backfill(harness, "2026-01-01T00:00Z", "2026-02-09T23:00Z")
    second = backfill(harness, "2026-03-01T00:00Z", "2026-04-09T23:00Z")

    with pytest.raises(InvalidSchedule, match="more than 2,000 runs would wait, so none was added"):
        backfill(harness, "2026-05-01T00:00Z", "2026-05-09T23:00Z")

    assert backfill(harness, "2026-03-01T00:00Z", "2026-04-09T23:00Z") == second
