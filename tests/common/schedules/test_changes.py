"""A change of a schedule loses no time that is due."""

from tests.common.schedules.conftest import ScheduleHarness

LONGER = {"content": "true", "timeout": 7200}


def test_waiting_times_run_with_the_new_definition(harness: ScheduleHarness) -> None:
    harness.put(catchUp="all")
    harness.all_due("03:30")
    harness.put(catchUp="all", task=LONGER)
    assert harness.breaches() == []
    for clock in ("01:00", "02:00"):
        harness.ends(clock)
        harness.now += 5
        harness.all_due()
    assert harness.became() == {"fired": ["01:00", "02:00", "03:00"]}
    task = harness.store.get("job.20270301T020000Z")
    assert task
    assert task.spec.timeout == 7200


def test_times_that_no_scheduler_has_seen_are_caught_up(harness: ScheduleHarness) -> None:
    harness.put()
    harness.at("02:30")
    harness.put(task=LONGER)
    harness.all_due()
    assert harness.became() == {"missed": ["01:00"], "fired": ["02:00"]}


def test_new_times_do_not_count_for_the_past(harness: ScheduleHarness) -> None:
    harness.put()
    harness.at("02:30")
    harness.put(cron="15 * * * *")
    harness.all_due()
    assert harness.became() == {}


def test_a_time_that_jitter_delays_still_runs(harness: ScheduleHarness) -> None:
    harness.put(jitter=1800)
    harness.all_due("01:00:01")
    harness.put(jitter=1800, task=LONGER)
    harness.all_due()
    assert harness.became() == {}
    harness.all_due("01:30")
    assert harness.became() == {"fired": ["01:00"]}


def test_a_pause_drops_waiting_times_and_resuming_keeps_their_backfill(harness: ScheduleHarness) -> None:
    harness.put(catchUp="all")
    harness.all_due("02:30")
    harness.service.pause_schedule("job", "tester")
    assert harness.became() == {"fired": ["01:00"], "skipped": ["02:00"]}
    harness.service.backfill_schedule("job", "2027-03-01T02:00Z", "2027-03-01T02:00Z", "tester")
    harness.service.resume_schedule("job", "tester")
    harness.ends("01:00")
    harness.all_due("02:31")
    assert harness.became()["fired"] == ["01:00", "02:00"]
