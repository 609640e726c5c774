"""Assignment 1 of README.md. Make these tests pass, from the first to the last."""
# ruff: noqa: D103, S101

import json
import os
import subprocess
import sys
from collections import Counter
from collections.abc import Mapping
from pathlib import Path

from common.contracts import Candidate, Strategy
from common.domain.status import Status
from common.domain.task import Task, TaskSpec
from common.strategies.pool import AgentPool
from dts_tools.testing.contracts import StrategyContract
from dts_tools.testing.stage import StageFactory
from examples.homework.shards import Shards

AGENTS = [f"agent-{number}" for number in range(1, 7)]
CUSTOMERS = [f"customer-{number}" for number in range(600)]
SLOTS = 10


def test_the_tasks_of_a_customer_run_on_two_agents() -> None:
    for customer in CUSTOMERS[:20]:
        used = Counter(place(Shards(), customer, count=8))
        assert len(used) == 2, f"8 tasks of {customer} went to {sorted(used)}. Choose two agents by `task.spec.tags`."
        assert set(used.values()) == {4}, f"{customer} got {dict(used)}. Of its two agents, take the less loaded one."


def test_few_customers_have_both_agents_in_common() -> None:
    pairs = Counter(tuple(shard) for shard in shards(Shards()).values())
    assert {len(pair) for pair in pairs} == {2}, "Each customer needs two agents; begin with the first test."
    pair, count = pairs.most_common(1)[0]
    assert count <= 80, (
        f"{count} of 600 customers share {pair}, and all lose both agents if one of them crashes its machines. "
        f"Six agents make 15 pairs, and you use {len(pairs)}. Does the first agent determine the second?"
    )


def test_a_new_leader_chooses_the_same_agents() -> None:
    before = shards_in_a_new_process(hash_seed=1, step=1)
    after = shards_in_a_new_process(hash_seed=2, step=-1)
    for customer in CUSTOMERS:
        assert len(before[customer]) == 2, "Each customer needs two agents; begin with the first test."
        assert after[customer] == before[customer], (
            f"{customer} had {before[customer]}, but the next leader chose {after[customer]}. It is another process, "
            "and meets the customers in another order. Try `python3 -c 'print(hash(\"a\"))'` twice."
        )


def test_when_an_agent_leaves_only_its_customers_move() -> None:
    strategy = Shards()
    before = shards(strategy)
    after = shards(strategy, [agent for agent in AGENTS if agent != "agent-3"])
    for customer in CUSTOMERS:
        assert len(after[customer]) == 2, f"Without agent-3, {customer} has {after[customer]}. It needs two agents."
        assert set(before[customer]) - {"agent-3"} <= set(after[customer]), (
            f"agent-3 left, and {customer} moved from {before[customer]} to {after[customer]}. "
            "Does your choice depend on the number of agents, or on their positions in a list?"
        )


def test_a_new_agent_gets_its_share_and_nothing_else_moves() -> None:
    strategy = Shards()
    before = shards(strategy)
    after = shards(strategy, [*AGENTS, "agent-7"])
    count = sum("agent-7" in shard for shard in after.values())
    assert 100 <= count <= 250, f"agent-7 joined, and serves {count} of 600 customers. Its share is about 170."
    for customer in CUSTOMERS:
        assert set(after[customer]) - {"agent-7"} <= set(before[customer]), (
            f"agent-7 joined, and {customer} moved from {before[customer]} to {after[customer]}. "
            "Only the new agent may replace an old one."
        )


def test_a_full_agent_still_belongs_to_its_customers() -> None:
    strategy = Shards()
    for customer in CUSTOMERS[:20]:
        full, busy, *_ = sorted(set(place(strategy, customer, count=4)))
        (chosen,) = place(strategy, customer, held={full: SLOTS, busy: SLOTS - 1})
        assert chosen == busy, (
            f"{customer} has {full}, which is full, and {busy}, which has a free slot. Its task went to {chosen}. "
            "Compare `candidates` with `candidates.members` in common/contracts/roles/strategy.py."
        )


def test_a_real_scheduler_keeps_the_agents_of_a_customer_after_a_failover(dts_stage: StageFactory) -> None:
    settings = {"DTS_STRATEGIES": {"shards": "examples.homework.shards:Shards"}, "DTS_SLOTS": SLOTS}
    stage = dts_stage(2, agents=4, schedulers=2, settings=settings)
    expected = set(place(Shards(), "acme", count=4, agents=AGENTS[:4]))

    def run_tasks() -> set[str]:
        tasks = [stage.submit("true", strategy="shards", tags={"customer": "acme"}) for _ in range(6)]
        return {stage.wait(task)["agent"] for task in tasks}

    used = run_tasks()
    stage.stop(stage.leader())
    used |= run_tasks()
    assert len(expected) == 2, "Each customer needs two agents; begin with the first test."
    assert used <= expected, f"acme has {sorted(expected)}, but ran on {sorted(used)}. Use only the agents' ids."


def test_if_both_agents_are_full_the_least_loaded_one_helps() -> None:
    for customer in CUSTOMERS[:20]:
        first, second, *_ = sorted(set(place(Shards(), customer, count=4)))
        idle = max(set(AGENTS) - {first, second})
        held = dict.fromkeys(AGENTS, 5) | {first: SLOTS, second: SLOTS, idle: 1}
        (chosen,) = place(Shards(), customer, held=held)
        assert chosen == idle, f"Both agents of {customer} are full. Take the least loaded one, {idle}, not {chosen}."


def test_tasks_without_a_customer_use_all_agents() -> None:
    used = sorted(place(Shards(), None, count=6))
    assert used == AGENTS, f"Six tasks without the tag went to {used}. Give each to the least loaded agent."


class TestContract(StrategyContract):
    """What dts expects of every strategy."""

    implementation = Shards


def place(
    strategy: Strategy,
    customer: str | None,
    *,
    count: int = 1,
    agents: list[str] = AGENTS,
    held: Mapping[str, int] | None = None,
) -> list[str]:
    """Place tasks as the leader does, and return the agent of each. `held` has the tasks that agents already have."""
    pool = AgentPool()
    pool.update(Candidate(agent, f"boot-{os.getpid()}", SLOTS, held=(held or {}).get(agent, 0)) for agent in agents)
    tags = {"customer": customer} if customer else {}
    chosen = []
    for number in range(count):
        task = Task(f"task-{number}", TaskSpec(content="true", tags=tags), Status.PENDING)
        candidates = pool.candidates(task)
        candidate = strategy(task, candidates)
        assert candidate in list(candidates), f"Return one of `candidates`, which have a free slot, not {candidate!r}."
        pool.chose(candidate)
        chosen.append(candidate.agent)
    return chosen


def shards(strategy: Strategy, agents: list[str] = AGENTS, step: int = 1) -> dict[str, list[str]]:
    """Return the agents that each customer's tasks go to. With `step=-1`, the last customer comes first."""
    return {name: sorted(set(place(strategy, name, count=4, agents=agents))) for name in CUSTOMERS[::step]}


def shards_in_a_new_process(hash_seed: int, step: int) -> dict[str, list[str]]:
    program = f"from examples.homework.test_shards import *; print(json.dumps(shards(Shards(), step={step})))"
    printed = subprocess.check_output(
        [sys.executable, "-c", program],
        cwd=Path(__file__).parents[2],
        env=os.environ | {"PYTHONHASHSEED": str(hash_seed)},
    )
    # Earlier lines are those that the strategy has printed.
    return dict(json.loads(printed.splitlines()[-1]))
