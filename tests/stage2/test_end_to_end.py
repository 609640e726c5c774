"""A whole stage 2 as started by `dts up 2`: tasks run on several agents, even if leaders and agents fail."""

from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from common.clock import SystemClock
from common.domain.ids import IdGenerator
from common.domain.status import Status
from common.domain.task import Submission, Task
from common.store.tasks import TaskStore
from common.transports.redis.client import connect
from dts_tools.lab.cluster.cluster import Cluster
from dts_tools.lab.stages import stage
from dts_tools.lab.until import until
from tests.shared_stage import keys_of
from tests.succeeded import all_succeeded

SETTINGS = {"DTS_LEASE": "2", "DTS_SESSION": "2", "DTS_SLOTS": "2"}
WITHIN = 30.0


class Client:
    """Submits tasks directly to the store, like `dts submit`."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.redis = connect(cluster.redis_url)
        self.store = TaskStore(self.redis, keys_of(cluster))
        self._ids = IdGenerator(SystemClock())

    def submit(self, *contents: str) -> list[str]:
        bodies = [Submission.of(content=content) for content in contents]
        return [one.task_id for one in self.store.submit(bodies, "client", self._ids)]

    def tasks(self, task_ids: list[str]) -> list[Task]:
        return [task for task in self.store.get_many(task_ids) if task]

    def succeeded(self, task_ids: list[str], within: float = WITHIN) -> list[Task]:
        """Wait until all tasks have succeeded."""
        return all_succeeded(self.store, task_ids, within)

    def leader(self) -> str:
        """Return the scheduler that assigned the newest task."""
        (task_id,) = self.submit("true")
        self.succeeded([task_id])
        return next(str(entry["by"]) for entry in self.store.history(task_id) if entry["verb"] == "assign")


@pytest.fixture(scope="module", params=["embedded", pytest.param("real", marks=pytest.mark.long)])
def client(request: pytest.FixtureRequest, binary_of: Callable[[str], Path]) -> Iterator[Client]:
    binary_of(request.param)
    with Cluster.temporary(stage("2"), request.param, env=SETTINGS) as cluster:
        client = Client(cluster)
        yield client
        client.redis.close()


def test_one_leader_distributes_tasks_among_the_agents(client: Client) -> None:
    def shared() -> list[Task]:
        tasks = client.succeeded(client.submit(*["sleep 0.2"] * 6))
        assert {task.agent for task in tasks} == {"agent-1", "agent-2", "agent-3"}
        return tasks

    # The first tasks may come before the leader knows all agents.
    histories = [client.store.history(task.task_id) for task in until(shared, WITHIN)]

    for history in histories:
        verbs = [entry["verb"] for entry in history]
        assert [verb for verb in verbs if verb != "dispatched"] == ["submit", "assign", "start", "report"]
    assert len({entry["by"] for history in histories for entry in history if entry["verb"] == "assign"}) == 1


@pytest.mark.long
@pytest.mark.parametrize("fault", ["stop", "kill"])
def test_another_scheduler_leads_when_the_leader_stops(client: Client, fault: str) -> None:
    former = client.leader()
    client.cluster.fault(fault, former)
    assert client.leader() != former
    client.cluster.start(former)


def test_the_tasks_of_a_killed_agent_run_elsewhere(client: Client) -> None:
    (task_id,) = client.submit('[ "$TASK_ATTEMPT" != 1 ] || sleep 600')
    (task,) = until(lambda: [t for t in client.tasks([task_id]) if t.status is Status.RUNNING], WITHIN)
    client.cluster.fault("kill", task.agent)
    (after,) = client.succeeded([task_id])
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
