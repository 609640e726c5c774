"""Rollouts in a store, whose tasks start and end when the test says so."""

from collections.abc import Iterator
from typing import Any

import pytest
from redis import Redis

from common.domain.attempt import Attempt
from common.domain.errors import InvalidTask
from common.domain.status import Answer
from common.features.upgrades.versions import FEATURES, STAGE_5_FEATURES
from common.store.assign import Assignment
from tests.common.workflows.conftest import WorkflowHarness
from tests.support.store_invariants import assert_consistent
from tests.support.task_driver import AGENT, BOOT, EPOCH


class Rollout(WorkflowHarness):
    """The workflow `nightly`, with a scheduler and the start gate."""

    def __init__(self, redis: Redis) -> None:
        super().__init__(redis)
        self.store.announce("manager", [*FEATURES, *STAGE_5_FEATURES], 600)

    def of(self, shards: int, **fields: Any) -> None:
        """Submit the step `s`."""
        assert self.submit({"s": {"content": "x", "shards": shards, **fields}}) is Answer.OK

    def assigns(self) -> list[str]:
        """The scheduler assigns all that is ready; returns their names."""
        self.judges()
        ready = sorted(map(str, self.redis.zrange(self.keys.pending, 0, -1)))
        answers = self.store.assign([Assignment(task_id, AGENT, BOOT) for task_id in ready], "leader", EPOCH)
        pairs = zip(ready, answers, strict=True)
        return [task_id.removeprefix("nightly.") for task_id, (answer, _) in pairs if answer is Answer.OK]

    def starts(self, name: str) -> Answer:
        task = self.life.task(f"nightly.{name}")
        return self.store.start([Attempt(task.task_id, task.attempt)], AGENT, BOOT)[0][0]

    def takes(self) -> list[str]:
        return [name for name in self.assigns() if self.starts(name) is Answer.OK]

    def statuses(self) -> str:
        self.judges()
        return " ".join(self.stands().values())

    def retries(self, name: str) -> None:
        assert self.service.retry([f"nightly.{name}"], "tester") == [Answer.OK]

    def is_refused(self, name: str) -> None:
        with pytest.raises(InvalidTask, match="has stopped its step"):
            self.retries(name)


@pytest.fixture
def rollout(redis: Redis) -> Iterator[Rollout]:
    rollout = Rollout(redis)
    yield rollout
    assert_consistent(redis, rollout.keys)
