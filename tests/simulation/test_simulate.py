"""Simulated clusters: they keep their promises whatever a seed breaks, and a seed is always the same run."""

import json
import subprocess
import sys

import pytest

from dts_simulation.plan import ClusterSize
from dts_simulation.worker_pool import Outcome, SimulationRequest, environment, run_seeds
from tests.simulation.conftest import Simulator

SEEDS_OF_STAGES = ((1, 1), (2, 2), (3, 7), (5, 2), (1, 2), (2, 1), (3, 8), (5, 3))
FEW = ClusterSize(tasks=40)


def outcome_of(simulator: Simulator, plan: str) -> Outcome:
    program = f"""
import json
from dts_simulation.plan import ClusterSize, Plan
from dts_simulation.run import run_plan
from dts_simulation.worker import record

print(json.dumps(record(run_plan({plan}))))
"""
    return dict(json.loads(simulator.run(program)))


def assert_all_tasks_ran_safely(outcome: Outcome) -> None:
    assert not outcome["violations"]
    assert outcome["tasks"] >= FEW.tasks
    assert outcome["attempts"]


# Stage 3 has no start gate. With seed 8, its leader must stop a command that started while its task was cancelled.
# Seed 3 of stage 5 has workflows with `forEach`.
@pytest.mark.long
@pytest.mark.parametrize(("stage", "seed"), SEEDS_OF_STAGES)
def test_no_seed_breaks_an_invariant(simulator: Simulator, stage: int, seed: int) -> None:
    assert_all_tasks_ran_safely(outcome_of(simulator, f"Plan.of({seed}, {stage}, {FEW})"))


@pytest.mark.long
def test_seeds_are_divided_among_processes_and_a_seed_is_always_the_same_run(simulator: Simulator) -> None:
    found = sorted(run_seeds(SimulationRequest(1, 3, 4, FEW, processes=2)), key=lambda outcome: outcome["seed"])
    assert [outcome["seed"] for outcome in found] == [1, 2, 3]
    for outcome in found:
        assert_all_tasks_ran_safely(outcome)
    # Seed 2 was the first run of its process, but it is not the simulator's first.
    assert found[1] == outcome_of(simulator, f"Plan.of(2, 4, {FEW})")


@pytest.mark.long
def test_memory_of_earlier_runs_is_freed() -> None:
    program = """
import gc, io, sys
from dts_simulation import worker
from dts_simulation.plan import ClusterSize

class Outcomes(io.StringIO):
    def write(self, text):
        kept.append(gc.get_freeze_count())

worker.COLLECT_EVERY, kept, sys.stdout = 1, [], Outcomes()
worker.main(range(1, 9), 2, ClusterSize(tasks=5), years=False, shrink=False)
print(kept[2], kept[-1], file=sys.__stdout__)
"""
    ended = subprocess.run(
        [sys.executable, "-c", program], env=environment(), capture_output=True, text=True, check=True
    )
    third, last = map(int, ended.stdout.split())
    assert last < third * 1.1


@pytest.mark.long
def test_a_schedule_has_an_outcome_for_each_night_of_years() -> None:
    (found,) = run_seeds(SimulationRequest(seeds=1, years=True))
    assert not found["violations"]
    assert found["attempts"] > 0


@pytest.mark.long
@pytest.mark.parametrize("stage", [2, 5])
def test_a_schedule_goes_on_after_a_wrong_clock_is_corrected(stage: int) -> None:
    found = run_seeds(SimulationRequest(seeds=2, stage=stage, processes=1, clocks=True))
    assert [one["violations"] for one in found] == [[], []]


@pytest.mark.long
def test_rollouts_right_after_an_outage_reach_every_machine_that_is_on(simulator: Simulator) -> None:
    program = """
from dts_simulation.clients import ApiClient
from dts_simulation.cluster import Cluster
from dts_simulation.plan import ClusterSize, Fault, Plan
from dts_simulation.run import run_cluster
from common.domain.errors import Unavailable
from common.features.workflows.workflow import Workflow

def submit():
    cluster.loop.sleep(20)
    while True:
        try:
            rollout = Workflow.of({"tasks": {"up": {"content": "run 0.1 0", "onEach": True}}})
            return ApiClient(cluster.exchange, cluster.apis).submit_workflow("rollout", rollout, "client")
        except Unavailable:
            cluster.loop.sleep(0.01)

for outage in (Fault(9, "outage", "", 12), Fault(9, "down", "redis", 12)):
    cluster = Cluster(Plan(1, 5, ClusterSize(agents=3, tasks=0), [Fault(3, "power", "agent-3", 28), outage]))
    cluster.loop.start(cluster.clients, submit)
    assert not run_cluster(cluster).violations
    for number in range(3):
        task = cluster.keys.task(f"rollout.up.{number}")
        print(*filter(None, cluster.servers["redis"].call("HMGET", task, "agent", "status")))
"""
    assert simulator.run(program).split() == ["agent-1", "SUCCESS", "agent-2", "SUCCESS"] * 2


@pytest.mark.long
def test_an_admin_releases_the_tasks_of_replaced_containers(simulator: Simulator) -> None:
    program = """
from dts_simulation.cluster import Cluster
from dts_simulation.plan import ClusterSize, Fault, Plan, TaskKind
from dts_simulation.run import run_cluster

faults = [Fault(7, "container", agent, 8) for agent in ("agent-1", "agent-2")]
kinds = [TaskKind(7.5, waits=True)]
cluster = Cluster(Plan(1, 5, ClusterSize(agents=2, tasks=4), faults, {"every": "1h"}, kinds=kinds))
assert not run_cluster(cluster).violations
for agent in ("agent-1", "agent-2"):
    history = cluster.keys.history(cluster.members[agent].machine.killed[0].task_id)
    print(sum("declaredLostBy" in entry for entry in cluster.servers["redis"].call("LRANGE", history, 0, -1)))
"""
    assert simulator.run(program).split() == ["1", "1"]


@pytest.mark.long
def test_no_role_logs_an_error_in_a_run_without_faults() -> None:
    """Roles log an exception and continue, so an outdated replacement would silently switch a service off."""
    program = """
import logging
from dts_simulation.plan import ClusterSize, Plan, TaskKind
from dts_simulation.run import run_plan, simulation

with simulation():
    logging.basicConfig()
    logging.disable(logging.WARNING)
    for stage in range(1, 6):
        run_plan(Plan(1, stage, ClusterSize(tasks=6), kinds=[TaskKind(3.0)]))
"""
    ended = subprocess.run(
        [sys.executable, "-c", program], env=environment(), capture_output=True, text=True, check=True
    )
    assert ended.stderr == ""


@pytest.mark.long
@pytest.mark.parametrize(("seed", "stage"), list(enumerate((5, 3, 4, 4, 4, 3, 4))))
def test_a_bus_that_is_down_or_loses_results_repeats_no_task(simulator: Simulator, seed: int, stage: int) -> None:
    assert outcome_of(simulator, f"Plan.with_broken_bus({seed}, {stage})")["violations"] == []
