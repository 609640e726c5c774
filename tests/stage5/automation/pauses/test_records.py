"""Making, listing and ending pauses."""

from typing import Any

import pytest

from common.domain.errors import InvalidJob
from common.features.audit.entry import AuditQuery
from common.features.schedules.schedule import Schedule
from stage5_ops.automation.pauses.operations import StorePauses
from tests.stage5.automation.open_work.nights import DAY, MONDAY, NIGHTLY, TUESDAY
from tests.stage5.automation.pauses.maintenance import FAR, OPS, Maintenance
from tests.stage5.projects import add_projects, member, runner_service


@pytest.mark.long
def test_a_maintenance_leaves_earlier_pauses_alone(ops: Maintenance) -> None:
    jobs = ["campaign", "git", "pay", "tuesday"]
    for job_id in jobs:
        ops.nightly(job_id)
    ops.nightly("git", schedule={**NIGHTLY, "paused": True})
    ops.service.pause_schedule("tuesday", OPS, FAR)
    ops.pause("campaign", reason="retired")
    before = ops.store.schedules(jobs)
    pause = ops.pause(*jobs)
    assert "campaign: already paused by ops: retired" in pause["warnings"][0]
    with pytest.raises(InvalidJob, match=f"several pauses.*{pause['pauseId']}"):
        ops.resume(*jobs)
    retired, own = ops.resume(pause_id=pause["pauseId"])["warnings"]
    assert retired.startswith("campaign: still paused by ops: retired")
    assert own.startswith("git, tuesday: ")
    assert ops.store.schedules(jobs) == before
    ops.fire("campaign", MONDAY)
    assert [ops.fire("pay", MONDAY)] == ops.ready()
    assert len(ops.store.audit_page(AuditQuery(verb="job.resume"), 10)[0]) == 1


@pytest.mark.long
def test_jobs_leave_a_pause_when_they_are_resumed_or_removed(ops: Maintenance) -> None:
    ops.nightly("pay")
    ops.nightly("sync")
    ops.pause("pay", "sync")
    assert ops.resume("pay")["resumed"] == ["pay"]
    assert ops.listed() == [["sync"]]
    ops.jobs.delete_job("sync", OPS)
    ops.nightly("sync")
    assert ops.listed() == []
    assert [ops.fire("sync", MONDAY)] == ops.ready()


@pytest.mark.long
def test_a_planned_pause_is_called_off_only_by_its_id(ops: Maintenance) -> None:
    ops.nightly("pay")
    pause_id = ops.pause("pay", starts_at=FAR)["pauseId"]
    assert pause_id in ops.resume("pay")["warnings"][0]
    assert ops.resume(pause_id=pause_id)["resumed"] == []
    assert ops.listed() == []
    assert [ops.fire("pay", "2099-01-02")] == ops.ready()


@pytest.mark.long
def test_a_wrong_request_pauses_nothing(ops: Maintenance) -> None:
    ops.nightly("pay")
    ops.service.put_schedule("extra", Schedule.of({**NIGHTLY, "job": "pay"}), OPS)
    refusals: dict[str, dict[str, Any]] = {
        "no job or schedule 'typo'": {"jobs": ["pay", "typo"]},
        "no job or schedule 'pay:revisions'": {"jobs": ["pay:revisions"]},
        "a schedule of the job pay": {"jobs": ["extra"]},
        "name 1 to": {"jobs": []},
        "give a reason": {"reason": " "},
        "the end.*has passed": {"ends_at": "2020-01-01T00:00Z"},
        "the start.*has passed": {"starts_at": "2020-01-01T00:00Z"},
        "later than the start": {"starts_at": FAR, "ends_at": FAR},
        "'2099-01-01T00:00': .*zone": {"ends_at": "2099-01-01T00:00"},
    }
    valid: dict[str, Any] = {"jobs": ["pay"], "reason": "upgrade", "by": OPS}
    for message, fields in refusals.items():
        with pytest.raises(InvalidJob, match=message):
            ops.pauses.pause_jobs(**valid | fields)
    assert ops.listed() == []


@pytest.mark.long
def test_a_scheduler_that_would_ignore_a_pause_prevents_it(ops: Maintenance) -> None:
    ops.nightly("pay")
    ops.store.announce("scheduler old", ["jobs"], 600)
    with pytest.raises(InvalidJob, match="scheduler old"):
        ops.pause("pay")


def test_a_team_sees_and_resumes_only_its_own_jobs(ops: Maintenance) -> None:
    add_projects(ops.store, "billing", "shop")
    ops.nightly("billing-pay")
    ops.nightly("shop-sync")
    pause_id = ops.pause("billing-pay", "shop-sync")["pauseId"]
    service = member(ops.service, billing="admin")
    billing = StorePauses.on(service)
    assert [pause["jobs"] for pause in billing.pauses()["pauses"]] == [["billing-pay"]]
    assert billing.pauses("shop-sync")["pauses"] == []
    assert [entry["ids"] for entry in service.audit_page(AuditQuery(verb="job.pause"), 10, "")[0]] == [["billing-pay"]]
    with pytest.raises(InvalidJob, match="no job or schedule"):
        billing.resume_jobs(["shop-sync"], pause_id, OPS)
    assert billing.resume_jobs([], pause_id, OPS)["resumed"] == ["billing-pay"]
    assert ops.listed() == [["shop-sync"]]


@pytest.mark.long
def test_a_pause_names_the_followers_and_days_that_it_costs(ops: Maintenance) -> None:
    ops.nightly("load", schedule=None, params=DAY)
    ops.nightly("sync", workflow={"tasks": {"a": {"job": "load"}}}, repair="last")
    ops.nightly("check", schedule=None, after={"job": "sync"})
    ops.nightly("mail", schedule=None, after={"job": "check"}, params=DAY)
    ops.nightly("alarm", schedule=None, after={"job": "sync", "when": "failure"}, params=DAY)
    followers, days = ops.pause("sync")["warnings"]
    assert followers.startswith("check, mail: not paused, but")
    assert days.startswith("sync does not count each day, so the days that load, mail ")
    assert ops.resume("sync")["warnings"] == [days]
    ops.nightly("sync", params=DAY)
    assert ops.pause("sync", "check", "mail")["warnings"] == []


@pytest.mark.long
def test_a_runner_learns_that_its_job_is_paused_but_not_why(ops: Maintenance) -> None:
    ops.nightly("pay", params=DAY)
    ops.leave_out("pay", MONDAY)
    runner = runner_service(ops.service, "ci", ["pay"])
    for job in (runner.job("pay"), *runner.jobs(10)["jobs"]):
        assert (job["paused"], job["next"]) == (True, None)
    ops.resume("pay")
    assert not runner.job("pay")["paused"]
    assert runner.open_work()["total"] == 1
    assert "upgrade" not in str([runner.open_work(), runner.causes_without_days()])


@pytest.mark.long
def test_a_new_time_zone_does_not_change_the_day_that_was_left_out(ops: Maintenance) -> None:
    west = {"timezone": "America/Lima"}
    ops.nightly("pay", params=DAY, schedule=NIGHTLY | west, **west)
    ops.nightly("sync", params=DAY, schedule=NIGHTLY | west)
    for job_id in ("pay", "sync"):
        ops.leave_out(job_id, TUESDAY)
        ops.nightly(job_id, params=DAY)
        ops.resume(job_id)
    assert ops.owed() == [f"pay {MONDAY}", f"sync {MONDAY}"]


@pytest.mark.long
def test_a_resume_names_all_jobs_with_left_out_days(ops: Maintenance) -> None:
    ops.nightly("pay", params=DAY)
    ops.nightly("sync", params=DAY)
    ops.pause("pay", "sync")
    ops.fire("pay", MONDAY)
    ops.fire("sync", MONDAY)
    assert ops.resume("pay", "sync")["leftOut"] == ["pay", "sync"]
