"""A small form of `python -m benchmarks.fleet chatty --direct`."""

from contextlib import ExitStack
from pathlib import Path

import pytest

from benchmarks.fleet.direct.fleet import DirectFleet
from benchmarks.fleet.fleet import Plan
from benchmarks.fleet.ledger import ENDLESS, Work
from tests.support.patience import PATIENCE, SETTINGS


@pytest.mark.needs("java", "redis-server")
@pytest.mark.usefixtures("kafka")  # its clients wait out a stall
def test_a_real_agent_sends_whole_output_in_batches_and_a_lost_lease_is_counted(tmp_path: Path) -> None:
    with ExitStack() as cleanup:
        plan = Plan(agents=2, real=1, direct=True, server_env=SETTINGS | {"DTS_LEASE": "60"})
        fleet = DirectFleet(plan, tmp_path, cleanup)
        store = fleet.store
        others = [f"other-{number}" for number in range(400)]
        fleet.submit_on_each(Work(ENDLESS, prints=True))
        fleet.wait(lambda: store.redis.zcard(store.keys.printing_agents) == 2, PATIENCE, "both agents print")
        [task] = store.in_flight_tasks("agent-1")
        lines = [store.read_log(task.task_id, 1).text.count("\n")]
        assert fleet.lost_leases() == 0
        store.redis.delete(store.keys.agent("simulated-0"))

        def arrives_in_a_batch() -> bool:
            store.redis.zadd(store.keys.printing_agents, dict.fromkeys(others, 1000 * store.now()))
            lines.append(store.read_log(task.task_id, 1).text.count("\n"))
            return lines[-1] - lines[-2] >= 3

        fleet.wait(arrives_in_a_batch, PATIENCE, "output has waited")
        fleet.wait(lambda: fleet.lost_leases() == 1, PATIENCE, "the lost lease is counted")
        fleet.ledger.dismiss()
        fleet.wait(lambda: not fleet.unfinished(), PATIENCE, "all tasks have ended")
        assert list(fleet.check_tasks()) == []
