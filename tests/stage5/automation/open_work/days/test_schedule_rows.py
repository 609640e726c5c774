"""A job with several schedules has a row for each, and no work falls between them."""

from typing import Any

import pytest

from common.features.schedules.schedule import Schedule
from stage5_ops.automation.jobs.flows.followers import Followers
from stage5_ops.automation.repairs.closing import StoreClosing
from tests.stage5.automation.jobs.flows.stepped import ANN
from tests.stage5.automation.open_work.days.june import June, june
from tests.stage5.automation.open_work.nights import DAY, NIGHTLY, SAME_DAY

pytestmark = pytest.mark.long

REGION: dict[str, Any] = DAY | {"region": {}}
SAME_REGION = SAME_DAY | {"region": {"from": "region"}}


def add_schedule(month: June, name: str, params: dict[str, Any], **fields: Any) -> None:
    month.service.put_schedule(name, Schedule.of(NIGHTLY | {"job": "pay", "params": params} | fields), ANN)
    month.backdate(name)


def add_payout(month: June, **fields: Any) -> None:
    params = REGION | {"batch": {"type": "integer", "default": 500}}
    month.put_job({"jobId": "pay", "params": params, "task": {"content": "./pay"}, **fields})
    for region in ("eu", "us"):
        add_schedule(month, region, {"region": region})


def states(month: June, job_id: str, last: int = 1) -> dict[str, list[str]]:
    """Return the days from 1 June on, for each of the job's schedules."""
    rows = month.table(last, job_id=job_id)["jobs"][0].get("schedules", [])
    return {row["scheduleId"]: [cell["reason"] or cell["state"] for cell in row["days"][-last:]] for row in rows}


def test_each_schedule_has_a_row_with_the_values_that_differ_and_faults_come_first(month: June) -> None:
    add_payout(month)
    month.succeed("eu", 1, 2)
    month.succeed("us", 1)
    month.fail("us", june(2))

    (job,) = month.table(2)["jobs"]
    assert [row["params"] for row in job["schedules"]] == [{"region": "us"}, {"region": "eu"}]
    assert states(month, "pay", 2) == {"us": ["done", "failed"], "eu": ["done", "done"]}
    assert [(cell["count"], cell["notDone"]) for cell in job["days"][-2:]] == [(2, 0), (2, 1)]
    (work,) = month.days.day_work("pay", june(2), schedule_id="us")
    assert (work["params"]["region"], work["runs"][0]["name"]) == ("us", "pay#4")
    assert len(month.days.day_work("pay", june(2), schedule_id="gone")) == 2


def test_a_time_without_a_record_is_in_the_row_of_its_schedule(month: June) -> None:
    add_payout(month)
    month.succeed("eu", 1)
    month.stop_scheduler("us", 1)

    assert states(month, "pay") == {"us": ["overdue"], "eu": ["done"]}


def test_a_manual_run_is_in_the_row_whose_work_it_did_or_else_in_its_own(month: June) -> None:
    add_payout(month)
    month.finish(month.run("pay", day=june(1), region="us"))
    month.fail("eu", june(1))
    month.finish(month.run("pay", day=june(1), region="eu", batch=50))

    assert states(month, "pay") == {"eu": ["unknown"], "us": ["done"], "*": ["done"]}
    (doubtful,) = month.days.day_work("pay", june(1), schedule_id="eu")
    assert [(each["run"]["name"], each["params"]) for each in doubtful["otherSuccesses"]] == [("pay#3", {"batch": 50})]
    (other,) = month.days.day_work("pay", june(1), schedule_id="*")
    assert other["params"]["batch"] == 50


def test_with_once_only_its_parameters_choose_the_row(month: June) -> None:
    add_payout(month, once=["day", "region"])
    month.finish(month.run("pay", day=june(1), region="eu", batch=50))

    assert states(month, "pay") == {"eu": ["done"], "us": ["not-recorded"]}


def test_the_work_of_a_changed_renamed_or_removed_schedule_stays_in_the_table(month: June) -> None:
    add_payout(month)
    add_schedule(month, "asia", {"region": "asia"})
    for name in ("eu", "us", "asia"):
        month.fail(name, june(1))

    add_schedule(month, "eu", {"region": "eu", "batch": 100})
    add_schedule(month, "america", {"region": "us"})
    for name in ("us", "asia"):
        month.service.delete_schedule(name, ANN)
    assert states(month, "pay") == {"eu": ["failed"], "america": ["failed"], "*": ["failed"]}

    month.service.delete_schedule("america", ANN)
    assert states(month, "pay") == {}
    assert month.cells("pay", 1)[0]["notDone"] == 3


def test_schedules_with_equal_values_share_a_row(month: June) -> None:
    month.put_job({"jobId": "pay", "params": DAY, "task": {"content": "./pay"}})
    add_schedule(month, "daily", {})
    add_schedule(month, "again-on-mondays", {}, cron="0 14 * * 1")
    month.succeed("daily", 1)
    month.succeed("again-on-mondays", 1, hour=14)
    month.finish(month.run("pay", day=june(2)))

    assert states(month, "pay") == {}
    assert month.row("pay", 2) == ["done", "done"]


def test_a_follower_has_the_rows_whose_values_it_takes(month: June) -> None:
    add_payout(month)
    month.follower("mail", "pay", SAME_REGION, params=REGION)
    month.follower("file", "mail", SAME_REGION, params=REGION)
    month.follower("sum", "pay", SAME_DAY, params=DAY)
    month.succeed("eu", 1)
    month.fail("us", june(1))
    month.succeed("us", 2)
    month.fire("eu", june(2))

    assert states(month, "mail", 2) == {"us": ["leader", "done"], "eu": ["done", "later"]}
    assert states(month, "file") == {"us": ["leader"], "eu": ["done"]}
    assert states(month, "sum") == {}


def test_a_follower_waits_for_a_region_that_was_done_with_other_values_until_that_is_closed(month: June) -> None:
    add_payout(month)
    month.follower("mail", "pay", SAME_REGION, params=REGION)
    month.follower("file", "mail", SAME_REGION, params=REGION)
    for region in ("eu", "us"):
        month.fail(region, june(1))
    month.run("pay", day=june(1), region="eu", batch=50)
    month.finish_families()
    assert [work.get("waitsFor") for work in month.work("mail", 1)] == ["pay", "pay"]
    closing = StoreClosing.on(month.service)
    closing.close_work("pay", None, "paid with batch=50", ANN, june(1), {"region": "eu"})
    Followers(month.store, "manager-1").step()
    month.finish_families()

    for follower, leader in (("mail", "pay"), ("file", "mail")):
        pieces = [(work["state"], work["params"]["region"], work.get("waitsFor")) for work in month.work(follower, 1)]
        assert pieces == [("open", "us", leader), ("done", "eu", None)]

    (unpaid,) = [work["workId"] for work in month.work("pay", 1) if work["params"]["region"] == "us"]
    (unsent,) = closing.close_work("pay", [unpaid], "the bank has paid it", ANN)["undone"]
    closing.close_work("mail", [unsent["workId"]], "the bank has sent it", ANN)
    assert [work["state"] for work in month.work("mail", 1)] == ["closed", "done"]
    assert month.row("mail", 1) == ["closed"]


def test_the_rows_of_a_follower_have_the_order_of_its_leader(month: June) -> None:
    add_payout(month)
    month.follower("mail", "pay", SAME_REGION, params=REGION)
    month.succeed("eu", 1)
    month.finish(month.fire("us", june(1)))
    month.finish(month.follow(), ok=False)

    assert list(states(month, "mail").items()) == [("eu", ["done"]), ("us", ["failed"])]
    assert list(states(month, "pay")) == ["eu", "us"]


def test_the_row_of_other_runs_is_empty_before_the_job_existed(month: June) -> None:
    add_payout(month)
    month.finish(month.run("pay", day=june(1), region="eu", batch=50))

    assert {row["days"][0]["reason"] for row in month.table()["jobs"][0]["schedules"]} == {"before-job"}


def test_a_follower_waits_for_the_work_of_a_removed_schedule(month: June) -> None:
    add_payout(month)
    add_schedule(month, "asia", {"region": "asia"})
    month.follower("mail", "pay", SAME_REGION, params=REGION)
    month.fail("asia", june(1))
    month.service.delete_schedule("asia", ANN)

    assert states(month, "mail")["*"] == ["leader"]


def test_a_search_keeps_the_job_that_a_match_follows(month: June) -> None:
    for name in ("pay", "ship"):
        month.nightly(name, params=DAY)
    month.follower("mail", "pay", SAME_DAY, params=DAY, title="Receipts")

    assert month.names(search="RECEIPT") == ["pay", " mail"]
    assert month.names(search="receipt", patterns=["mail"]) == ["mail"]
    assert month.table(search="shi")["total"] == 1
