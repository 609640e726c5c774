"""A user's view of the system: pushes tasks into queue:tasks, and reads their results."""

import json
from collections.abc import Iterable
from typing import Any

from redis import Redis

from common.clock import SystemClock
from common.domain.ids import IdGenerator
from common.domain.status import Answer, Status
from common.domain.task import Task
from common.store.keys import Keys
from common.store.tasks import TaskStore
from dts_tools.lab.until import until
from tests.support.store_invariants import assert_consistent

WITHIN = 45.0
"""The time limit in seconds, far more than needed on an idle machine."""


class QueueClient:
    """A user of one Redis."""

    def __init__(self, redis: Redis, keys: Keys | None = None) -> None:
        self.redis, self.keys = redis, keys or Keys()
        self.store = TaskStore(redis, self.keys)
        self._ids = IdGenerator(SystemClock())

    def push(self, content: Any = "true", **fields: Any) -> str:
        """Push a valid task with a new id, and return the id."""
        task_id = fields.pop("taskId", self._ids.new())
        self.push_raw(json.dumps({"taskId": task_id, "content": content} | fields))
        return str(task_id)

    def push_many(self, contents: Iterable[str], **fields: Any) -> list[str]:
        """Push many tasks with one command, the first one first."""
        bodies = {self._ids.new(): content for content in contents}
        messages = [json.dumps({"taskId": task_id, "content": body} | fields) for task_id, body in bodies.items()]
        self.redis.lpush(self.keys.tasks_queue, *messages)
        return list(bodies)

    def push_raw(self, message: str | bytes) -> None:
        self.redis.lpush(self.keys.tasks_queue, message)

    def task(self, task_id: str) -> Task:
        task = self.store.get(task_id)
        assert task is not None, f"no task {task_id}"
        return task

    def reached(self, task_id: str, *statuses: Status, within: float = WITHIN) -> Task:
        """Wait until the task has one of these statuses."""

        def there() -> Task:
            task = self.task(task_id)
            assert task.status in statuses, f"{task_id} is {task.status}, attempt {task.attempt}: {task.result}"
            return task

        return until(there, within)

    def running(self, task_id: str) -> Task:
        return self.reached(task_id, Status.RUNNING)

    def ended(self, task_id: str, within: float = WITHIN) -> Task:
        return self.reached(task_id, *(status for status in Status if status.final), within=within)

    def succeeded(self, *task_ids: str, within: float = WITHIN) -> list[Task]:
        """Wait until all tasks have succeeded."""
        tasks = [self.ended(task_id, within) for task_id in task_ids]
        failed = [(task.task_id, task.result) for task in tasks if task.status is not Status.SUCCESS]
        assert not failed, failed
        return tasks

    def ran(self, **fields: Any) -> Task:
        """Push a task, and wait for its end."""
        return self.ended(self.push(**fields))

    def works(self) -> None:
        """Check that the agent works, by running a task."""
        self.succeeded(self.push("true", name="still alive?"))

    def cancel(self, task_id: str) -> Answer:
        return self.store.cancel([task_id], "person")[0]

    def boot(self, agent: str = "agent-1") -> str:
        """Return the boot that holds the agent's lease, or ''."""
        return str(self.redis.hget(self.keys.agent(agent), "boot") or "")

    def renewed(self) -> None:
        """Wait until the agent renews its lease."""
        lease = self.keys.agent("agent-1")
        assert self.redis.persist(lease)
        until(lambda: self.redis.pttl(lease) > 0, WITHIN, what="a renewal")

    def expire_lease(self, agent: str = "agent-1") -> None:
        """End the lease of a dead agent now. On a busy machine, a short lease would run out while its agent lives."""
        self.redis.delete(self.keys.agent(agent))

    def log(self, task_id: str, attempt: int = 1) -> str:
        return self.store.read_log(task_id, attempt, limit=10_000_000).text

    def printed(self, task_id: str, text: str, attempt: int = 1) -> None:
        """Wait until the task's log contains `text`."""
        until(lambda: text in self.log(task_id, attempt), WITHIN, what=f"{text!r} in the log of {task_id}")

    def pid_of(self, task_id: str) -> int:
        """Wait for the pid that a task prints first."""
        self.printed(task_id, "\n")
        return int(self.log(task_id).split()[0])

    def verbs(self, task_id: str) -> list[str]:
        return [entry["verb"] for entry in self.store.history(task_id)]

    def dead_letters(self) -> list[dict[str, str]]:
        """Return the dead letters, newest first."""
        letters = self.redis.lrange(self.keys.dead_letters(self.keys.tasks_queue), 0, -1)
        return [json.loads(letter) for letter in letters]

    def buried(self, count: int = 1) -> list[dict[str, str]]:
        """Wait until there are so many dead letters."""

        until(lambda: self.redis.llen(self.keys.dead_letters(self.keys.tasks_queue)) >= count, WITHIN)
        letters = self.dead_letters()
        assert len(letters) == count, letters
        return letters

    def settled(self, agent: str = "agent-1") -> None:
        """Wait until nothing is under way and the stored data is consistent."""
        queue = self.keys.tasks_queue
        on_the_way = (
            queue,
            self.keys.moving(queue, agent),
            self.keys.in_flight_messages(queue, agent),
            self.keys.in_flight_tasks(agent),
        )

        def at_rest() -> bool:
            assert not self.redis.exists(*on_the_way)
            assert_consistent(self.redis, self.keys)
            return True

        until(at_rest, WITHIN)

    def forget(self) -> None:
        """Delete everything except the agents' leases. Nothing may be under way."""
        for key in list(self.redis.scan_iter()):
            if not str(key).startswith(self.keys.agent("")):
                self.redis.delete(key)
