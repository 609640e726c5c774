"""A daily payout, whose days a test backfills and ends."""

from typing import Any

from common.client import Client
from common.domain.result import exit_result
from tests.tools.cli.conftest import Dts
from tests.tools.cli.fake_agent import FakeAgent

TASK = {"content": "./pay", "onAgentLost": "requeue"}


def put_job(client: Client, shape: dict[str, Any], **more: Any) -> None:
    schedule = {"cron": "0 2 * * *", "timezone": "UTC"}
    client.put_job("pay", params={"day": {"type": "date", "default": "today"}}, schedule=schedule, **shape, **more)


def backfill(dts: Dts, first: int, last: int) -> str:
    done = dts(
        "schedule", "backfill", "pay", "--from", f"2026-01-0{first}T00:00Z", "--until", f"2026-01-0{last}T23:00Z"
    )
    assert done.exit_code == 0, done.stderr
    return done.stderr


def end(agent: FakeAgent, *, ok: bool) -> str:
    """End the next task, and return its day."""
    agent._store.promote("test")
    assert agent.takes()
    day = agent.task.spec.env["PARAM_DAY"]
    agent._ends(exit_result(0 if ok else 1))
    return day
