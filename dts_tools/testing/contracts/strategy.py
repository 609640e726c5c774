"""The contract of Strategy."""

from dataclasses import astuple

import pytest

from common.contracts import Candidate
from common.domain.status import Status
from common.domain.task import Task, TaskSpec
from common.strategies.guard import GuardedStrategy
from common.strategies.pool import AgentPool
from dts_tools.testing.contracts.base import Contract


class StrategyContract(Contract):
    """For a strategy that is created as `implementation()`. The scheduler's guard checks each choice."""

    @pytest.mark.parametrize("sizes", [(1,), (3,), (5, 2, 20)], ids=["one agent", "three agents", "changing agents"])
    def test_it_fills_all_slots_and_changes_no_candidate(self, sizes: tuple[int, ...]) -> None:
        strategy, pool = GuardedStrategy(type(self).implementation()), AgentPool()
        for size in sizes:
            pool.update(Candidate(f"agent-{number}", f"boot-{size}", slots=1 + number % 3) for number in range(size))
            for number in range(sum(agent.slots for agent in pool)):
                task = Task(f"task-{number}", TaskSpec(name=f"name-{number}", content="true"), Status.PENDING)
                before = list(map(astuple, pool))
                chosen = strategy(task, pool.candidates(task))
                assert list(map(astuple, pool)) == before
                pool.chose(chosen)
