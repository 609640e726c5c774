"""A store whose clock the test sets, with a leader and three agents that act on request."""

from collections.abc import Sequence
from itertools import cycle
from threading import Event
from typing import Any

from redis import Redis

from common.clock import SystemClock
from common.domain.attempt import Attempt, FinishedAttempt, LogChunk
from common.domain.ids import IdGenerator
from common.domain.result import Result, success
from common.domain.status import Answer
from common.domain.task import Submission, Task
from common.features.upgrades.versions import FEATURES, STAGE_5_FEATURES
from common.store.assign import Assignment, Deferral
from common.store.leases import Leases
from common.store.tasks import TaskStore
from stage5_ops.automation.rates.scan import RateScan

AGENTS = ("a1", "a2", "a3")
BOOT = "boot"
LONG = 10**6
SUCCESS = success()


class Paced:
    """No agent has labels. Tasks end at once, unless their name is "long"."""

    def __init__(self, redis: Redis) -> None:
        self.redis = redis
        self.store = TaskStore(redis)
        self.now = 1_900_000_000.0
        self.starts: list[float] = []
        self.scan = RateScan(self.store, "leader", Event())
        self._agents = cycle(AGENTS)
        self._ids = IdGenerator(SystemClock())

    def boot(self) -> None:
        self.store.announce("scheduler leader", [*FEATURES, *STAGE_5_FEATURES], LONG)
        for agent in AGENTS:
            assert Leases(self.redis, self.store.keys).take(agent, BOOT, LONG, {"slots": 100})

    def submit(self, count: int = 1, **fields: Any) -> list[str]:
        self.now += 0.001
        submitted = self.store.submit([Submission.of(content="true", **fields)] * count, "ann", self._ids)
        assert {task.answer for task in submitted} == {Answer.OK}
        return [task.task_id for task in submitted]

    def offer(self) -> list[Attempt]:
        """Do one round of the assigner."""
        ready = self.store.ready_tasks(20)
        self.store.park(
            [Deferral(task.task_id, "", requirements_digest="d") for task in ready if task.spec.labels], "leader", 1
        )
        chosen = [Assignment(task.task_id, next(self._agents), BOOT) for task in ready if not task.spec.labels]
        answers = self.store.assign(chosen, "leader", 1)
        return [
            Attempt(choice.task_id, attempt, choice.agent, BOOT)
            for choice, (answer, attempt) in zip(chosen, answers, strict=True)
            if answer is Answer.OK
        ]

    def assign(self) -> list[Attempt]:
        """Wake the tasks that are due, and empty the queue."""
        self.scan.step()
        attempts = []
        while self.redis.exists(self.store.keys.pending):
            attempts += self.offer()
        return attempts

    def start(self, attempts: Sequence[Attempt], result: Result = SUCCESS) -> list[str]:
        """Ask the gate, and return the ids of the tasks that it has granted."""
        granted = []
        for attempt in attempts:
            ((_, task),) = self.store.start([attempt], attempt.agent, BOOT)
            if task:
                granted.append(task.task_id)
                self.starts.append(self.now)
                if task.spec.name != "long":
                    self.end(task, result)
        return granted

    def end(self, task: Task, result: Result = SUCCESS) -> None:
        self.store.report([FinishedAttempt(task, result, LogChunk(task, 0, ""))], task.agent)

    def after(self, seconds: float) -> list[str]:
        """Move the clock, and return the ids of the tasks that start then."""
        self.now += seconds
        return self.start(self.assign())

    def run(self, seconds: float, latency: float = 0.0) -> list[str]:
        """Sleep whenever the scan says so. An assigned task reaches the gate after `latency` seconds."""
        end = self.now + seconds
        started = []
        while self.now < end:
            if attempts := self.assign():
                self.now += latency
                started += self.start(attempts)
            rest = self.scan.step()
            if not self.redis.exists(self.store.keys.pending):
                self.now = min(end, self.now + rest)
        return started

    def task(self, task_id: str) -> Task:
        task = self.store.get(task_id)
        assert task
        return task


def shortest_span(starts: Sequence[float], count: int) -> float:
    """Return the shortest time in which so many of these sorted starts have happened."""
    return min(last - first for first, last in zip(starts, starts[count - 1 :], strict=False))
