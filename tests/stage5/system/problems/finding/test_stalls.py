"""Work waits, and nothing moves."""

import pytest

from common.domain.result import Result
from common.domain.status import Status
from common.features.workflows.workflow import Workflow
from tests.stage5.projects import add_projects
from tests.stage5.system.problems.finding.conftest import Watched

pytestmark = pytest.mark.long


def later(system: Watched, seconds: float) -> list[str]:
    system.problems()
    system.ahead += seconds
    return system.problems()


def test_hanging_runs_that_fill_a_machine_are_named_by_the_problem_and_by_explain(system: Watched) -> None:
    oldest, *_ = system.run(4, name="heartbeat")
    system.add_schedule("backup", task={"content": "true"})
    system.fire("backup")
    assert later(system, 200) == []
    system.fire("backup")
    assert later(system, 340) == ["agent-full:db1"]
    problem, holders = system.only("agent-full:db1"), "db1 is full: 4 runs of heartbeat, the oldest for 9 minutes"
    assert problem.summary == f"Agent {holders}. 1 run is waiting: backup."
    assert f"dts cancel {oldest.task_id}" in problem.advice
    assert (system.service.explain(problem.runs[0].id) or {})["heldBy"] == holders
    system.restart()
    assert [found.id for found in system.finder.find([problem])] == [problem.id]
    system.end(oldest, Result(Status.CANCELLED))
    system.start([problem.runs[0].id], "db1", "b")
    assert system.problems() == []


def test_runs_that_give_up_one_after_the_other_count_as_one_wait(system: Watched) -> None:
    system.run(4)
    found = []
    for _ in range(3):
        waiting = system.submit()
        found.append(later(system, 110))
        system.store.cancel(waiting, "test")
    assert found == [[], [], ["agent-full:db1"]]


def test_a_backlog_that_drains_through_one_slot_is_no_problem(system: Watched) -> None:
    system.run(3)
    system.redis.hset("agent:db1", "lastStart", 1)
    system.redis.zadd("agent:db1:tasks", dict.fromkeys(system.redis.zrange("agent:db1:tasks", 0, -1), 1))
    first, _ = system.submit(2)
    system.ahead = -1000
    system.problems()
    system.end(*system.start([first], "db1", "b"), Result(Status.SUCCESS))
    system.ahead = 0
    assert system.problems() == []


def test_waiting_for_a_time_a_limit_or_the_tasks_of_its_own_run_is_no_problem(system: Watched) -> None:
    system.run(limits={"db": 1})
    system.submit(30, limits={"db": 1})
    system.submit(start_at="2030-01-01T00:00:00Z")
    system.machine("nas", has="tape")
    spec = '{"tasks": {"copy": {"content": "true", "shards": 9, "labels": {"has": "tape"}}}}'
    system.store.put_workflow("w", Workflow.parse(spec), "test")
    system.start([f"w.copy.{number}" for number in range(4)], "nas", "b")
    assert later(system, 3600) == []
    system.submit(labels={"has": "tape"})
    assert "nas is full: 4 tasks of w" in system.only("agent-full:nas").summary


def test_several_full_machines_that_hold_up_the_same_work_are_one_problem(system: Watched) -> None:
    system.machine("nas", has="tape")
    system.run(4)
    system.run(4, agent="nas")
    system.submit()
    system.submit(labels={"has": "tape"})
    assert later(system, 400) == ["agent-full:db1"]


def test_tasks_that_no_free_agent_starts_are_a_problem_until_a_cause_is_known(system: Watched) -> None:
    system.submit()
    assert later(system, 400) == ["queue-stalled"]
    system.cluster["leader"] = None
    system.restart()
    assert later(system, 400) == ["no-leader"]


def test_hanging_work_that_fills_a_quota_is_reported(system: Watched) -> None:
    add_projects(system.store, "default", maxRunning=1)
    (hanging,) = system.run()
    system.submit()
    assert later(system, 200) == []
    assert later(system, 200) == ["queue-stalled:maxRunning"]
    assert f"dts cancel {hanging.task_id}" in system.only("queue-stalled:maxRunning").advice
    add_projects(system.store, "default", maxRunning=2)
    assert later(system, 3600) == ["queue-stalled"]


def test_parents_in_all_slots_are_named_as_a_cause(system: Watched) -> None:
    for parent in system.run(4):
        system.redis.hset(system.store.keys.task(parent.task_id), "submits", "true")
    (child,) = system.submit()
    assert "hang if they wait for their children" not in (system.service.explain(child) or {})["heldBy"]
    assert later(system, 400) == ["agent-full:db1"]
    assert "hang if they wait for their children" in (system.service.explain(child) or {})["heldBy"]
    assert "dts docs subtasks" in system.only("agent-full:db1").summary
