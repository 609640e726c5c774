"""Simulated clusters: they keep their promises whatever a seed breaks, and a seed is always the same run."""

import subprocess
import sys

import pytest

from simulation.plan import ClusterSize
from simulation.worker_pool import SimulationRequest, environment, run_seeds

FEW = ClusterSize(tasks=40)


@pytest.mark.parametrize("stage", [1, *(pytest.param(stage, marks=pytest.mark.long) for stage in (2, 3, 5)), 4])
def test_no_seed_breaks_an_invariant(stage: int) -> None:
    found = list(run_seeds(SimulationRequest(seeds=2, stage=stage, sizes=FEW, processes=2 if stage == 1 else 1)))
    assert sorted(one["seed"] for one in found) == [1, 2]
    assert not [violation for one in found for violation in one["violations"]]
    assert all(one["tasks"] >= FEW.tasks and one["attempts"] for one in found)


@pytest.mark.long
def test_the_leader_stops_commands_that_started_while_their_tasks_were_cancelled() -> None:
    # Stage 3 has no start gate. In this run it happens.
    found = list(run_seeds(SimulationRequest(first=8, seeds=1, stage=3, sizes=FEW)))
    assert not [violation for one in found for violation in one["violations"]]


@pytest.mark.long
def test_a_seed_is_always_the_same_run() -> None:
    first, again = (list(run_seeds(SimulationRequest(first=5, seeds=1, sizes=ClusterSize(tasks=15)))) for _ in range(2))
    assert first == again


@pytest.mark.long
def test_memory_of_earlier_runs_is_freed() -> None:
    program = """
import gc, io, sys
from simulation import worker
from simulation.plan import ClusterSize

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
