"""Small forms of the scenarios of `python -m benchmarks.fleet`."""

import time
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from benchmarks.fleet.fleet import Fleet, Plan
from benchmarks.fleet.joined import JoinedFleet
from benchmarks.fleet.ledger import ENDLESS, Work
from dts_tools.lab.until import until
from stage5_ops.agents.presence.store import Presence
from stage5_ops.base.problems import ProblemKind
from tests.support.throttle import throttled

pytestmark = pytest.mark.long
WITHIN = 120


@pytest.fixture
def cleanup() -> Iterator[ExitStack]:
    with ExitStack() as stack:
        yield stack


def is_overloaded(fleet: Fleet) -> bool:
    return any(problem["kind"] == ProblemKind.OVERLOADED for problem in fleet.insist(fleet.client.problems))


def test_an_overload_is_reported_loses_nothing_and_ends_by_itself(tmp_path: Path, cleanup: ExitStack) -> None:
    plan = Plan(agents=20, real=1, unpaced=True, server_env={"DTS_JOINED_LEASE": "45"})
    fleet = JoinedFleet(plan, tmp_path, cleanup)
    fleet.submit_on_each(Work(ENDLESS, prints=True))
    fleet.wait(lambda: fleet.running() == plan.agents, WITHIN, "each agent runs a task")
    fleet.submit(Work(2, prints=True), 200)
    presence = Presence(fleet.store.redis, fleet.store.keys)
    with throttled([fleet.servers[0].part("dts-manager").pid]):
        fleet.wait(lambda: presence.overloaded_since(fleet.store.now()), WITHIN, "the overload has lasted")
    fleet.wait(lambda: is_overloaded(fleet), WITHIN, "the overload is reported")

    fleet.ledger.dismiss()
    fleet.wait(lambda: not fleet.unfinished(), WITHIN, "the backlog has ended")
    assert list(fleet.check_tasks()) == []
    fleet.wait(lambda: not is_overloaded(fleet), WITHIN, "the problem has ended")
    assert fleet.lost_leases() == 0
    assert {agent["state"] for agent in fleet.client.agents()} == {"live"}
    assert "gets no tasks" not in fleet.servers[0].log
    assert "DTS_RPC_SECRET" not in fleet.servers[0].log


@pytest.mark.timed
def test_tasks_outlast_a_planned_restart_that_takes_longer_than_a_lease(tmp_path: Path, cleanup: ExitStack) -> None:
    plan = Plan(agents=5, real=1, unpaced=True, server_env={"DTS_JOINED_LEASE": "12"})
    fleet = JoinedFleet(plan, tmp_path, cleanup)
    fleet.submit_on_each(Work(ENDLESS, prints=True))
    fleet.wait(lambda: fleet.running() == plan.agents, WITHIN, "each agent runs a task")
    assert fleet.servers[0].stop() == 0
    usual_end = time.monotonic() + 12
    until(lambda: time.monotonic() > usual_end, WITHIN, every=0.1)

    fleet.start_again()
    fleet.ledger.dismiss()
    fleet.wait(lambda: not fleet.unfinished(), WITHIN, "all tasks have ended")
    assert fleet.lost_leases() == 0
    assert list(fleet.check_tasks()) == []
