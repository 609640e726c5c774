"""Which jobs have a row in the table of days, and in which order."""

import pytest

from common.features.schedules.schedule import Schedule
from common.text.timestamps import from_seconds
from stage5_ops.automation.repairs.operations import StoreRepairs
from tests.stage5.automation.jobs.flows.stepped import ANN, ROOT
from tests.stage5.automation.open_work.days.june import June, june
from tests.stage5.automation.open_work.nights import DAY, NIGHTLY, SAME_DAY
from tests.stage5.projects import add_projects, member

pytestmark = pytest.mark.long

TASK = {"content": "./work"}


def test_a_family_that_needs_a_person_comes_first(month: June) -> None:
    for name in ("all-well", "late", "pay"):
        month.nightly(name, params=DAY)
    month.follower("mail", "pay", SAME_DAY, params=DAY)
    month.follower("archive", "mail", SAME_DAY, params=DAY)
    month.follower("report", "pay", SAME_DAY, params=DAY)
    month.stop_scheduler("late", 1)
    month.fail("pay", "2026-05-01")
    month.operations.close_work("pay", None, "paid at the bank", ANN)

    assert month.names() == ["pay", " mail", "  archive", " report", "late", "all-well"]
    assert month.names(limit=2, offset=3) == [" report", "late"]
    assert month.names(job_id="mail") == ["mail", " archive"]
    table = month.table(limit=2)
    assert (table["total"], [row["olderNotDone"] for row in table["jobs"]]) == (6, [0, 1])


def test_a_job_has_a_row_while_a_schedule_asks_for_its_days(month: June) -> None:
    month.nightly("sync")
    month.put_job({"jobId": "pay", "params": DAY, "task": TASK})
    assert month.names() == []

    month.service.put_schedule("east", Schedule.of(NIGHTLY | {"job": "pay"}), ANN)
    month.nightly("sync", repair="all")
    assert month.names() == ["pay", "sync"]

    month.service.delete_schedule("east", ANN)
    month.nightly("sync")
    assert month.names() == []
    month.jobs.delete_job("pay", ROOT, admin=True)
    assert month.names(job_id="pay") == []
    assert not month.redis.exists("works:dated")


def test_a_team_and_a_runner_see_only_their_jobs(month: June) -> None:
    month.nightly("billing-pay", params=DAY)
    month.follower("billing-mail", "billing-pay", SAME_DAY, params=DAY)
    month.nightly("wages", params=DAY)
    month.fail("wages", june(1))
    month.fail("billing-pay", june(1))
    foreign = month.days.day_choices([f"wages/{june(1)}"])
    add_projects(month.store, "billing", since=from_seconds(month.store.now() + 1))

    (row,) = month.table(patterns=["*-mail"])["jobs"]
    assert (row["jobId"], row["follows"], row["days"][-3]["state"]) == ("billing-mail", None, "open")
    assert month.days.day_work("billing-pay", june(1), ["*-mail"]) == []

    month.service = member(month.service, billing="operator")
    assert month.names() == ["billing-pay", " billing-mail"]
    assert month.table()["needAttention"] == 1
    assert (month.names(job_id="wages"), month.work("wages", 1)) == ([], [])
    assert month.days.day_choices([f"wages/{june(1)}"]) == []
    assert not any(StoreRepairs.on(month.service).plan_chosen_repair(foreign).values())
    # This run is from before the team had the job.
    (work,) = month.work("billing-pay", 1)
    assert (work["state"], work["runs"], work["params"]) == ("open", [], {})


def test_the_table_ends_with_today_in_the_zone_that_is_ahead(month: June) -> None:
    month.nightly("pay", params=DAY, schedule=NIGHTLY | {"timezone": "Pacific/Pago_Pago"})
    behind = month.days.day_table()
    ahead = month.days.day_table(zone="Pacific/Kiritimati")
    assert len(ahead["days"]) == 14
    assert behind["days"][-1] == behind["today"] < ahead["today"]


def test_a_date_alone_chooses_that_day_of_all_jobs_that_the_caller_sees(month: June) -> None:
    for name in ("pay", "ship", "well"):
        month.nightly(name, params=DAY)
    for name, day in (("pay", 1), ("pay", 2), ("ship", 2)):
        month.fail(name, june(day))
    month.succeed("well", 2)

    night = month.days.day_choices([june(2)])

    assert len(night) == 2
    assert night == month.days.day_choices([f"pay/{june(2)}", f"ship/{june(2)}"])
    assert month.days.day_choices([june(2), f"ship/{june(2)}"]) == night
    assert month.days.day_choices([june(2)], ["ship"]) == night[1:]
    assert month.days.day_choices([june(3)]) == []
