"""A repair also does the work of runs that have left Redis."""

from typing import Any

import pytest
from redis import Redis

from common.features.schedules.operations import StoreSchedules
from common.store.keys import Keys
from stage5_ops.automation.jobs.flows.resolver import StepResolver
from stage5_ops.automation.jobs.flows.services import create_kinds
from stage5_ops.automation.open_work.store import OpenWorkStore
from stage5_ops.automation.repairs.operations import StoreRepairs
from stage5_ops.automation.repairs.services import Repairer
from stage5_ops.base.runs import RunRef
from stage5_ops.history.archive.opening import Archive
from tests.stage5.automation.approvals.conftest import Store, steps
from tests.stage5.history.archive.moving.world import STUB_LEAVES, World

pytestmark = pytest.mark.long


SHAPES = {
    "task": {"task": {"content": "./pay"}},
    "steps": {"workflow": steps(a={})},
    "dated-step": {"workflow": {"tasks": {"a": {"job": "wages"}}}},
}


def resolve_steps(store: Store) -> None:
    resolver = StepResolver(store.store, "m1", create_kinds(store.store, "m1"))
    while store.store.promote("leader") or resolver.resolve_due():
        pass


@pytest.mark.parametrize("shape", SHAPES.values(), ids=SHAPES)
def test_an_archived_run_is_retried(redis: Redis, local_archive: Archive, shape: dict[str, Any]) -> None:
    world = World(redis, Keys(), local_archive)
    world.settle()
    redis.delete(Keys().agent("agent-1"))
    store = Store(redis)
    store.put("wages", task={"content": "./pay"}, params={"day": {"type": "date", "default": "yesterday"}})
    store.put("pay", schedule={"cron": "0 2 * * *"}, **shape)
    StoreSchedules(world.store).backfill_schedule("pay", "2026-01-01T00:00Z", "2026-01-01T23:00Z", "ann")
    resolve_steps(store)
    (task_id,) = store.ready()
    store.finish(task_id, fails=True)
    world.settle(STUB_LEAVES)
    assert "content" not in world.hash(task_id)

    repairs = StoreRepairs(world.store)
    run = RunRef("task", task_id) if "task" in shape else RunRef("workflow", task_id.removesuffix(".a"))
    assert OpenWorkStore(world.store).of_runs([run])[run]["open"]
    repairs.start_repair([work["key"] for work in repairs.plan_repair()["runs"]], False, "ann")
    Repairer(world.store).step()
    resolve_steps(store)
    store.finish(task_id)
    world.settle(STUB_LEAVES)
    Repairer(world.store).step()
    assert repairs.repairs()[0]["counts"]["succeeded"] == 1
