"""The field `schedule` of a job."""

import pytest

from common.domain.errors import InvalidJob, InvalidSchedule
from common.domain.status import Answer
from common.features.schedules.files import schedule_from_document
from common.features.schedules.schedule import Schedule
from stage5_ops.automation.jobs.model import Job
from stage5_ops.automation.jobs.references.checks import problems_after
from stage5_ops.automation.jobs.store import JobStore, Writer
from tests.stage5.automation.jobs.conftest import REPORT
from tests.stage5.automation.jobs.references.conftest import HOURLY, YESTERDAY, System

OWN = HOURLY | {"params": YESTERDAY}


@pytest.mark.long
def test_it_is_made_changed_and_removed_with_the_job(system: System) -> None:
    system.put_job(schedule=OWN)
    system.leader.all_due("01:00")
    assert system.run_of("report.20270301T010000Z").started_by == "schedule:report"
    system.put_job(schedule=OWN | {"cron": "30 2 * * *"})
    assert system.schedule("report")["next"][0]["utc"] == "2027-03-01T02:30:00Z"
    system.put_job()
    assert system.store.schedule_ids() == []
    system.put_job(schedule=OWN)
    assert system.jobs.delete_job("report", "ann") is Answer.OK
    assert list(system.store.redis.scan_iter("schedule:*")) == system.store.schedule_ids() == []


@pytest.mark.long
@pytest.mark.parametrize(("until", "waiting"), [("2027-02-01T01:00Z", 0), ("2027-02-01T03:00Z", 2)])
def test_a_backfill_does_not_merge_times_that_the_command_tells_apart(system: System, until: str, waiting: int) -> None:
    reads_time = {"content": "./export $PARAM_DAY $TASK_SCHEDULED_AT"}
    system.put_job(schedule=OWN, task=reads_time)
    with pytest.raises(InvalidSchedule, match=r"a backfill would run only one of them.*`repair: last`"):
        system.service.backfill_schedule("report", "2027-02-01T01:00Z", until, "bob")
    system.put_job(schedule=OWN, task=reads_time, repair="last")
    system.service.backfill_schedule("report", "2027-02-01T01:00Z", until, "bob")
    assert len(system.runs()) == 1
    assert len(system.store.schedules(["report"])[0].due.state.waiting) == waiting


@pytest.mark.long
def test_another_change_of_the_job_loses_no_time_that_is_due(system: System) -> None:
    system.put_job(schedule=OWN)
    system.leader.at("01:00:30")
    system.put_job(schedule=OWN, task={"content": "new"})
    system.leader.all_due()
    assert system.task("report.20270301T010000Z").spec.content == "new"


def test_it_never_takes_over_or_removes_another_schedule(system: System) -> None:
    system.put_schedule("report", task={"content": "other"})
    with pytest.raises(InvalidJob, match="dts schedule remove report"):
        system.put_job(schedule=OWN)
    # The script refuses it, too.
    with pytest.raises(InvalidJob, match="another schedule"):
        JobStore(system.store).put("report", Job.of(REPORT | {"schedule": OWN}), Writer("ann"))
    assert (system.jobs.job("report") or {})["revision"] == 1
    system.put_job(description="changed")
    system.jobs.delete_job("report", "ann")
    assert system.schedule("report")["task"] == {"content": "other"}


@pytest.mark.long
def test_a_refused_job_stores_no_schedule(system: System) -> None:
    assert system.jobs.put_job("report", Job.of(REPORT | {"schedule": OWN}), "ann", "7").answer is Answer.CONFLICT
    assert system.store.schedule_ids() == []


@pytest.mark.long
def test_a_pause_by_hand_stays_whatever_the_job_says(system: System) -> None:
    system.put_job(schedule=OWN)
    system.service.pause_schedule("report", "bob")
    seen = []
    for change in ({"cron": "@daily"}, {"paused": False}, {"paused": True}, {}):
        system.put_job(schedule=OWN | change)
        seen.append(system.schedule("report")["paused"])
    assert seen == [True] * 4
    system.service.resume_schedule("report", "bob")
    assert system.schedule("report")["paused"] is False


def test_it_can_be_run_and_backfilled_but_not_edited(system: System) -> None:
    system.put_job(schedule=OWN)
    assert system.service.run_schedule("report", "bob").answer is Answer.OK
    system.service.backfill_schedule("report", "2027-02-01T00:00Z", "2027-02-01T00:00Z", "bob")
    assert len(system.runs()) == 2
    with pytest.raises(InvalidSchedule, match="belongs to the job 'report', and was not changed"):
        system.put_schedule("report", task={"content": "id"})
    with pytest.raises(InvalidSchedule, match="was not deleted"):
        system.service.delete_schedule("report", "bob")
    exported = schedule_from_document(system.schedule("report"))
    assert system.service.put_schedule("report", exported, "bob").answer is Answer.SAME


@pytest.mark.long
def test_changes_that_are_planned_together_are_checked_together(system: System) -> None:
    system.put_schedule("report", task={"content": "other"})
    scheduled, plain = Job.of(REPORT | {"schedule": OWN}), Schedule.of(HOURLY | {"task": {"content": "x"}})
    assert problems_after(system.store, {"report": scheduled}, {"report": None}) == []
    (problem,) = problems_after(system.store, {"report": scheduled}, {"report": plain})
    assert problem.message.startswith("schedule 'report': the `schedule` of the job")
    system.put_schedule()
    assert problems_after(system.store, {"report": None}, {"sales": None}) == []


def test_the_store_deletes_neither_it_nor_a_schedule_with_another_revision(system: System) -> None:
    system.put_job(schedule=OWN)
    system.put_schedule("other", task={"content": "true"})
    assert system.store.delete_schedules(["report"], "ann") == [Answer.FENCED]
    assert system.store.delete_schedules(["other"], "ann", revision="7") == [Answer.CONFLICT]
    assert sorted(system.store.schedule_ids()) == ["other", "report"]
