"""The history checker finds scheduled work that was forgotten (I52)."""

import json

import pytest
from redis import Redis

from stage5_ops.automation.open_work.operations import StoreOpenWork
from tests.stage5.automation.jobs.flows.stepped import ANN, Flows, workflow


@pytest.fixture(params=[{"task": {"content": "./pay"}}, {"workflow": workflow({"pay": {}})}], ids=["task", "steps"])
def flows(redis: Redis, request: pytest.FixtureRequest) -> Flows:
    """The scheduled run of the first of January has failed."""
    flows = Flows(redis)
    params = {"day": {"type": "date", "default": "today"}}
    flows.put_job({"jobId": "pay", "params": params, "schedule": {"cron": "0 2 * * *"}, **request.param})
    flows.service.backfill_schedule("pay", "2026-01-01T00:00Z", "2026-01-01T23:00Z", ANN)
    flows.finish(flows.ready()[0], ok=False)
    return flows


def broken_rules(flows: Flows) -> list[str]:
    return [violation.split()[0] for violation in flows.violations()]


def test_open_and_closed_work_pass_and_forgotten_work_does_not(flows: Flows) -> None:
    assert not broken_rules(flows)
    StoreOpenWork.on(flows.service).close_work("pay", None, "paid by hand", ANN)
    assert not broken_rules(flows)

    flows.redis.delete("work:pay")

    assert broken_rules(flows) == ["I52"]


def test_the_success_of_another_day_does_not_count(flows: Flows) -> None:
    run_id = flows.run("pay", day="2026-01-01")
    flows.finish_all()
    assert not broken_rules(flows)

    key = f"task:{run_id}" if flows.store.get(run_id) else f"workflow:{run_id}"
    flows.redis.hset(key, "jobParams", json.dumps({"day": "2026-01-02"}))

    assert "I52" in broken_rules(flows)
