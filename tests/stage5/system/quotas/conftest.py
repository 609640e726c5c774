from collections.abc import Iterator
from typing import Any

import pytest
from redis import Redis

from common.domain.task import Submission
from dts_client.status import Submitted
from tests.stage5.automation.jobs.flows.stepped import ANN, Flows
from tests.stage5.projects import add_projects
from tests.support.store_invariants import assert_consistent


class Team(Flows):
    """A store with the projects billing and shop. `project` is the one under test, and owns agent-1."""

    def __init__(self, redis: Redis, project: str) -> None:
        super().__init__(redis)
        self.project = project
        add_projects(self.store, "billing", "shop")
        if project != "default":
            redis.hset(self.keys.agent_projects, "agent-1", f'{{"owner": "{project}"}}')
            redis.hset(self.keys.agent("agent-1"), "joined", "1")

    def set_quotas(self, **quotas: int) -> None:
        add_projects(self.store, self.project, **quotas)

    def add(self, count: int, project: str = "", **fields: Any) -> list[Submitted]:
        task = Submission.of(content="true", project=project or self.project, **fields)
        return self.service.submit_all([task] * count, ANN)

    def offered(self, limit: int = 20) -> list[str]:
        """Return the tasks that the leader would read next."""
        return [task.task_id for task in self.store.ready_tasks(limit)]


@pytest.fixture(params=["billing", "default"])
def team(redis: Redis, request: pytest.FixtureRequest) -> Iterator[Team]:
    found = Team(redis, request.param)
    yield found
    assert_consistent(redis, found.keys)
