"""A user of a whole stage from 2 on, who also disturbs it."""

from common.clock import SystemClock
from common.domain.ids import IdGenerator
from common.domain.status import Status
from common.domain.task import Submission, Task
from common.redis_client.connect import connect
from common.store.tasks import TaskStore
from dts_tools.lab.cluster.cluster import Cluster
from dts_tools.lab.until import until
from tests.support.shared_stage import keys_of
from tests.support.succeeded import all_succeeded

SETTINGS = {"DTS_LEASE": "60", "DTS_SESSION": "2", "DTS_SLOTS": "2"}
"""No stall ends the lease. If one ends a session, only the leader changes."""
WITHIN = 45.0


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

    def running(self, content: str) -> Task:
        """Submit a task, and wait until it runs."""
        task_ids = self.submit(content)
        return until(lambda: [task for task in self.tasks(task_ids) if task.status is Status.RUNNING], WITHIN)[0]

    def kill(self, name: str) -> None:
        """Kill a member. If it is an agent, end its lease."""
        self.cluster.fault("kill", name)
        self.redis.delete(self.store.keys.agent(name))

    def close(self) -> None:
        self.redis.close()
