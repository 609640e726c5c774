"""`dts job close`."""

import pytest

from common.domain.errors import AlreadyDone
from common.features.schedules.schedule import Schedule
from dts_tools.output.exit_codes import ExitCode
from stage5_ops.automation.repairs.closing import StoreClosing
from tests.stage5.automation.open_work.commands.conftest import FRIDAY, REGIONS
from tests.stage5.automation.open_work.nights import DAY, MONDAY, NIGHTLY, SAME_DAY, TUESDAY, Nights
from tests.tools.cli.conftest import Dts

pytestmark = pytest.mark.long


@pytest.mark.parametrize("name", ["pay#1", "pay.20260601T020000Z"])
def test_a_run_closes_its_day_and_a_job_all_days(dts: Dts, nights: Nights, name: str) -> None:
    assert f"Closed: pay#1 for {MONDAY}" in dts("job", "close", name, "--note", "by hand").stderr
    assert dts("job", "close", name, "--note", "again").exit_code == ExitCode.NOT_FOUND
    assert dts("job", "close", "pay", "--note", " ").exit_code == 2
    assert nights.owed() == [f"pay {TUESDAY}"]
    assert dts("job", "close", "pay", "--note", "not needed").exit_code == ExitCode.OK
    assert nights.owed() == []
    assert dts("audit").stdout.count("job.close") == 2


@pytest.mark.parametrize(
    ("name", "advice"),
    [
        ("sync", "name that run, like sync#"),
        ("sync#1", "a later success makes up"),
        ("snyc#1", "there is no job 'snyc'"),
    ],
)
def test_closing_a_failed_manual_run_without_a_day_gives_advice(
    dts: Dts, nights: Nights, name: str, advice: str
) -> None:
    nights.put_job({"jobId": "sync", "task": {"content": "./sync"}})
    nights.finish(nights.run("sync"), ok=False)
    refused = dts("job", "close", name, "--note", "known")
    assert advice in refused.stderr
    assert refused.exit_code == ExitCode.NOT_FOUND


def test_each_named_day_is_closed(dts: Dts, nights: Nights, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("click.testing._NamedTextIOWrapper.isatty", lambda _: True, raising=False)
    nights.fail("pay", "2026-06-04")
    assert dts("job", "close", "pay", "--day", MONDAY, "--day", TUESDAY, "--note", "by hand").exit_code == ExitCode.OK
    assert nights.owed() == ["pay 2026-06-04"]


@pytest.mark.parametrize("day", [(), ("--day", MONDAY)])
def test_with_one_day_or_none_the_last_note_wins(dts: Dts, nights: Nights, day: tuple[str, ...]) -> None:
    assert dts("job", "close", "pay", *day, "--note", "default", "--note", "mine").exit_code == ExitCode.OK
    closed = nights.state("pay.20260601T020000Z")["closed"]
    assert closed
    assert closed["note"] == "mine"


def test_a_closed_or_done_day_does_not_keep_the_others_open(dts: Dts, nights: Nights) -> None:
    dts("job", "close", "pay", "--day", MONDAY, "--note", "by hand")
    settled = ("--day", MONDAY, "--day", "2026-06-03")
    assert dts("job", "close", "pay", *settled, "--note", "again").exit_code == ExitCode.NOT_FOUND
    for mistyped in ("2026-06-31", "20260601", "monday"):
        refused = dts("job", "close", "pay", "--day", mistyped, "--day", TUESDAY, "--note", "by hand")
        assert "is not a date like 2027-03-01" in refused.stderr
        assert refused.exit_code == ExitCode.USAGE

    closing = dts("job", "close", "pay", *settled, "--day", TUESDAY, "--note", "by hand")

    assert closing.exit_code == ExitCode.OK
    assert f"Already closed or done: {MONDAY}\nAlready closed or done: 2026-06-03" in closing.stderr
    assert nights.owed() == []


def test_closing_drops_no_day_note_or_value_silently(dts: Dts, nights: Nights) -> None:
    nights.nightly("pay", params=DAY, schedule=NIGHTLY | {"cron": "0 2 * * mon-fri"})
    saturday = dts("job", "close", "pay", "--day", MONDAY, "--day", "2026-06-20", "--note", "by hand")
    assert saturday.exit_code == ExitCode.USAGE
    assert "no open work for '2026-06-20', and no schedule asks" in saturday.stderr
    notes = ("--day", MONDAY, "--note", "by hand", "--day", TUESDAY, "--note", "at the bank")
    assert dts("job", "close", "pay", *notes).exit_code == ExitCode.USAGE
    values = ("-p", f"day={MONDAY}", "-p", f"day={TUESDAY}")
    assert dts("job", "close", "pay", *values, "--note", "by hand").exit_code == ExitCode.NOT_FOUND
    assert nights.owed() == [f"pay {MONDAY}", f"pay {TUESDAY}"]


def test_an_option_is_not_taken_for_a_forgotten_note(dts: Dts, nights: Nights) -> None:
    run = nights.fire("pay", "2026-06-04")
    for words in (("cancel", run, "--close", "--note", "x"), ("job", "close", "pay", "--note", "--json")):
        refused = dts(*words)
        assert "looks like the next option" in refused.stderr
        assert refused.exit_code == ExitCode.USAGE
    assert nights.ready() == [run]
    assert nights.owed() == [f"pay {MONDAY}", f"pay {TUESDAY}"]


def test_a_manual_run_is_closed_by_its_name_once_it_has_failed(dts: Dts, nights: Nights) -> None:
    run = nights.run("pay", day=FRIDAY)
    assert "dts cancel 'pay#4' --close NOTE" in dts("job", "close", "pay#4", "--note", "too early").stderr
    nights.finish(run, ok=False)

    closing = dts("job", "close", "pay#4", "--note", "paid in psql")
    assert (closing.exit_code, closing.stderr) == (ExitCode.OK, f"Closed: pay#4 for {FRIDAY}\n")

    assert "there is no run pay#99" in dts("job", "close", "pay#99", "--note", "a typo").stderr
    assert "because its work is already closed" in dts("job", "close", run, "--note", "once more").stderr
    assert nights.owed() == [f"pay {MONDAY}", f"pay {TUESDAY}"]
    with pytest.raises(AlreadyDone, match="paid in psql"):
        nights.run("pay", day=FRIDAY)


def test_closing_a_day_in_advance_names_the_values_of_the_schedule(dts: Dts, nights: Nights) -> None:
    nights.nightly("pay2", params=REGIONS, once=["day", "region"])
    closing = dts("job", "close", "pay2", "--day", "2099-05-01", "--note", "bank holiday")
    assert "Closed: pay2 for 2099-05-01 with region=eu. It was not open" in closing.stderr
    nights.run("pay2", day="2099-05-01", region="us")
    with pytest.raises(AlreadyDone, match="bank holiday"):
        nights.run("pay2", day="2099-05-01", batch=50)


@pytest.mark.parametrize("day", [(), ("--day", MONDAY)])
def test_closing_tells_a_mistyped_job_from_a_removed_one(dts: Dts, nights: Nights, day: tuple[str, ...]) -> None:
    mistyped = dts("job", "close", "pya", *day, "--note", "by hand")
    assert "there is no job 'pya'" in mistyped.stderr
    assert mistyped.exit_code == ExitCode.NOT_FOUND

    nights.jobs.delete_job("pay", "ann")
    assert dts("job", "close", "pay", "--note", "by hand").exit_code == ExitCode.OK
    assert "pay has no open work" in dts("job", "close", "pay", *day, "--note", "by hand").stderr


def test_a_future_day_is_closed_for_one_region_and_for_a_follower(dts: Dts, nights: Nights) -> None:
    nights.put_job({"jobId": "ship", "task": {"content": "./ship"}, "params": DAY | {"region": {}}})
    nights.follower("mail", "ship", SAME_DAY, params=DAY)
    for region in ("eu", "us"):
        schedule = Schedule.of(NIGHTLY | {"job": "ship", "params": {"region": region}})
        nights.service.put_schedule(region, schedule, "ann")
    holiday = ("--day", "2099-06-01", "--note", "holiday")

    assert dts("job", "close", "ship", *holiday, "-p", "region=ue").exit_code == ExitCode.USAGE
    assert "Closed: mail for 2099-06-01. It was not open" in dts("job", "close", "mail", *holiday).stderr
    assert dts("job", "close", "ship", *holiday, "-p", "region=eu").exit_code == ExitCode.OK

    nights.run("ship", day="2099-06-01", region="us")
    with pytest.raises(AlreadyDone, match="holiday"):
        nights.run("ship", day="2099-06-01", region="eu")


def test_the_follower_of_a_closed_future_day_is_not_repaired_early(dts: Dts, nights: Nights) -> None:
    nights.follower("mail", "pay", SAME_DAY, params=DAY)
    closing = dts("job", "close", "pay", "--day", "2099-06-01", "--note", "holiday")
    assert "The follower mail for 2099-06-01 will not start" in closing.stderr
    assert "its time has not come yet" in dts("retry", "--open", "mail", "--also", "not-started", "--yes").stdout


def test_a_workflow_is_closed_by_the_day_of_its_steps(dts: Dts, nights: Nights) -> None:
    nights.nightly("night", workflow={"tasks": {"pay": {"job": "pay", "params": {"day": "yesterday"}}}})
    nights.miss("night", "2026-06-10", "2026-06-11")
    dts("job", "close", "night", "--day", "2026-06-10", "--note", "by hand")
    assert [work for work in nights.undone() if "night" in work] == ["night 2026-06-09 missed"]


def test_a_failed_hour_is_closed_without_the_later_hours_of_its_day(nights: Nights) -> None:
    nights.nightly("load", repair="all", schedule=NIGHTLY | {"cron": "0 * * * *"})
    nights.fail("load", MONDAY)
    closing = StoreClosing.on(nights.service)
    assert len(closing.close_work("load", None, "by hand", "ann", MONDAY)["closed"]) == 1
    assert len(closing.close_work("load", None, "holiday", "ann", "2099-06-01")["closed"]) == 24


def test_one_region_of_a_day_is_closed(dts: Dts, nights: Nights) -> None:
    nights.put_job({"jobId": "ship", "task": {"content": "./ship"}, "params": DAY | {"region": {}}})
    for region in ("eu", "us"):
        schedule = Schedule.of(NIGHTLY | {"job": "ship", "params": {"region": region}})
        nights.service.put_schedule(region, schedule, "ann")
        nights.fail(region, "2026-06-04")

    closing = dts("job", "close", "ship", "--day", "2026-06-04", "-p", "region=eu", "--note", "psql")

    assert "Closed: ship#1 for 2026-06-04 region=eu" in closing.stderr
    assert [work["params"]["region"] for work in nights.open() if work["jobId"] == "ship"] == ["us"]

    nights.fail("eu", "2026-06-05")
    both = dts("job", "close", "ship", "--day", "2026-06-04", "--day", "2026-06-05", "-p", "region=eu", "--note", "sql")
    assert "Already closed or done: 2026-06-04" in both.stderr
    assert [work["params"]["region"] for work in nights.open() if work["jobId"] == "ship"] == ["us"]


def test_work_without_a_date_parameter_is_closed_by_its_day(dts: Dts, nights: Nights) -> None:
    nights.nightly("timed", repair="all")
    nights.fail("timed", "2026-06-04")
    nights.fail("timed", "2026-06-05")
    dts("job", "close", "timed", "--day", "2026-06-04", "--note", "psql")
    assert [work for work in nights.undone() if "timed" in work] == ["timed 2026-06-05 failed"]
