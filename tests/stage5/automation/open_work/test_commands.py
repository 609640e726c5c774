"""`dts job close`, and open work in `dts status`."""

import json
from pathlib import Path
from typing import Any

import pytest

from common.domain.errors import AlreadyDone
from common.domain.result import Reason, stopped_result
from common.features.schedules.schedule import Schedule
from dts_tools.cli import open_retry
from dts_tools.output.exit_codes import ExitCode
from stage5_ops.automation.jobs.flows.followers import Followers
from stage5_ops.automation.repairs.closing import StoreClosing
from stage5_ops.automation.repairs.operations import StoreRepairs
from stage5_ops.automation.repairs.services import Repairer
from tests.client.backend import ApiBackend
from tests.stage5.automation.jobs.cli.conftest import _api, backend, client, dts
from tests.stage5.automation.open_work.nights import DAY, MONDAY, NIGHTLY, SAME_DAY, TUESDAY, Nights
from tests.tools.cli.conftest import Dts

pytestmark = pytest.mark.long

FRIDAY = "2026-06-05"
REGIONS = DAY | {"region": {"default": "eu"}, "batch": {"type": "integer", "default": 100}}

__all__ = ["_api", "backend", "client", "dts"]


@pytest.fixture
def nights(backend: ApiBackend) -> Nights:
    found = Nights(backend.redis)
    found.nightly("pay", params=DAY)
    found.fail("pay", MONDAY)
    found.fail("pay", TUESDAY)
    found.finish(found.fire("pay", "2026-06-03"))
    return found


@pytest.mark.parametrize("name", ["pay#1", "pay.20260601T020000Z"])
def test_a_run_closes_its_day_and_a_job_all_days(dts: Dts, nights: Nights, name: str) -> None:
    assert f"Closed: pay#1 for {MONDAY}" in dts("job", "close", name, "--note", "by hand").stderr
    assert dts("job", "close", name, "--note", "again").exit_code == ExitCode.NOT_FOUND
    assert dts("job", "close", "pay", "--note", " ").exit_code == 2
    assert nights.owed() == [f"pay {TUESDAY}"]
    assert dts("job", "close", "pay", "--note", "not needed").exit_code == ExitCode.OK
    assert nights.owed() == []
    assert dts("audit").stdout.count("job.close") == 2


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
        assert refused.exit_code == ExitCode.NOT_FOUND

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


@pytest.mark.usefixtures("nights")
def test_the_status_names_open_days_after_a_later_success(dts: Dts, monkeypatch: pytest.MonkeyPatch) -> None:
    # No task-manager scans for problems here.
    monkeypatch.setattr("stage5_ops.system.problems.commands._read_problems", lambda *_: {"problems": []})
    result = dts("status")
    assert f"The job pay has open work: pay#1 for {MONDAY}, pay#2 for {TUESDAY}" in result.stderr
    assert "No problems" not in result.stderr
    assert result.exit_code == ExitCode.OK
    assert json.loads(dts("status", "--json").stdout)["openWork"]["total"] == 1


def test_the_status_counts_jobs_beyond_its_lines(dts: Dts, nights: Nights, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("stage5_ops.system.problems.commands._read_problems", lambda *_: {"problems": []})
    for number in range(101):
        nights.nightly(f"sync{number}")
        nights.fail(f"sync{number}", MONDAY)
    printed = dts("status").stderr
    assert printed.count("is failing") == printed.count("# open work") == 20
    assert "Also failing" not in printed
    assert "Further jobs with open work: 32" in printed


@pytest.mark.usefixtures("nights")
def test_removing_a_job_names_its_open_work(dts: Dts) -> None:
    assert f"stay listed: pay#1 {MONDAY}, pay#2 {TUESDAY}" in dts("job", "remove", "pay").stderr


def test_a_job_with_days_without_a_run_is_not_pruned(dts: Dts, backend: ApiBackend, tmp_path: Path) -> None:
    file = tmp_path / "jobs.json"
    job = {"params": DAY, "schedule": NIGHTLY, "task": {"content": "./work"}}
    file.write_text(json.dumps({"jobId": "pay", **job}))
    nights = Nights(backend.redis)
    apply = ("apply", str(file), "--source", "git", "--prune")
    assert dts(*apply).exit_code == ExitCode.OK
    nights.miss("pay", MONDAY, TUESDAY)
    assert len(nights.undone()) == 2
    file.write_text(json.dumps({"jobId": "other", **job}))
    assert dts(*apply).exit_code == ExitCode.USAGE
    assert len(nights.undone()) == 2


def test_joining_a_repair_that_fails(dts: Dts, nights: Nights, monkeypatch: pytest.MonkeyPatch) -> None:
    def somebody_is_quicker(plan: Any) -> bool:
        StoreRepairs.on(nights.service).start_repair([work["key"] for work in plan["runs"]], False, "ann")
        return True

    def fail_meanwhile(*given: Any) -> Any:
        Repairer(nights.store).step()
        for task_id in nights.ready():
            nights.finish(task_id, ok=False)
        Repairer(nights.store).step()
        return wait(*given)

    wait = open_retry.wait_for_repair
    monkeypatch.setattr(open_retry, "agrees", somebody_is_quicker)
    monkeypatch.setattr(open_retry, "wait_for_repair", fail_meanwhile)
    printed = dts("retry", "--open", "--one-at-a-time", "--wait").stderr
    for part in ("at http", "goes on without --one-at-a-time", "dts logs 'pay#2'", "still open in 1 job"):
        assert part in printed


def test_waiting_for_a_repair_fails_with_its_follower(
    dts: Dts, nights: Nights, monkeypatch: pytest.MonkeyPatch
) -> None:
    def fail_the_follower(*given: Any) -> Any:
        for ok in (True, False):
            Repairer(nights.store).step()
            Followers(nights.store, "test").step()
            (task_id,) = nights.ready()
            nights.finish(task_id, ok=ok)
        Repairer(nights.store).step()
        return wait(*given)

    nights.nightly("load", params=DAY)
    nights.follower("mail", "load", {}, params=DAY)
    nights.fail("load", MONDAY)
    wait = open_retry.wait_for_repair
    monkeypatch.setattr(open_retry, "wait_for_repair", fail_the_follower)
    waited = dts("retry", "--open", "load", "--yes", "--wait")
    assert waited.exit_code == ExitCode.FAILED
    assert "The follower mail#1" in waited.stderr


def test_without_a_terminal_left_out_work_stays_open_and_is_closed_by_its_day(dts: Dts, nights: Nights) -> None:
    nights.leave_out("pay", "2026-06-04")
    resumed = dts("job", "resume", "pay")
    assert resumed.exit_code == ExitCode.OK
    assert "day=2026-06-04" in resumed.stdout
    assert "To run it: dts retry --open pay" in resumed.stderr
    assert "a run for 2026-06-04 (left out by the pause 'upgrade' of ann)" in dts("status").stderr

    assert dts("job", "close", "pay", "--day", "", "--note", "holiday").exit_code == ExitCode.NOT_FOUND
    dts("job", "close", "pay", "--day", "2026-06-04", "--note", "holiday")
    assert nights.owed() == [f"pay {MONDAY}", f"pay {TUESDAY}"]


@pytest.mark.parametrize(("answer", "still_open", "repairs"), [("run", 3, 1), ("close", 2, 0), ("", 3, 0)])
def test_a_resume_at_a_terminal_asks_once(
    dts: Dts, nights: Nights, monkeypatch: pytest.MonkeyPatch, *, answer: str, still_open: int, repairs: int
) -> None:
    monkeypatch.setattr("click.testing._NamedTextIOWrapper.isatty", lambda _: True, raising=False)
    nights.leave_out("pay", "2026-06-04")
    assert dts("job", "resume", "pay", stdin=f"{answer}\n").exit_code == ExitCode.OK
    assert len(nights.owed()) == still_open
    assert len(StoreRepairs.on(nights.service).repairs()) == repairs


def test_an_empty_option_is_refused(dts: Dts, nights: Nights) -> None:
    nights.leave_out("pay", "2026-06-04")
    for words in (
        ("job", "resume", "pay", "--pause", ""),
        ("agent", "unshare", "build1", "--with", ""),
    ):
        refused = dts(*words)
        assert (refused.exit_code, "is empty" in refused.stderr) == (ExitCode.USAGE, True), refused.stderr
    assert len(nights.pauses.pauses()["pauses"]) == 1


def test_the_status_has_one_line_for_an_ended_pause(dts: Dts, nights: Nights, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("stage5_ops.system.problems.commands._read_problems", lambda *_: {"problems": []})
    nights.nightly("mail", params=DAY)
    nights.nightly("sync", params=DAY)
    for job_id in ("mail", "pay", "sync"):
        nights.leave_out(job_id, "2026-06-04")
        nights.pauses.resume_jobs([job_id], "", "bob")
    printed = dts("status").stderr
    assert "2 jobs have open work, left out by the pause 'upgrade' of ann: mail, sync" in printed
    assert printed.count("has open work") == printed.count("pay#1") == 1


def test_a_cancel_names_the_day_that_stays_undone_or_closes_it(dts: Dts, nights: Nights) -> None:
    nights.follower("report", "pay", SAME_DAY, params=DAY)
    hanging = nights.fire("pay", "2026-06-04")
    paid = nights.fire("pay", "2026-06-05")

    assert "pay for 2026-06-04 stays undone, also for report" in dts("cancel", hanging).stderr
    closing = dts("cancel", paid, "--close", "paid at the bank").stderr

    assert "Closed: pay for 2026-06-05" in closing
    assert "nothing was closed" not in closing
    assert "its work is already closed" in dts("cancel", paid, "--close", "once more").stderr
    assert "The follower report for 2026-06-05 stays undone" in closing
    assert nights.undone()[2:] == ["pay 2026-06-04 cancelled", "report 2026-06-05 not-started"]
    assert "report for 2026-06-04 stays undone" in dts("job", "close", "pay#4", "--note", "holiday").stderr


def test_a_cancel_that_comes_too_late_still_closes_the_day(dts: Dts, nights: Nights) -> None:
    closing = dts("cancel", nights.fail("pay", "2026-06-04"), "--close", "psql")

    assert "Closed: pay for 2026-06-04" in closing.stderr
    assert "refused" not in closing.output
    assert closing.exit_code == ExitCode.OK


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


@pytest.mark.parametrize("fields", [{}, {"once": ["day", "region"]}], ids=["all", "once"])
@pytest.mark.parametrize("moment", ["waiting", "stopping", "stopped", "repeating"])
def test_a_cancel_closes_the_day_of_a_manual_run(dts: Dts, nights: Nights, fields: dict[str, Any], moment: str) -> None:
    nights.nightly("hang", params=REGIONS, **fields)
    run = nights.run("hang", day=FRIDAY)
    if moment == "repeating":
        nights.finish(run)
        run = nights.again("hang", day=FRIDAY)
    attempt = None if moment == "waiting" else nights.backend.run(run)
    if attempt and moment == "stopped":
        dts("cancel", run)
        nights.backend.ends(attempt, stopped_result(Reason.CANCELLED, None, 60))

    closing = dts("cancel", run, "--close", "paid in psql")
    once_more = dts("cancel", run, "--close", "once more")
    if attempt and moment != "stopped":
        nights.backend.ends(attempt, stopped_result(Reason.CANCELLED, None, 60))

    assert f"Closed: hang for {FRIDAY} with " in closing.stderr
    assert closing.exit_code == ExitCode.OK
    assert once_more.exit_code == ExitCode.REFUSED
    assert nights.undone() == [f"pay {MONDAY} failed", f"pay {TUESDAY} failed"]
    with pytest.raises(AlreadyDone, match="paid in psql"):
        nights.run("hang", day=FRIDAY)


def test_a_cancel_that_closes_nothing_says_why_and_fails(dts: Dts, nights: Nights) -> None:
    nights.nightly("sync")
    runs = {
        "the days of sync don't count": nights.run("sync"),
        "its work is already done": nights.again("pay", day="2026-06-03"),
        "it does no day's work of a job": dts("submit", "true").stdout.strip(),
    }
    for day, (why, run) in enumerate(runs.items(), 10):
        refused = dts("cancel", run, nights.fire("pay", f"2026-07-{day}"), "--close", "by hand")
        assert f"nothing was closed for {run}, because {why}" in refused.stderr
        assert "Closed: pay for 2026-07-" in refused.stderr
        assert refused.exit_code == ExitCode.REFUSED
    assert dts("cancel", "no-such-run", "--close", "by hand").exit_code == ExitCode.NOT_FOUND


def test_a_cancel_says_that_a_manual_run_with_once_may_have_paid(dts: Dts, nights: Nights) -> None:
    nights.nightly("hang", params=REGIONS, once=["day", "region"])
    assert "hang for" not in dts("cancel", nights.run("hang", day=MONDAY)).stderr
    run = nights.run("hang", day=FRIDAY)
    attempt = nights.backend.run(run)

    assert f"hang for {FRIDAY} may have been done, so it stays open as unknown" in dts("cancel", run).stderr

    nights.backend.ends(attempt, stopped_result(Reason.CANCELLED, None, 60))
    assert [work for work in nights.undone() if "hang" in work] == [f"hang {FRIDAY} unknown"]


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


def test_a_day_in_progress_is_closed_only_by_a_cancel(dts: Dts, nights: Nights) -> None:
    retried = nights.run("pay", day=MONDAY)
    nights.backend.run(retried)

    refused = dts("job", "close", "pay", "--day", MONDAY, "--note", "by hand")
    others = dts("job", "close", "pay", "--note", "by hand")

    for result in (refused, others):
        assert result.exit_code == ExitCode.USAGE
        assert "dts cancel 'pay#4' --close NOTE" in result.stderr
    assert nights.owed() == [f"pay {MONDAY}"]
    assert f"Closed: pay for {MONDAY}" in dts("cancel", "pay#4", "--close", "by hand").stderr
    assert nights.owed() == []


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


def test_the_advice_of_a_cancel_names_the_run_that_is_still_stopping(dts: Dts, nights: Nights) -> None:
    running = nights.fire("pay", "2026-06-04")
    nights.backend.run(running)
    assert "dts job close 'pay#4' --note TEXT" in dts("cancel", running).stderr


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


def test_the_days_of_a_pause_are_listed_and_wait_for_its_end(
    dts: Dts, nights: Nights, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("stage5_ops.system.problems.commands._read_problems", lambda *_: {"problems": []})
    nights.nightly("mail", params=DAY)
    nights.leave_out("mail", MONDAY)

    assert "only after `dts job resume JOB`" in dts("status").stderr
    repair = dts("retry", "--open", "--yes")
    assert repair.exit_code == ExitCode.OK
    assert "its job is paused; repair it after the pause" in repair.stdout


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


@pytest.mark.usefixtures("nights")
def test_a_job_shows_its_kind(dts: Dts) -> None:
    assert "repair\tall" in dts("job", "get", "pay").stdout
