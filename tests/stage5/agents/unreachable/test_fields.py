"""Only stage 5 takes its fields, by whatever way they come, and only agents that have them get such tasks."""

import json
import threading
from collections.abc import Callable
from typing import Any

import pytest

from common.domain.errors import InvalidTask, Outdated, Rejected
from common.domain.task import Submission
from common.features.schedules.schedule import Schedule
from common.features.stage5.fields import WAIT
from common.features.task_hooks import STAGE_5_FIELDS
from common.features.upgrades.versions import FEATURES, FIELDS
from common.features.workflows.expansion import AgentSelection, expand_tasks
from common.features.workflows.workflow import Workflow
from common.queues.redis.list import RedisListQueue
from common.service.store_service import StoreService
from common.startup.announcer import FeatureAnnouncer
from stage1_mvp.agent.intake import Intake, decode, encode
from tests.stage5.agents.unreachable.waiting import Outage

pytestmark = pytest.mark.long

Submit = Callable[[StoreService, dict[str, Any]], object]
TASKS = [
    {"content": "true", "onAgentLost": "wait"},
    {"content": "true", "user": "postgres"},
    {"content": "true", "maxLost": 1},
]
WAYS: dict[str, Submit] = {
    "task": lambda service, task: service.submit_all([Submission.parse(json.dumps(task))], "me"),
    "workflow": lambda service, task: service.submit_workflow("w", Workflow.of({"tasks": {"a": task}}), "me"),
    "schedule": lambda service, task: service.put_schedule("s", Schedule.of({"every": "1h", "task": task}), "me"),
    "scheduled workflow": lambda service, task: service.put_schedule(
        "s", Schedule.of({"every": "1h", "workflow": {"tasks": {"a": task}}}), "me"
    ),
}


@pytest.mark.parametrize("task", TASKS)
@pytest.mark.parametrize("way", WAYS)
def test_they_are_refused_until_only_stage_5_runs(outage: Outage, way: str, task: dict[str, Any]) -> None:
    store, service = outage.store, StoreService(outage.store, outage.ids)
    with pytest.raises(Rejected, match=r"needs stage 5 .* no scheduler or task-manager of it is running"):
        WAYS[way](service, task)
    store.announce("scheduler s1", [*FEATURES, *STAGE_5_FIELDS], 60)
    store.announce("manager m1", FEATURES, 60)
    with pytest.raises(Rejected, match="of an earlier stage or release: manager m1"):
        WAYS[way](service, task)
    assert not outage.redis.exists(outage.keys.all_tasks, outage.keys.schedules)

    store.announce("manager m1", FEATURES, 0)
    WAYS[way](service, task)
    assert outage.redis.exists(outage.keys.all_tasks, outage.keys.schedules)
    with pytest.raises(Outdated, match="only stage 5 has"):
        FeatureAnnouncer(store, "manager m1", threading.Event()).admit()


@pytest.mark.parametrize("task", TASKS)
def test_a_pushed_task_becomes_a_dead_letter_in_earlier_stages(outage: Outage, task: dict[str, Any]) -> None:
    redis, keys = outage.redis, outage.keys
    queue = RedisListQueue(redis, keys, keys.tasks_queue, "a", ids=outage.ids, encode=encode, decode=decode)
    redis.lpush(keys.tasks_queue, json.dumps(task))
    Intake(queue, outage.store, "a", outage.ids).step()
    (letter,) = redis.lrange(keys.dead_letters(keys.tasks_queue), 0, -1)
    assert "needs stage 5" in json.loads(letter)["reason"]
    assert not redis.exists(keys.all_tasks)


def test_only_an_agent_that_lists_the_field_gets_the_task(outage: Outage) -> None:
    outage.redis.hset(outage.keys.agent("db1"), "fields", ",".join(FIELDS))
    outage.boot("b", "new", fields=",".join([*FIELDS, WAIT]))
    task_ids = outage.submit(3, on_agent_lost="wait")
    outage.look()
    outage.assigner.step()
    assert [outage.task(task_id).agent for task_id in task_ids] == ["new"] * 3


def test_a_task_on_each_agent_keeps_waiting() -> None:
    workflow = Workflow.of({"tasks": {"a": TASKS[0] | {"onEach": True}}})
    (task,) = expand_tasks(workflow, "w", {"a": AgentSelection(["db1"], {})})
    assert task.on_agent_lost == "wait"


@pytest.mark.parametrize("name", ["postgres", "www-data", "_apt", "Debian-exim", "host$", "a.b", "a" * 32])
def test_a_user_changes_the_digest(name: str) -> None:
    assert Submission.of(content="true", user=name).digest() != Submission.of(content="true").digest()


@pytest.mark.parametrize("name", ["0", "-x", "a b", "root\n", "a:b", "../x", "a$b", "é", "a" * 33])
def test_other_names_of_users_are_refused(name: str) -> None:
    with pytest.raises(InvalidTask, match="user: must be a user name like postgres"):
        Submission.of(content="true", user=name)
