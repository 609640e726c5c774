"""A whole stage 2 as started by `dts up 2`: tasks run on several agents, even if leaders and agents fail."""

from collections.abc import Iterator
from contextlib import closing
from typing import Any

import pytest

from common.domain.status import Status
from dts_tools.lab.cluster.cluster import Cluster
from dts_tools.lab.stages import stage
from dts_tools.lab.until import until
from tests.stage2.client import SETTINGS, WITHIN, Client


@pytest.fixture(scope="module")
def client() -> Iterator[Client]:
    """On the embedded profile. test_outages.py and test_crash_points.py have the real one."""
    with Cluster.temporary(stage("2"), "embedded", env=SETTINGS) as cluster, closing(Client(cluster)) as client:
        yield client


def test_one_leader_distributes_tasks_among_the_agents(client: Client) -> None:
    def shared() -> list[list[dict[str, Any]]]:
        tasks = client.succeeded(client.submit(*["sleep 0.2"] * 6))
        histories = [client.store.history(task.task_id) for task in tasks]
        assert {task.agent for task in tasks} == {"agent-1", "agent-2", "agent-3"}
        assert len({entry["by"] for history in histories for entry in history if entry["verb"] == "assign"}) == 1
        return histories

    # The first tasks may come before the leader knows all agents, and a stall can end its term.
    for history in until(shared, WITHIN):
        verbs = [entry["verb"] for entry in history]
        assert verbs == ["submit", "assign", "dispatched", "start", "report"]


@pytest.mark.long
@pytest.mark.parametrize("fault", ["stop", "kill"])
def test_another_scheduler_leads_when_the_leader_stops(client: Client, fault: str) -> None:
    former = client.leader()
    client.cluster.fault(fault, former)
    assert client.leader() != former
    client.cluster.start(former)


def test_the_tasks_of_a_killed_agent_run_elsewhere(client: Client) -> None:
    task = client.running('[ "$TASK_ATTEMPT" != 1 ] || sleep 600')
    client.kill(task.agent)
    (after,) = client.succeeded([task.task_id])
    assert (after.agent != task.agent, after.attempt, after.lost) == (True, 2, 1)
    client.cluster.start(task.agent)


@pytest.mark.long
def test_a_stopped_agent_gets_no_new_tasks_and_loses_none(client: Client) -> None:
    task_ids: list[str] = []

    def attempts_there() -> set[tuple[str, int]]:
        # A new leader may assign the first ones before it knows this agent.
        tasks = client.tasks(task_ids)
        if all(task.status.final for task in tasks):
            task_ids.extend(client.submit(*["sleep 0.3"] * 12))
        return {(task.task_id, task.attempt) for task in tasks if task.agent == "agent-2"}

    had = until(attempts_there, 2 * WITHIN)
    client.cluster.fault("stop", "agent-2")

    # The leader may assign more until it has seen the agent leave. It takes those back itself.
    stopped_with = [task for task in client.tasks(task_ids) if (task.task_id, task.attempt) in had]
    # Tasks that it had not started wait again.
    assert {task.status for task in stopped_with} <= {Status.SUCCESS, Status.PENDING}
    tasks = client.succeeded(task_ids)
    assert all(len([e for e in client.store.history(t.task_id) if e["verb"] == "start"]) == 1 for t in tasks)
    client.cluster.start("agent-2")
