"""A custom strategy that raises, hangs or returns the wrong thing delays only the task for which it does."""

import json
import sys
import threading
from collections.abc import Iterator
from dataclasses import replace
from typing import Any

import pytest

from common.clock import SystemClock
from common.contracts import Candidate, Candidates
from common.domain.status import Status
from common.domain.task import Task, TaskSpec
from common.store.keys import Keys
from common.store.tasks import TaskStore
from common.strategies import guard
from stage2_zk.scheduler.placement import Placement
from tests.support.servers import FakeRedisServer


class Careless:
    """Makes the mistake that the task's name says."""

    def __init__(self) -> None:
        self.released, self.calls = threading.Event(), 0

    def __call__(self, task: Task, candidates: Candidates) -> Any:
        self.calls += 1
        self.because = "{price}" if task.spec.name == "because" else "{agent} is first"
        mistakes = {
            "raises": lambda: 1 / 0,
            "exits": sys.exit,
            "name": lambda: candidates[0].agent,
            "nothing": lambda: None,
            "copy": lambda: replace(candidates[0]),
            "hangs": self.released.wait,
            "least": lambda: candidates.least(lambda candidate: 1 / (1 - candidate.weight * candidate.turn)),
        }
        return mistakes.get(task.spec.name, lambda: candidates[0])()


@pytest.fixture
def careless() -> Iterator[Careless]:
    strategy = Careless()
    yield strategy
    strategy.released.set()


@pytest.fixture
def placement(careless: Careless) -> Placement:
    agents, store = [Candidate("agent-1", "b", 20)], TaskStore(FakeRedisServer().client(), Keys())
    placement = Placement(store, lambda: agents, {"mine": careless}, "mine", SystemClock())
    placement.refresh()
    return placement


def task(name: str, task_id: str = "") -> Task:
    return Task(task_id or name, TaskSpec(name=name, content="true"), Status.PENDING)


@pytest.mark.parametrize(
    ("mistake", "reason"),
    [
        ("raises", "it raised ZeroDivisionError('division by zero') in test_custom_strategies.py, line"),
        ("exits", "it raised SystemExit()"),
        ("name", "it returned 'agent-1' instead of a candidate"),
        ("nothing", "it returned None instead of a candidate"),
        ("copy", "it chose agent-1, which is not among the candidates"),
        ("because", "its `because` must be a text with only these placeholders: agent, held"),
        ("hangs", "it did not return within 2 s"),
    ],
)
def test_that_task_says_why_and_the_others_get_an_agent(placement: Placement, mistake: str, reason: str) -> None:
    given, (waiting,) = placement.choose_agents([task("before"), task(mistake), task("after")])

    assert [assignment.task_id for assignment in given] == ["before", "after"]
    assert waiting.delay
    assert f"can't be placed: the strategy mine failed: {reason}" in json.loads(waiting.why)["because"]


def test_many_choices_that_hang_delay_the_leader_only_three_times(
    placement: Placement, careless: Careless, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(guard, "CHOICE_TIMEOUT", 0.1)
    for _ in range(2):
        assert len(placement.choose_agents([task("hangs", f"task-{number}") for number in range(50)])[1]) == 50
    assert careless.calls <= guard.MAX_HUNG_CALLS


def test_a_ranking_that_raises_between_two_choices_does_not_stop_the_leader(placement: Placement) -> None:
    assert placement.choose_agents([task("least")])[0]
    placement.refresh()
    assert placement.choose_agents([task("after")])[0]
