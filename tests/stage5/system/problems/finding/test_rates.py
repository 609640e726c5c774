"""A wait for a rate is no problem, and hides none."""

import pytest

from common.store.assign import Assignment
from tests.stage2.conftest import EPOCH
from tests.stage5.system.problems.finding.conftest import Watched

pytestmark = pytest.mark.long

HOURLY = {"bank": "1/h"}


@pytest.fixture(autouse=True)
def agent_of_stage_5(system: Watched) -> None:
    system.redis.delete("agent:db1")
    system.machine("db1")


def park_ready_tasks(system: Watched) -> None:
    system.store.assign(
        [Assignment(task.task_id, "db1", "b") for task in system.store.ready_tasks(20)], "leader", EPOCH
    )


def problems_at(system: Watched, *times: float) -> list[str]:
    found = []
    for seconds in times:
        system.ahead = seconds
        found += system.problems()
    return found


def test_a_full_agent_is_a_problem_only_when_the_rate_allows_a_start(system: Watched) -> None:
    system.run(3)
    system.run(rates=HOURLY)
    system.submit(rates=HOURLY)
    assert problems_at(system, 0, 1000, 3000) == []
    assert problems_at(system, 3600, 4000) == ["agent-full:db1"]


def test_a_backlog_is_no_problem_and_explain_notices_a_missing_agent(system: Watched) -> None:
    system.run(rates=HOURLY)
    (fits,) = system.submit(rates=HOURLY)
    (fits_not,) = system.submit(rates=HOURLY, labels={"gpu": "yes"})
    park_ready_tasks(system)
    assert (system.service.explain(fits) or {})["because"].endswith(" minutes")
    assert (system.service.explain(fits_not) or {})["because"].endswith("but no agent can run it now")
    assert problems_at(system, 0, 1000, 3500) == []


def test_a_step_and_its_schedule_that_has_skipped_for_a_day_name_the_rate(system: Watched) -> None:
    system.run(rates=HOURLY)
    system.add_schedule("sync", workflow={"tasks": {"pay": {"content": "true", "rates": HOURLY}}})
    system.fire("sync")
    park_ready_tasks(system)
    system.fire("sync")
    assert system.problems() == []
    system.ahead = 90_000
    problem = system.only("schedule-stuck:sync")
    assert problem.summary.endswith("its run waits for the rate bank (1/h).")
    assert (system.service.workflow(problem.runs[0].id) or {})["tasks"][0]["waitsForRate"] == "bank (1/h)"
