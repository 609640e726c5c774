"""A bulk retry stays under the bound of waiting tasks, and splits no workflow."""

import pytest
from redis import Redis

from common.clock import SystemClock
from common.domain.ids import IdGenerator
from common.domain.status import Answer, Status
from common.domain.task import Submission
from common.features.workflows.workflow import Workflow
from common.store.base import Limits
from common.store.tasks import TaskStore

OK, FULL = Answer.OK, Answer.FULL
IDS = IdGenerator(SystemClock())


@pytest.fixture
def store(redis: Redis) -> TaskStore:
    """A bulk retry can fill five places."""
    return TaskStore(redis, limits=Limits(pending=7))


def cancelled(store: TaskStore, name: str, count: int, *, workflow: bool = True) -> list[str]:
    roomy, ids = TaskStore(store.redis), [f"{name}.a.{number}" for number in range(count)]
    if workflow:
        roomy.put_workflow(name, Workflow.of({"tasks": {"a": {"content": "x", "shards": count}}}), "ann")
    else:
        roomy.submit([Submission.of(task_id=task_id, content="x") for task_id in ids], "ann", IDS)
    roomy.cancel(ids, "ann")
    return ids


def test_a_workflow_that_does_not_fit_is_left_whole_and_later_tasks_are_taken(store: TaskStore) -> None:
    v, w, alone = cancelled(store, "v", 3), cancelled(store, "w", 3), cancelled(store, "t", 3, workflow=False)
    mixed = [task_id for ids in zip(v, w, alone, strict=True) for task_id in ids]
    assert store.retry(mixed, "ann") == [OK, FULL, OK, OK, FULL, OK, OK, FULL, FULL]
    assert store.counts()[Status.PENDING] == 5


def test_the_decision_on_a_workflow_holds_for_its_tasks_in_the_next_request(store: TaskStore) -> None:
    v, w, alone = cancelled(store, "v", 4), cancelled(store, "w", 4), cancelled(store, "t", 2, workflow=False)
    assert store.retry(v[:2] + w[:2], "ann") == [OK, OK, FULL, FULL]
    assert store.retry(alone + v[2:], "ann") == [OK, FULL, OK, OK]
    store.cancel(v, "ann")
    assert store.retry(w[2:], "ann") == [FULL, FULL]
    assert store.retry(w[:2], "ann") + store.retry(w[2:], "ann") == [OK] * 4


def test_a_workflow_above_the_bound_is_retried_only_by_itself(store: TaskStore) -> None:
    large, alone = cancelled(store, "w", 250), cancelled(store, "t", 1, workflow=False)
    assert store.retry(alone + large, "ann") == [OK] + [FULL] * 250
    store.cancel(alone, "ann")
    assert store.retry(large + alone, "ann") == [FULL] * 250 + [OK]
    store.cancel(alone, "ann")
    assert store.retry_together(large, "ann") == [OK] * 250
    assert store.retry(alone, "ann") == [OK]


def test_the_tasks_that_were_skipped_because_of_a_retried_one_count(store: TaskStore) -> None:
    first, second = cancelled(store, "t", 2, workflow=False)
    store.submit([Submission.of(content="x", needs=[first]) for _ in range(4)], "ann", IDS)
    store.promote("leader")
    assert store.retry([first, second], "ann") == [OK, FULL]


def test_a_request_for_other_tasks_leaves_the_room_of_a_workflow_that_was_begun(store: TaskStore) -> None:
    w, alone = cancelled(store, "w", 4), cancelled(store, "t", 2, workflow=False)
    assert [store.retry(ids, "ann") for ids in (w[:2], alone, w[2:])] == [[OK, OK], [OK, FULL], [OK, OK]]
