"""In the loops that all projects share, the work of the shop does not wait for the backlog of another project."""

import json

import pytest

from common.clock import SystemClock
from common.domain.ids import IdGenerator
from common.features.schedules.schedule import Schedule
from common.queues.redis.list import RedisListQueue
from stage1_mvp.agent.intake import Intake, decode, encode
from stage5_ops.automation.jobs.flows.follower_store import FollowerStore
from stage5_ops.automation.jobs.flows.store import StepStore
from tests.stage5.automation.jobs.flows.stepped import ANN
from tests.stage5.system.quotas.conftest import Team

pytestmark = pytest.mark.long

TASK = {"content": "true"}


def test_pushed_messages_do_not_wait_for_a_quota(team: Team) -> None:
    team.set_quotas(maxWaiting=1)
    team.add(1)
    keys, ids = team.keys, IdGenerator(SystemClock())
    queue = RedisListQueue(team.redis, keys, keys.tasks_queue, "leader", ids=ids, encode=encode, decode=decode)
    intake = Intake(queue, team.store, "s1", ids)
    for project in (team.project, "shop"):
        team.redis.lpush(keys.tasks_queue, json.dumps(TASK | {"project": project}))
        intake.step()
    assert sorted(task.project for task in team.store.ready_tasks()) == [team.project, team.project, "shop"]


def test_due_schedules_take_turns(team: Team) -> None:
    names = [*(f"{team.project}-{number}" for number in range(5)), "shop-daily"]
    for at, name in enumerate(names):
        team.service.put_schedule(name, Schedule.of({"cron": "0 0 1 6 *", "task": TASK}), ANN)
        team.redis.zadd(team.keys.schedules, {name: at})
    _, _, due = team.store.due_schedules("leader", 4)
    assert [schedule.schedule_id for schedule in due] == [names[0], "shop-daily", *names[1:3]]


def test_followers_take_turns(team: Team) -> None:
    for project, runs in ((team.project, 5), ("shop", 1)):
        team.put_job({"jobId": f"{project}-a", "task": TASK})
        team.put_job({"jobId": f"{project}-b", "task": TASK, "after": {"job": f"{project}-a", "when": "always"}})
        team.store.cancel([team.run(f"{project}-a") for _ in range(runs)], ANN)
    due = FollowerStore(team.store, "m1").due(team.store.now(), 2)
    assert [member.split()[0] for member, _ in due] == [f"{team.project}-b", "shop-b"]


def test_the_steps_of_many_small_runs_take_turns_with_those_of_other_projects(team: Team) -> None:
    for project, runs in ((team.project, 20), ("shop", 1)):
        team.put_flow(f"{project}-inner", {"a": {}})
        team.put_flow(f"{project}-outer", {"a": {"job": f"{project}-inner"}})
        for _ in range(runs):
            team.run(f"{project}-outer")
    steps = StepStore(team.store, "m1")
    order = [team.task(step.task_id).project for _ in range(21) for step in steps.take(1)[0]]
    assert len(order) == 21
    assert "shop" in order[:10]
