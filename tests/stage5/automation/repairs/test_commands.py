"""`dts retry --open` names the days that need a choice, and the command that runs them."""

import json
import shlex

import pytest

from dts_tools.output.exit_codes import ExitCode
from tests.client.backend import ApiBackend
from tests.stage5.automation.jobs.cli.conftest import _api, backend, client, dts
from tests.stage5.automation.open_work.nights import DAY, MONDAY, Nights
from tests.tools.cli.conftest import Dts

pytestmark = pytest.mark.long

__all__ = ["_api", "backend", "client", "dts"]


def test_a_cancelled_day_runs_by_the_command_that_the_plan_names(dts: Dts, backend: ApiBackend) -> None:
    nights = Nights(backend.redis)
    nights.nightly("pay", params=DAY)
    nights.nightly("mail", schedule=None, after={"job": "pay"})
    dts("cancel", nights.fire("pay", MONDAY))

    shown = dts("retry", "--open", "pay", "--yes")
    assert shown.exit_code == ExitCode.OK
    assert "its run was cancelled" in shown.stdout
    assert "The server runs" not in shown.stderr

    command = shlex.split(shown.stdout.partition("To run that too: dts ")[2])
    answer = json.loads(dts(*command, "--no-followers", "--yes", "--json").stdout)
    assert [work["followers"] for work in answer["plan"]["runs"]] == [[]]
    assert answer["repair"]["counts"]["waiting"] == 1
    assert "--no-followers" in dts("audit", "--verb", "repair.start").stdout
    assert dts("retry", "pay#1", "--also", "cancelled").exit_code == ExitCode.USAGE


def test_the_plan_names_a_manual_success_with_other_values(dts: Dts, backend: ApiBackend) -> None:
    nights = Nights(backend.redis)
    nights.nightly("pay", params=DAY | {"batch": {"type": "integer", "default": 500}})
    nights.fail("pay", MONDAY)
    nights.finish(nights.run("pay", day=MONDAY, batch=50))
    nights.pauses.pause_jobs(["pay"], "audit", "ann")
    left_out = dts("retry", "--open").stdout
    nights.pauses.resume_jobs(["pay"], "", "ann")

    for shown in (left_out, dts("retry", "--open").stdout):
        assert "pay#2 has done this day with other values" in shown
        assert "dts retry --open --also unknown" in shown
        assert "close" not in shown


def test_a_full_plan_says_how_many_days_remain(dts: Dts, backend: ApiBackend, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("stage5_ops.automation.repairs.planning.MOST_ITEMS", 3)
    nights = Nights(backend.redis)
    nights.nightly("pay", params=DAY)
    nights.miss("pay", "2026-05-01", "2026-05-31")
    nights.undone()
    assert "These are the oldest, and 28 more are not listed." in dts("retry", "--open").stdout
    assert "28 more don't fit into one repair" in dts("retry", "--open", "--also", "missed").stdout
