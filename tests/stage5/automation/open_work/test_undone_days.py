"""Days that are not done although nothing has failed. They are listed only on request."""

import pytest

from common.domain.result import Reason, stopped_result
from common.features.schedules.runs import BACKFILL
from stage5_ops.automation.calendars.operations import StoreCalendars
from stage5_ops.automation.jobs.flows.followers import Followers
from tests.stage5.automation.jobs.flows.stepped import ANN
from tests.stage5.automation.open_work.nights import DAY, MONDAY, NIGHTLY, SAME_DAY, TUESDAY, Nights

pytestmark = pytest.mark.long


def payout_with_followers(nights: Nights) -> None:
    nights.nightly("pay", params=DAY)
    nights.follower("report", "pay", SAME_DAY, params=DAY)
    nights.follower("alarm", "pay", SAME_DAY, params=DAY, when="failure")
    nights.follower("refresh", "pay", {})


def test_a_cancelled_day_stays_undone_until_a_run_does_it(nights: Nights) -> None:
    nights.nightly("pay", params=DAY)
    nights.nightly("sync")
    run = nights.fire("pay", MONDAY)
    nights.service.cancel([run, nights.fire("sync", MONDAY), nights.run("pay", day=TUESDAY)], ANN)
    assert (nights.undone(), nights.owed()) == ([f"pay {MONDAY} cancelled"], [])

    nights.service.retry([run], ANN)
    nights.finish(run, ok=False)
    assert (nights.undone(), nights.owed()) == ([f"pay {MONDAY} failed"], [f"pay {MONDAY}"])

    nights.finish(nights.run("pay", day=MONDAY))
    assert not nights.redis.exists("works:listed:failed", "works:listed:undone")


def test_missed_nights_are_undone_unless_the_job_does_not_want_them(nights: Nights) -> None:
    nights.nightly("pay", params=DAY)
    nights.nightly("reminder", params=DAY, schedule=NIGHTLY | {"catchUp": "none"})
    nights.nightly("sync")
    nights.finish(nights.run("pay", day=TUESDAY))
    for name in ("pay", "reminder", "sync"):
        nights.miss(name, MONDAY, "2026-06-03")
    assert (nights.undone(), nights.owed()) == ([f"pay {MONDAY} missed", "pay 2026-06-03 missed"], [])
    nights.finish(nights.fire("pay", MONDAY, BACKFILL))
    assert nights.undone() == ["pay 2026-06-03 missed"]


def test_the_days_off_of_a_calendar_are_not_missed(nights: Nights) -> None:
    StoreCalendars.on(nights.service).put_calendar("bank", {"holidays": [TUESDAY]}, ANN)
    nights.nightly("pay", params=DAY, schedule=NIGHTLY | {"calendar": "bank"})
    nights.miss("pay", MONDAY, "2026-06-03")
    assert nights.undone() == [f"pay {MONDAY} missed", "pay 2026-06-03 missed"]


def test_a_night_that_a_hanging_run_has_skipped_is_missed_even_if_a_pause_follows(nights: Nights) -> None:
    nights.nightly("pay", params=DAY, schedule=NIGHTLY | {"overlap": "skip"})
    nights.fire("pay", MONDAY)
    nights.fire("pay", TUESDAY)
    nights.leave_out("pay", "2026-06-03")
    assert nights.undone() == [f"pay {TUESDAY} missed", "pay 2026-06-03 paused"]


def test_closing_a_day_names_the_followers_that_owe_it(nights: Nights) -> None:
    payout_with_followers(nights)
    nights.fail("pay", MONDAY)

    closed = nights.operations.close_work("pay", None, "done in psql", ANN)

    assert [(work["jobId"], work["days"]) for work in closed["undone"]] == [("report", [MONDAY])]
    assert (nights.undone(), nights.owed()) == ([f"report {MONDAY} not-started"], [])
    nights.finish(nights.run("report", day=MONDAY))
    assert nights.undone() == []


def test_a_step_that_does_an_open_day_leaves_its_followers_undone(nights: Nights) -> None:
    nights.nightly("pay", params=DAY)
    nights.follower("report", "pay", SAME_DAY, params=DAY)
    nights.fail("pay", MONDAY)
    nights.put_flow("all", {"go": {"job": "pay", "params": {"day": MONDAY}}})
    nights.run("all")
    nights.finish_all()
    assert nights.undone() == [f"report {MONDAY} not-started"]


def test_each_closed_day_of_a_follower_that_needs_the_value_of_a_step_is_undone(nights: Nights) -> None:
    nights.nightly("make", params=DAY, task={"content": "./make", "returns": "json"})
    nights.follower("load", "make", {"batch": {"task": "make"}}, params={"batch": {"default": "1"}}, repair="all")
    nights.fail("make", MONDAY)
    nights.fail("make", TUESDAY)
    nights.operations.close_work("make", None, "made by hand", ANN)
    assert nights.undone() == [f"load {day} not-started" for day in (MONDAY, TUESDAY)]


@pytest.mark.parametrize("end", [Reason.CANCELLED, Reason.TIMEOUT])
def test_the_day_of_a_running_run_can_be_closed_before_its_cancel_ends(nights: Nights, end: Reason) -> None:
    payout_with_followers(nights)
    run = nights.fire("pay", MONDAY)
    attempt = nights.backend.run(run, "agent-1")
    nights.service.cancel([run], ANN)
    (work,) = nights.operations.left_by_cancel([run])["work"]
    assert (work["days"], work["followers"]) == ([MONDAY], ["report"])

    nights.operations.close_work("pay", [work["workId"]], "paid at the bank", ANN)
    nights.backend.ends(attempt, stopped_result(end, None, 60))

    assert nights.undone() == [f"report {MONDAY} not-started"]


def test_a_day_counts_its_successes(nights: Nights) -> None:
    nights.nightly("pay", params=DAY)
    run = nights.fire("pay", MONDAY)
    nights.finish(run)
    nights.finish(nights.again("pay", day=MONDAY))
    assert nights.state(run)["timesDone"] == 2


def test_a_follower_that_does_not_say_whether_each_run_counts_shows_what_it_lost(nights: Nights) -> None:
    nights.nightly("make", task={"content": "./make", "returns": "json"})
    nights.follower("load", "make", {"batch": {"task": "make"}}, params={"batch": {}})
    nights.finish(nights.fire("make", MONDAY), "seven")
    nights.service.cancel([nights.follow()], ANN)
    nights.pauses.pause_jobs(["load"], "upgrade", ANN)
    nights.finish(nights.fire("make", TUESDAY), "eight")
    Followers(nights.store, "manager-1").step()
    assert (nights.undone(), nights.owed()) == (["load cancelled", "load not-started"], [])


def test_a_day_done_manually_during_a_pause_leaves_the_day_of_its_follower_visible(nights: Nights) -> None:
    nights.nightly("pay", params=DAY)
    nights.follower("mail", "pay", SAME_DAY, params=DAY)
    nights.leave_out("pay", MONDAY)
    nights.finish(nights.jobs.run_job("pay", {"day": MONDAY}, "ann", followers=False)["taskId"])

    nights.pauses.resume_jobs(["pay"], "", "ann")

    assert nights.undone() == [f"mail {MONDAY} not-started"]
