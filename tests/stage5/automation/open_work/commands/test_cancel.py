"""What `dts cancel` says about open work, and its option --close."""

from typing import Any

import pytest

from common.domain.errors import AlreadyDone
from common.domain.result import Reason, stopped_result
from dts_tools.output.exit_codes import ExitCode
from tests.stage5.automation.open_work.commands.conftest import FRIDAY, REGIONS
from tests.stage5.automation.open_work.nights import DAY, MONDAY, SAME_DAY, TUESDAY, Nights
from tests.tools.cli.conftest import Dts

pytestmark = pytest.mark.long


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


def test_the_advice_of_a_cancel_names_the_run_that_is_still_stopping(dts: Dts, nights: Nights) -> None:
    running = nights.fire("pay", "2026-06-04")
    nights.backend.run(running)
    assert "dts job close 'pay#4' --note TEXT" in dts("cancel", running).stderr
