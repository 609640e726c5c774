"""The leader follows a calendar, also while that changes."""

from typing import Any

import pytest

from common.domain.errors import InvalidCalendar, InvalidJob, InvalidSchedule
from common.domain.status import Answer
from common.features.schedules.decision import initial_decision
from common.features.schedules.files import schedule_from_document
from common.features.schedules.schedule import Schedule
from common.features.schedules.stage5 import with_calendar
from common.features.upgrades.versions import CALENDAR, FEATURES, STAGE_5_FEATURES
from stage5_ops.automation.jobs.model import Job
from stage5_ops.automation.jobs.operations import StoreJobs
from tests.common.schedules.conftest import ScheduleHarness
from tests.stage5.automation.calendars.conftest import CHINA, DAILY, System

FRIDAY_OFF = {"holidays": ["2027-09-24"]}
SATURDAY_ON = {"workdays": ["2027-09-25"]}


def test_it_fires_on_a_working_saturday_and_not_on_holidays(system: System) -> None:
    system.at("09-30T00:00")
    system.put_schedule()
    system.scan("09-30T09:00", *(f"10-{day:02}T09:00" for day in range(1, 11)))
    assert system.outcomes() == ["fired 09-30T09:00", "fired 10-08T09:00", "fired 10-09T09:00"]
    found = system.schedule()
    assert (found["skipped"], found["missed"], found["next"][0]["utc"]) == (0, 0, "2027-10-11T09:00:00Z")
    assert found["skippedDays"][:2] == [
        {"day": "2027-10-04", "until": "2027-10-07", "reason": "holiday: National Day"},
        {"day": "2027-10-10", "reason": "weekend"},
    ]
    assert schedule_from_document(found).document() == DAILY


def test_a_day_that_becomes_a_holiday_has_no_run(system: System) -> None:
    system.put_schedule(cron="0 9,15 * * *")
    system.scan("09-24T09:00")
    system.put_calendar(**FRIDAY_OFF)
    assert system.schedule()["next"][0]["utc"] == "2027-09-26T09:00:00Z"
    system.scan("09-24T15:00", "09-26T09:00")
    assert system.outcomes() == ["fired 09-24T09:00", "fired 09-26T09:00"]


def test_a_day_that_becomes_a_working_day_has_its_remaining_runs(system: System) -> None:
    system.at("09-25T00:00")
    system.put_schedule(cron="0 9,15 * * *", catchUp="all")
    system.scan("09-25T12:00")
    system.put_calendar(**SATURDAY_ON)
    system.scan("09-25T12:00", "09-25T15:00")
    assert system.outcomes() == ["fired 09-25T15:00"]


def test_a_schedule_without_further_times_gets_some_from_a_new_calendar(system: System) -> None:
    system.put_calendar(workdays=[])
    system.put_schedule(cron="0 9 * * SAT")
    assert system.schedule()["next"] == []
    system.put_calendar(**SATURDAY_ON)
    system.scan("09-24T00:00", "09-25T09:00")
    assert system.outcomes() == ["fired 09-25T09:00"]


@pytest.mark.parametrize(("change", "outcomes"), [(FRIDAY_OFF, []), (SATURDAY_ON, ["fired 09-24T09:00"])])
def test_a_change_between_the_leaders_decision_and_its_script_counts(
    system: System, monkeypatch: pytest.MonkeyPatch, change: dict[str, Any], outcomes: list[str]
) -> None:
    system.put_schedule()
    act = system.store.act_on_schedules

    def changed_meanwhile(*given: Any) -> Any:
        system.put_calendar(**change)
        return act(*given)

    monkeypatch.setattr(system.store, "act_on_schedules", changed_meanwhile)
    system.scan("09-24T09:00")
    assert system.outcomes() == outcomes


def test_two_changes_while_nobody_leads_lose_no_run(system: System) -> None:
    system.at("09-25T00:00")
    system.put_schedule()
    system.put_calendar(**SATURDAY_ON)
    system.at("09-25T10:00")
    system.put_calendar(**SATURDAY_ON, description="again")
    system.scan("09-25T11:00")
    assert system.outcomes() == ["fired 09-25T09:00"]


def test_a_change_keeps_pauses_waiting_runs_and_the_schedules_revision(system: System) -> None:
    system.put_schedule(cron="0 * * * *", overlap="queue")
    system.put_schedule("paused", paused=True)
    system.put_schedule("later", paused="2027-09-27T00:00:00Z")
    system.scan("09-24T01:00", "09-24T02:00")
    before = system.schedule()
    system.put_calendar(**SATURDAY_ON)
    assert (system.schedule()["revision"], system.schedule()["waiting"]) == (
        before["revision"],
        ["job.20270924T020000Z"],
    )
    system.store.cancel_runs(before["running"], "ann")
    system.scan("09-24T02:01")
    assert system.outcomes() == ["fired 09-24T01:00", "fired 09-24T02:00"]
    system.scan("09-25T09:00", "09-27T09:00")
    assert (system.outcomes("paused"), system.outcomes("later")) == ([], ["fired 09-27T09:00"])


def test_catching_up_and_backfills_leave_out_days_off_but_a_manual_run_does_not(system: System) -> None:
    system.at("09-30T00:00")
    system.put_schedule(catchUp="all")
    system.scan("10-08T12:00")
    assert system.outcomes() == ["fired 09-30T09:00", "fired 10-08T09:00"]
    filled = system.service.backfill_schedule("job", "2027-09-24T00:00Z", "2027-09-26T23:00Z", "ann")
    assert filled.document == {"taskIds": ["job.20270924T090000Z", "job.20270926T090000Z"]}
    system.scan("10-08T12:00", "10-09T09:00", "10-10T12:00")
    assert system.service.run_schedule("job", "ann").document == {"taskId": "job.20271010T120000Z.run", "waits": False}


def test_a_job_with_a_calendar_runs_on_the_first_working_day(system: System) -> None:
    jobs, schedule = StoreJobs.on(system.service), {"cron": "0 9 * * *", "calendar": "cn", "workday": 1}
    stored = jobs.put_job("pay", Job.of({"task": {"content": "pay"}, "schedule": schedule}), "ann").document
    assert (stored or {})["next"]["utc"] == "2027-10-08T09:00:00Z"
    system.scan("10-01T09:00", "10-08T09:00")
    assert system.outcomes("pay") == ["fired 10-08T09:00"]
    with pytest.raises(InvalidJob, match=r"schedule\.calendar: there is no calendar 'de'"):
        jobs.put_job("pay", Job.of({"task": {"content": "pay"}, "schedule": schedule | {"calendar": "de"}}), "ann")
    assert system.calendars.delete_calendar("cn", "ann").document == {"schedules": ["pay"]}
    jobs.delete_job("pay", "ann")
    assert (system.calendars.calendar("cn") or {})["schedules"] == []


def test_a_calendar_is_deleted_only_when_no_schedule_uses_it(system: System) -> None:
    system.put_schedule("a")
    system.put_schedule("b")
    assert system.calendars.delete_calendar("cn", "ann").document == {"schedules": ["a", "b"]}
    system.service.delete_schedule("a", "ann")
    system.put_schedule("b", calendar=None)
    assert ((system.calendars.calendar("cn") or {})["schedules"], "calendar" in system.schedule("b")) == ([], False)
    assert system.calendars.delete_calendar("cn", "ann").answer is Answer.OK
    system.scan("09-25T09:00")
    assert system.outcomes("b")[-1] == "fired 09-25T09:00"
    with pytest.raises(InvalidSchedule, match="there is no calendar 'cn'; create it first"):
        system.put_schedule("a")


def test_a_schedule_is_not_stored_with_times_from_a_calendar_that_has_changed_or_gone(system: System) -> None:
    schedule = with_calendar(system.store, Schedule.of(DAILY))
    times = initial_decision(schedule, "job", system.store.now())
    system.put_calendar(**FRIDAY_OFF)
    assert system.store.put_schedule("job", schedule, times, "ann")[0] is Answer.STALE_STATE
    system.calendars.delete_calendar("cn", "ann")
    assert system.store.put_schedule("job", schedule, times, "ann")[0] is Answer.STALE_STATE
    assert system.store.schedule_ids() == []


def test_a_damaged_calendar_stops_its_schedules_until_it_is_written_again(system: System) -> None:
    system.put_schedule()
    system.store.redis.hset("calendar:cn", "spec", "{")
    system.scan("09-24T09:00")
    assert (system.outcomes(), "can't be read back" in system.schedule()["trouble"]) == ([], True)
    assert "can't be read back" in system.calendars.calendars()[0]["warnings"][0]
    system.put_calendar()
    system.scan("09-24T09:01")
    assert (system.outcomes(), system.schedule()["trouble"]) == (["fired 09-24T09:00"], None)


def test_the_history_check_finds_a_run_on_a_holiday(system: System) -> None:
    system.put_schedule()
    system.scan("09-24T09:00", "09-26T09:00")
    entry = '{"at": "2027-09-25T09:00:00.000Z", "outcome": "fired", "time": "2027-09-25T09:00:00Z"}'
    system.store.redis.rpush("schedule:job:history", entry)
    assert system.leader.breaches() == ["schedule job: 2027-09-25T09:00:00Z has one outcome too many"]
    system.store.redis.rpop("schedule:job:history")


def test_a_list_reads_each_calendar_once(system: System, monkeypatch: pytest.MonkeyPatch) -> None:
    for number in range(3):
        system.put_schedule(f"s{number}", workday=number + 1)
    reads, hmget = list[str](), system.store.redis.hmget
    monkeypatch.setattr(system.store.redis, "hmget", lambda key, *names: (reads.append(key), hmget(key, *names))[1])
    listed, _ = system.service.schedules(10)
    assert [one["next"][0]["utc"][5:10] for one in listed] == ["10-08", "10-09", "10-11"]
    assert reads == ["calendar:cn"]


def test_an_older_scheduler_prevents_calendars_and_their_first_use_keeps_it_out(harness: ScheduleHarness) -> None:
    older = [*(STAGE_5_FEATURES - {CALENDAR}), *FEATURES]
    harness.store.announce("scheduler old", older, 60)
    refusal = "`calendar` needs stage 5 .* earlier stage or release: scheduler old"
    with pytest.raises(InvalidCalendar, match=refusal):
        harness.service.put_calendar("cn", CHINA, "ann")
    with pytest.raises(InvalidSchedule, match=refusal):
        harness.put(calendar="cn")
    assert CALENDAR in System(harness).store.announce("scheduler old", older, 60)
