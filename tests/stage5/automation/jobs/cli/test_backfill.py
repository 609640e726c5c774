"""`dts backfill` shows its plan, and starts it only if somebody agrees."""

import json

import pytest

from common.client import Client
from dts_tools.output.exit_codes import ExitCode
from tests.stage5.automation.jobs.cli.daily_payout import TASK, end, put_job
from tests.tools.cli.conftest import Dts
from tests.tools.cli.fake_agent import FakeAgent

pytestmark = pytest.mark.long

DECEMBER = ("backfill", "pay", "--days", "2025-12")


def test_a_dry_run_shows_the_days_and_the_followers(dts: Dts, client: Client) -> None:
    put_job(client, {"task": TASK})
    client.put_job("mail", params={"day": {"type": "date"}}, after="pay", task=TASK)

    shown = dts(*DECEMBER, "--dry-run")

    assert shown.exit_code == ExitCode.OK
    assert shown.stdout.startswith("Will run pay for 2025-12-01..2025-12-31 (31 runs):\n  2025-12-01\n")
    assert "Then, when their inputs are done: mail" in shown.stdout
    assert dts(*DECEMBER).exit_code == ExitCode.USAGE
    assert len(client.plan_job_backfill("pay", "2025-12")["runs"]) == 31


def test_a_started_backfill_is_not_started_twice_and_can_be_stopped(dts: Dts, client: Client) -> None:
    put_job(client, {"task": TASK})

    repair = json.loads(dts(*DECEMBER, "--yes", "--json").stdout)["repair"]

    assert client.backfill_job("pay", "2025-12")["repair"] is None
    assert client.stop_repair(repair["repairId"])["counts"]["skipped"] == 31
    assert client.backfill_job("pay", "2025-12")["repair"]["counts"]["waiting"] == 31


def test_days_that_wait_in_a_backfill_are_not_called_missed(dts: Dts, client: Client) -> None:
    put_job(client, {"task": TASK})
    repair = client.backfill_job("pay", "2025-12-01..2025-12-02")["repair"]

    waiting = dts("status").stderr
    client.stop_repair(repair["repairId"])

    assert "2025-12-01 (waits in a repair or backfill)" in waiting
    assert "missed" not in waiting
    assert "2025-12-01 (missed)" in dts("status").stderr


def test_the_plan_says_clearly_that_it_repeats_a_payment(dts: Dts, client: Client, agent: FakeAgent) -> None:
    put_job(client, {"task": TASK}, once=["day"])
    client.run_job("pay", {"day": "2025-12-02"})
    end(agent, ok=True)

    assert "Done already: 1 in 2025-12-02" in dts(*DECEMBER, "--dry-run").stdout
    assert "pay has `once`, and this REPEATS work" in dts(*DECEMBER, "--again", "--dry-run").stdout


def test_a_mistake_has_its_exit_code(dts: Dts, client: Client) -> None:
    put_job(client, {"task": TASK})
    assert dts("backfill", "pay", "--days", "soon").exit_code == ExitCode.USAGE
    assert dts("backfill", "other", "--days", "2025-12").exit_code == ExitCode.NOT_FOUND
