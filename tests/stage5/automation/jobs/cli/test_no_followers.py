"""Each way to start a job can leave out the followers."""

from typing import Any

import pytest

from common.client import Client
from stage5_ops.automation.jobs.flows.followers import Followers
from tests.client.backend import ApiBackend
from tests.stage5.automation.jobs.cli.daily_payout import TASK, backfill, end, put_job
from tests.tools.cli.conftest import Dts
from tests.tools.cli.fake_agent import FakeAgent

pytestmark = pytest.mark.long

STEPS: dict[str, Any] = {"workflow": {"tasks": {"pay": TASK}}}
DAY = {"day": "2026-01-01"}
DATED = {"day": {"type": "date"}}
PASSED_ON = {"day": {"from": "day"}}


def put_mail(client: Client, **fields: Any) -> None:
    client.put_job("mail", task=TASK, params=DATED, after={"job": "pay", "params": PASSED_ON}, **fields)


def mails(backend: ApiBackend) -> int:
    """Start the followers that are due, and return how many runs `mail` has."""
    Followers(backend.store, "manager").step()
    return int(str(backend.redis.zcard("job:mail:runs")))


@pytest.mark.parametrize(
    ("shape", "command"),
    [
        ({"task": TASK}, "run pay -p day=2026-01-01"),
        ({"task": TASK}, "retry pay#1"),
        (STEPS, "run pay -p day=2026-01-01"),
        (STEPS, "retry pay#1"),
        (STEPS, "retry pay#1.pay"),
        (STEPS, "retry pay#1 --all"),
        (STEPS, "retry pay#1 --from pay"),
    ],
)
def test_a_start_without_followers_starts_none(
    dts: Dts, client: Client, agent: FakeAgent, backend: ApiBackend, shape: dict[str, Any], command: str
) -> None:
    put_job(client, shape)
    put_mail(client)
    backfill(dts, 1, 1)
    end(agent, ok=False)
    client.run_job("mail", DAY, again=True)
    end(agent, ok=True)

    started = dts(*command.split(), "--no-followers")

    assert started.exit_code == 0, started.stderr
    assert "mail" not in started.stderr
    newest, *earlier = client.http.ask("GET", "/api/v1/audit")["entries"]
    assert newest["options"] == ["no-followers"]
    assert not any(entry["options"] for entry in earlier)
    assert dts("audit").stdout.count("--no-followers") == 1
    assert end(agent, ok=True) == "2026-01-01"
    assert mails(backend) == 1


def test_a_run_stays_without_followers_but_a_refused_retry_changes_nothing(
    dts: Dts, client: Client, agent: FakeAgent, backend: ApiBackend
) -> None:
    put_job(client, {"task": TASK})
    put_mail(client)
    client.run_job("pay", DAY, followers=False)
    end(agent, ok=False)
    dts("retry", "pay#1")
    end(agent, ok=True)
    assert mails(backend) == 0

    client.run_job("pay", DAY, again=True)
    assert dts("retry", "pay#2", "--no-followers").exit_code == 4
    end(agent, ok=True)
    assert mails(backend) == 1
