"""A leader and schedules with a simulated clock: each time is fired, skipped or missed exactly once."""

import json

import pytest

from common.domain.status import Answer
from common.features.schedules.files import parse_schedules
from common.features.schedules.schedule import Schedule
from common.store.wakeup import WakeupSignal
from tests.common.schedules.conftest import HOURLY, ScheduleHarness


def test_a_run_has_its_scheduled_time_and_can_be_found_by_its_schedule(harness: ScheduleHarness) -> None:
    harness.put()
    harness.all_due("01:00")
    task = harness.store.get("job.20270301T010000Z")
    assert task
    assert task.spec.env["TASK_SCHEDULED_AT"] == "2027-03-01T01:00:00Z"
    assert task.spec.tags == {"schedule": "job"}
    assert task.spec.name == "job"


@pytest.mark.parametrize(
    ("catch_up", "fired", "missed"),
    [
        ("last", ["14:00"], ["11:00-13:00"]),
        ("all", ["11:00", "12:00", "13:00", "14:00"], []),
        ("none", [], ["11:00-14:00"]),
    ],
)
def test_times_without_a_leader_are_made_up_for_by_the_policy(
    harness: ScheduleHarness, catch_up: str, fired: list[str], missed: list[str]
) -> None:
    harness.at("10:30")
    harness.put(catchUp=catch_up)
    harness.all_due("14:30")
    for one in fired:
        assert harness.became()["fired"][-1] == one
        harness.ends(one)
        harness.now += 5
        harness.all_due()
    assert harness.became() == {name: times for name, times in (("fired", fired), ("missed", missed)) if times}
    assert harness.next() == "15:00"


def test_a_leader_that_dies_before_it_gets_the_answer_has_fired_once(harness: ScheduleHarness) -> None:
    harness.put()
    harness.at("01:00")
    _, _, all_due = harness.store.due_schedules("scheduler-1")
    old = harness.leader
    old._read_definitions(all_due)
    act = old._decide(all_due[0], harness.now)
    assert harness.store.act_on_schedules([act], "scheduler-1", 1)[0].fired == 1
    harness.elect(2)
    harness.all_due()
    assert harness.store.act_on_schedules([act], "scheduler-1", 1)[0].answer is Answer.SAME
    harness.ends("01:00")
    harness.all_due("02:00")
    assert harness.became() == {"fired": ["01:00", "02:00"]}
    assert harness.store.act_on_schedules([act], "scheduler-1", 1)[0].answer is Answer.FENCED


@pytest.mark.parametrize(
    ("overlap", "expected"),
    [
        ("skip", {"fired": ["10:00", "13:00"], "skipped": ["11:00", "12:00"]}),
        ("allow", {"fired": ["10:00", "11:00", "12:00", "13:00"]}),
    ],
)
def test_a_run_of_130_minutes_overlaps_the_next_ones(
    harness: ScheduleHarness, overlap: str, expected: dict[str, list[str]]
) -> None:
    harness.at("09:30")
    harness.put(overlap=overlap)
    for clock in ("10:00", "11:00", "12:00"):
        harness.all_due(clock)
    harness.at("12:10")
    harness.ends("10:00")
    harness.all_due()
    harness.all_due("13:00")
    assert harness.became() == expected


def test_one_run_waits_in_the_queue_and_later_ones_are_skipped(harness: ScheduleHarness) -> None:
    harness.at("09:30")
    harness.put(overlap="queue")
    for clock in ("10:00", "11:00", "12:00"):
        harness.all_due(clock)
    harness.at("12:10")
    harness.ends("10:00")
    harness.all_due()
    assert harness.became() == {"fired": ["10:00", "11:00"], "skipped": ["12:00"]}


def test_a_new_run_replaces_the_previous_one(harness: ScheduleHarness) -> None:
    harness.at("09:30")
    harness.put(overlap="replace")
    harness.all_due("10:00")
    harness.all_due("11:00")
    first = harness.store.get("job.20270301T100000Z")
    assert first
    assert first.status == "CANCELLED"
    harness.now += 1
    harness.all_due()
    assert harness.became() == {"fired": ["10:00", "11:00"]}


def test_times_during_a_pause_are_never_run(harness: ScheduleHarness) -> None:
    harness.at("09:15")
    harness.put(catchUp="all")
    harness.at("09:30")
    assert harness.service.pause_schedule("job", "tester").answer is Answer.OK
    assert harness.next() == ""
    harness.all_due("12:30")
    assert harness.service.resume_schedule("job", "tester").answer is Answer.OK
    harness.all_due()
    assert harness.became() == {}
    assert harness.next() == "13:00"


def test_a_pause_can_end_automatically(harness: ScheduleHarness) -> None:
    harness.at("09:30")
    harness.put(paused="2027-03-01T12:00Z")
    assert harness.next() == "12:00"
    harness.all_due("12:00")
    assert harness.became() == {"fired": ["12:00"]}


def test_setting_the_clock_back_repeats_nothing(harness: ScheduleHarness) -> None:
    harness.at("09:30")
    harness.put(overlap="allow")
    harness.all_due("10:00")
    harness.all_due("09:05")
    harness.all_due("10:00")
    assert harness.next() == "11:00"
    harness.all_due("11:00")
    assert harness.became() == {"fired": ["10:00", "11:00"]}


def test_a_schedule_saved_after_the_clock_was_set_back_repeats_nothing(harness: ScheduleHarness) -> None:
    harness.at("09:30")
    harness.put()
    harness.all_due("10:00")
    harness.at("09:30")
    harness.put(jitter=0, task={"content": "false"})
    harness.all_due("10:00")
    assert harness.became() == {"fired": ["10:00"], "skipped": ["10:00"]}


def test_a_backfill_creates_missing_runs_in_order(harness: ScheduleHarness) -> None:
    harness.at("08:30")
    harness.put(overlap="allow")
    harness.all_due("09:00")
    harness.all_due("10:00")
    harness.service.pause_schedule("job", "tester")
    harness.at("12:30")
    harness.service.resume_schedule("job", "tester")
    filled = harness.service.backfill_schedule("job", "2027-03-01T08:00Z", "2027-03-01T12:00Z", "tester").document
    expected = [f"job.20270301T{hour}0000Z" for hour in ("08", "11", "12")]
    assert filled == {"taskIds": expected}
    harness.all_due()
    assert all(harness.store.get_many(expected))


def test_the_output_of_the_api_can_be_applied(harness: ScheduleHarness) -> None:
    harness.put(task={"content": "true", "retries": 2}, jitter=60)
    shown = json.dumps({"schedules": [harness.service.schedule("job")]})
    ((name, schedule),) = parse_schedules(shown, "backup.json")
    assert harness.service.put_schedule(name, schedule, "tester").answer is Answer.SAME


def test_applying_a_file_again_changes_nothing_and_resumes_nothing(harness: ScheduleHarness) -> None:
    harness.put()
    first = harness.service.schedule("job")
    harness.at("00:30")
    assert harness.service.put_schedule("job", Schedule.of(HOURLY), "tester").answer is Answer.SAME
    assert harness.service.schedule("job") == first
    harness.service.pause_schedule("job", "operator")
    assert harness.service.put_schedule("job", Schedule.of(HOURLY), "tester").answer is Answer.SAME
    assert harness.next() == ""


def test_a_manual_run_follows_the_same_rules(harness: ScheduleHarness) -> None:
    harness.put()
    started = harness.service.run_schedule("job", "tester", harness.now)
    assert started.document == {"taskId": "job.20270301T000000Z.run", "waits": False}
    assert harness.service.run_schedule("job", "tester", harness.now).document == started.document | {"repeated": True}
    assert harness.service.run_schedule("job", "tester", harness.now + 1).answer is Answer.CONFLICT
    assert harness.service.run_schedule("none", "tester").answer is Answer.NOT_FOUND


def test_outcomes_are_counted_per_schedule_and_in_total(harness: ScheduleHarness) -> None:
    harness.put()
    for clock in ("01:00", "02:00", "05:30"):
        harness.all_due(clock)
    assert harness.store.schedule_outcomes() == {"fired": 1, "skipped": 2, "missed": 2}
    found = harness.service.schedule("job")
    assert found
    assert {name: found[name] for name in ("fired", "skipped", "missed")} == harness.store.schedule_outcomes()


def test_changes_of_schedules_wake_the_leader_and_its_own_runs_do_not(harness: ScheduleHarness) -> None:
    wakeup = WakeupSignal(harness.redis, harness.store.keys, harness.store.keys.schedules_wakeup)
    harness.put(overlap="allow")
    assert wakeup.wait(0.01)
    harness.all_due("01:00")
    assert harness.became() == {"fired": ["01:00"]}
    assert not wakeup.wait(0.01)
    harness.service.run_schedule("job", "tester")
    assert wakeup.wait(0.01)
