"""A day stays open until it is done or closed, and is green only while its newest run has succeeded."""

import pytest

from common.domain.errors import InvalidJob
from tests.stage5.automation.ledger.examples.lab import (
    HOURLY,
    MAIL,
    ONCE,
    PAY,
    PAY_TODAY,
    US,
    YESTERDAY,
    Lab,
    daily,
    job,
    steps,
)
from tests.stage5.automation.ledger.setups import Document, Work, refunded_payout

pytestmark = pytest.mark.long

WAGES = job("wages", params=YESTERDAY)
NIGHT = job("night", schedule=daily(2), workflow=steps(wages={"job": "wages"}))


def test_a_later_success_leaves_the_day_open(lab: Lab) -> None:
    lab.put(PAY)
    lab.until("03-02T03", broken="pay")
    lab.until("03-03T03")
    assert lab.open() == {"03-01": "failed"}


def test_one_region_fails(lab: Lab) -> None:
    lab.put(PAY)
    lab.schedule("pay-us", US)
    lab.until("03-02T05")
    lab.until("03-02T09", broken="pay")
    assert lab.open() == {"03-01 us": "failed"}


def test_the_last_hour_of_today_fails(lab: Lab) -> None:
    lab.put(PAY_TODAY | {"schedule": HOURLY})
    assert lab.open() == {}
    lab.until("03-01T22")
    lab.until("03-01T23", broken="pay")
    assert len(lab.did("pay")) == 10
    assert lab.open() == {"03-01": "failed"}


def test_a_failed_hour_of_a_job_that_reads_its_time_stays_open(lab: Lab) -> None:
    """tests/stage5/history/bundles/test_scheduled_time.py has the same for a script in `files`."""
    lab.put(job("clicks", schedule=HOURLY, task={"content": './clicks "$TASK_SCHEDULED_AT"'}))
    lab.until("03-01T13", broken="clicks")
    lab.until("03-01T14")
    assert lab.open("clicks") == {"03-01T13": "failed"}
    lab.repair()
    assert lab.did("clicks") == ["03-01T14", "03-01T13"]


def test_a_sync_succeeds_with_corrected_parameters(lab: Lab) -> None:
    lab.put(job("sync", schedule=daily(2), params={"host": {"default": "typo"}}))
    lab.until("03-02T03", broken="sync")
    assert lab.open("sync") == {"": "failed"}
    lab.put(job("sync", schedule=daily(2), params={"host": {"default": "right"}}))
    lab.until("03-03T03")
    assert lab.open("sync") == {}


def test_the_failure_of_an_edited_fixed_date_is_superseded(lab: Lab) -> None:
    books = job("books", params={"day": {"type": "date"}})
    lab.put(books | {"schedule": daily(2, params={"day": "2027-01-31"})})
    lab.until("03-02T03", broken="books")
    lab.put(books | {"schedule": daily(2, params={"day": "2027-02-28"})})
    lab.until("03-03T03")
    assert list(lab.open("books").values()) == ["superseded"]


@pytest.mark.parametrize(("rule", "reasons"), [("last", []), ("all", ["failed"]), (None, ["superseded"])])
def test_a_follower_succeeds_with_other_values_from_a_leader_without_a_date(
    lab: Lab, rule: str | None, reasons: list[str]
) -> None:
    after = {"job": "make", "params": {"batch": {"task": "make"}}}
    lab.put(job("make", schedule=daily(2), task={"content": "./make", "returns": "json"}))
    lab.put(job("load", params={"batch": {}}, after=after, repair=rule))
    for night, broken in (("03-02T02", "load"), ("03-03T02", "")):
        lab.jump(night)
        lab.system.succeed(*lab.begin(), f"batch of {night}")
        lab.work(broken)
    assert list(lab.open("load").values()) == reasons


def test_a_workflow_has_the_day_of_its_step(lab: Lab) -> None:
    lab.put(WAGES, NIGHT)
    lab.until("03-02T09", broken="wages")
    assert lab.open("night") == {"03-01": "failed"}
    lab.hand("night")
    assert lab.open("night") == {}


def test_the_follower_of_a_repaired_day_fails(lab: Lab) -> None:
    lab.put(PAY, MAIL)
    lab.until("03-02T03", broken="pay")
    lab.hand("pay", "03-01", broken="mail")
    assert lab.open("mail") == {"03-01": "failed"}


@pytest.mark.parametrize(("once", "reason"), [({}, "failed"), (ONCE, "unknown")], ids=["without once", "with once"])
def test_a_failed_repeat_is_not_green(lab: Lab, once: Document, reason: str) -> None:
    lab.put(PAY | once, MAIL)
    lab.until("03-02T03")
    lab.hand("pay", "03-01", again=True, broken="pay")
    assert lab.open() == {"03-01": reason}
    assert lab.cell("pay", "03-01") == ["open" if reason == "failed" else "unknown"]
    assert lab.did("mail") == ["03-01"]


def test_a_repeat_that_never_began_changes_nothing(lab: Lab) -> None:
    lab.put(PAY | ONCE)
    lab.until("03-02T03")
    lab.start("pay", again=True)
    lab.system.cancel("hand1")
    assert lab.open() == {}
    assert lab.cell("pay", "03-01") == ["done"]


def test_a_rollback_opens_the_day_again(lab: Lab) -> None:
    lab.put(PAY | ONCE)
    lab.system.submit("outer", refunded_payout("pay", Work("pay", "2027-02-28")))
    lab.work(broken="audit")
    assert lab.log == ["pay 02-28", "refund"]
    assert lab.open() == {"02-28": "failed"}
    assert lab.hand("pay", "02-28") == "started"


def test_a_rollback_opens_the_day_also_after_a_change_of_once(lab: Lab) -> None:
    lab.put(PAY)
    lab.system.submit("outer", refunded_payout("pay", Work("pay", "2027-02-28")))
    lab.system.succeed(*lab.begin())
    lab.put(PAY | ONCE)
    lab.work(broken="audit")
    assert lab.open() == {"02-28": "failed"}


def test_closing_a_day_of_a_workflow_closes_the_day_of_its_step(lab: Lab) -> None:
    lab.put(WAGES, NIGHT)
    lab.until("03-03T03", broken="wages")
    assert lab.close("night", "03-02")
    assert lab.open("night") == {"03-01": "failed"}
    assert lab.cell("night", "03-02") == ["closed"]


def test_a_day_whose_repair_has_begun_cannot_be_closed(lab: Lab) -> None:
    lab.put(PAY)
    lab.until("03-02T03", broken="pay")
    lab.system.repair([], [])
    repair = lab.begin()
    with pytest.raises(InvalidJob, match="pay#1"):
        lab.close("pay", "03-01")
    lab.system.succeed(*repair)
    assert lab.cell("pay", "03-01") == ["done"]


def test_a_closed_future_day_does_not_run(lab: Lab) -> None:
    lab.put(PAY)
    assert lab.close("pay", "03-01")
    lab.until("03-03T03")
    assert lab.did("pay") == ["03-02"]
