"""The quota maxRunning, and the turns of projects in the queue."""

import pytest

from common.domain.attempt import Attempt
from common.domain.status import Answer, Status
from common.store.assign import Assignment
from tests.stage5.automation.jobs.flows.stepped import ANN
from tests.stage5.console.conftest import BOOT
from tests.stage5.projects import add_projects
from tests.stage5.system.quotas.conftest import Team


def assign(team: Team, task_ids: list[str]) -> list[Answer]:
    assignments = [Assignment(task_id, "agent-1", BOOT) for task_id in task_ids]
    return [answer for answer, _ in team.store.assign(assignments, "leader", 1)]


@pytest.mark.long
def test_tasks_above_the_quota_wait_and_say_why_while_other_projects_go_on(team: Team) -> None:
    team.set_quotas(maxRunning=2)
    ids = [made.task_id for made in team.add(3)]
    (other,) = team.add(1, "shop")
    assert assign(team, ids) == [Answer.OK, Answer.OK, Answer.FULL]
    assert team.offered() == [other.task_id]
    assert team.store.ready_tasks(among=ids) == []
    assert "maxRunning: 2" in team.store.waiting(ids[2])
    assert team.store.waiting(other.task_id) == team.store.waiting(ids[0]) == ""


@pytest.mark.long
def test_the_end_of_a_task_wakes_the_leader_for_the_next(team: Team) -> None:
    team.set_quotas(maxRunning=1)
    first, second = team.add(2)
    attempt = team.backend.run(first.task_id)
    team.redis.delete(team.keys.pending_wakeup)
    assert (team.offered(), team.store.next_waits()) == ([], 0)
    team.backend.ends(attempt)
    assert (team.offered(), team.redis.llen(team.keys.pending_wakeup)) == ([second.task_id], 1)


@pytest.mark.long
def test_a_changed_quota_applies_to_tasks_that_run_or_wait_already(team: Team) -> None:
    ids = [made.task_id for made in team.add(4)]
    assign(team, ids[:2])
    team.set_quotas(maxRunning=1)
    team.store.cancel(ids[:1], ANN)
    assert assign(team, ids[2:]) == [Answer.FULL, Answer.FULL]
    team.set_quotas(maxRunning=2)
    assert assign(team, ids[2:]) == [Answer.OK, Answer.FULL]
    team.set_quotas()
    assert team.offered() == ids[3:]


@pytest.mark.long
@pytest.mark.parametrize("team", ["default"], indirect=True)
def test_the_agent_of_stage_1_keeps_to_the_quota(team: Team) -> None:
    team.set_quotas(maxRunning=2)
    team.add(3)
    team.store.claim("agent-1", BOOT, 3)
    assert team.store.counts()[Status.RUNNING] == 2


@pytest.mark.long
def test_steps_that_wait_for_child_runs_take_no_place(team: Team) -> None:
    team.set_quotas(maxRunning=1)
    team.put_flow(f"{team.project}-inner", {"a": {"forEach": [1, 2]}})
    team.put_flow(f"{team.project}-outer", {name: {"job": f"{team.project}-inner"} for name in "ab"})
    run = team.run(f"{team.project}-outer")
    while team.ready():
        attempt = team.backend.run(team.offered()[0])
        assert team.offered() == []
        team.backend.ends(attempt)
    assert team.store.workflow_status(run) is Status.SUCCESS


@pytest.mark.long
def test_a_backlog_of_the_highest_priority_does_not_hide_the_task_of_another_project(team: Team) -> None:
    team.add(50, "shop", priority=9)
    (low,), (high,) = team.add(1, priority=0), team.add(1, priority=1)
    own = [high.task_id, low.task_id]
    assert [task_id for task_id in team.offered(4) if task_id in own] == own


@pytest.mark.long
def test_a_large_run_does_not_hide_the_other_tasks_of_its_project(team: Team) -> None:
    team.put_flow(f"{team.project}-large", {"a": {"shards": 120}})
    team.run(f"{team.project}-large")
    team.settle()
    (small,) = team.add(1)
    assert small.task_id in team.offered(2)


@pytest.mark.long
def test_each_of_many_projects_has_its_turn(team: Team) -> None:
    names = [f"p{number}" for number in range(150)]
    add_projects(team.store, *names)
    first = {team.add(3, name)[0].task_id for name in names}
    assert set(team.offered(150)) == first


def test_a_task_on_the_way_to_its_agent_counts(team: Team) -> None:
    team.set_quotas(maxRunning=1)
    first, second = (made.task_id for made in team.add(2))
    assign(team, [first])
    assert team.store.mark_dispatched([Attempt(first, 1)], "leader", 1) == [Answer.OK]
    assert assign(team, [second]) == [Answer.FULL]
