"""A custom strategy gets the whole task. If it raises, hangs or returns the wrong thing, only that task waits."""

import json
import sys
import threading
from collections.abc import Iterator
from dataclasses import replace
from typing import Any

import pytest

from common.clock import SystemClock
from common.contracts import Candidate, Candidates, Strategy
from common.domain.status import Status
from common.domain.task import Task, TaskSpec
from common.store.keys import Keys
from common.store.tasks import TaskStore
from common.strategies import guard
from common.strategies.built_in import LeastLoad
from stage2_zk.scheduler.placement import Placement
from stage2_zk.scheduler.tuning.placement import TunedPlacement
from tests.stage2.conftest import LeaderHarness, record_calls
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


class Watching:
    """Keeps the tasks that it gets."""

    def __init__(self) -> None:
        self.tasks: list[Task] = []

    def __call__(self, task: Task, candidates: Candidates) -> Candidate:
        self.tasks.append(task)
        return candidates[0]


def placement_with(
    harness: LeaderHarness, strategy: Strategy, kind: type[Placement] = Placement, **options: Any
) -> Placement:
    agents = [Candidate("agent-1", "b", 20, labels={"vault": "yes"})]
    placement = kind(harness.store, lambda: agents, {"mine": strategy}, "mine", harness.clock, **options)
    placement.refresh()
    return placement


@pytest.mark.parametrize("kind", [Placement, TunedPlacement])
def test_it_gets_every_field_as_submitted_however_long(harness: LeaderHarness, kind: type[Placement]) -> None:
    long = "x" * 5000
    harness.submit(content=f"echo {long}", tags={"user": "vip"}, priority=9, env={"A": long}, args=[long], cwd="/srv")
    harness.submit()
    watching = Watching()

    placement_with(harness, watching, kind).choose_agents(harness.store.ready_tasks())

    vip, plain = (seen.spec for seen in watching.tasks)
    assert (vip.tags, vip.priority, vip.cwd) == ({"user": "vip"}, 9, "/srv")
    assert (vip.content, vip.env, vip.args) == (f"echo {long}", {"A": long}, [long])
    assert (plain.content, plain.tags, plain.priority) == ("true", {}, 4)


def test_it_gets_the_names_of_secrets_and_the_labels_that_they_add(harness: LeaderHarness) -> None:
    def add_label(tasks: list[Task]) -> dict[str, tuple[Task, str]]:
        (ready,) = tasks
        spec = ready.spec.model_copy(update={"labels": {"vault": "yes"}})
        return {ready.task_id: (replace(ready, spec=spec), "for its secret")}

    harness.submit(secrets={"PASSWORD": "db"})
    watching = Watching()

    placement_with(harness, watching, add_required_labels=add_label).choose_agents(harness.store.ready_tasks())

    (seen,) = watching.tasks
    assert seen.spec.labels == {"vault": "yes"}
    assert seen.spec.secrets == {"PASSWORD": "db"}
    assert dict(seen.secret_values) == {}


def test_a_task_with_invalid_data_still_gets_an_agent_that_reports_it(harness: LeaderHarness) -> None:
    (task_id,) = harness.submit()
    harness.redis.hset(harness.keys.task(task_id), "tags", "{")

    assignments, _ = placement_with(harness, Watching()).choose_agents(harness.store.ready_tasks())

    assert [assignment.task_id for assignment in assignments] == [task_id]


def test_a_built_in_strategy_costs_no_request(harness: LeaderHarness, monkeypatch: pytest.MonkeyPatch) -> None:
    harness.submit(3, tags={"user": "vip"})
    placement = placement_with(harness, LeastLoad())
    ready = harness.store.ready_tasks()
    reads = record_calls(monkeypatch, harness.store, "_read_hashes")

    assignments, _ = placement.choose_agents(ready)

    assert len(assignments) == 3
    assert reads == []
