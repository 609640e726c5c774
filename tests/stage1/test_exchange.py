"""While tasks wait, an agent reports results and claims the next tasks with one script."""

from pathlib import Path

import pytest

from common.domain.attempt import Finished, LogChunk
from common.domain.result import success
from common.domain.status import Answer, Status
from common.domain.task import Task
from common.lab.until import until
from common.store.leases import Leases
from common.store.scripts import source
from stage1_mvp.agent.reporter import COMMAND_CHARACTERS
from tests.servers import RedisAt
from tests.stage1.conftest import StartLiving
from tests.stage1.desk import Desk
from tests.stage1.journal import Journal
from tests.stage1.losing import Losing, calls
from tests.store.lives import AGENT, BOOT, Life


def ended(task: Task) -> Finished:
    return Finished(task, success(), LogChunk(task, 0, "printed"))


@pytest.fixture
def life(desk: Desk) -> Life:
    return Life(desk.store, Leases(desk.redis, desk.keys))


@pytest.mark.parametrize("redis_at", ["fake", "embedded", "real"], indirect=True)
def test_results_are_stored_first_so_that_their_places_are_free(desk: Desk, life: Life) -> None:
    for name in "abcde":
        life.submit(task_id=name, limits={"printer": 2})
    first = desk.store.claim(AGENT, BOOT, 5) or []

    answers, granted = desk.store.exchange([ended(task) for task in first], AGENT, BOOT, 5)

    assert answers == [(Answer.OK, Status.SUCCESS)] * 2
    assert [(task.task_id, task.status) for task in granted or []] == [("c", Status.RUNNING), ("d", Status.RUNNING)]
    assert (desk.verbs("b"), desk.log("b")) == (["submit", "assign", "start", "report"], "printed")


def test_a_boot_without_its_lease_reports_and_gets_nothing(desk: Desk, life: Life) -> None:
    running = desk.task(life.running(task_id="a"))
    life.submit(task_id="b")
    desk.redis.delete(desk.keys.agent(AGENT))
    assert desk.store.exchange([ended(running)], AGENT, BOOT, 5) == ([(Answer.OK, Status.SUCCESS)], None)
    assert desk.task("b").status is Status.PENDING


@pytest.mark.parametrize("late", [False, True], ids=["lost", "late"])
def test_without_an_answer_no_task_is_lost_or_runs_twice(
    redis_at: RedisAt, desk: Desk, living: StartLiving, tmp_path: Path, late: bool
) -> None:
    desk.redis.script_load(source("exchange"))
    journal, losing, ids = Journal(tmp_path), Losing(redis_at.client, calls("exchange"), late=late), list[str]()
    living(client=losing.client, slots=2)

    def lost_one() -> int:
        if desk.store.counts()[Status.SUCCESS] > len(ids) - 6:
            ids.extend(desk.push_many([journal.task()] * 6))
        return losing.lost

    until(lost_one)
    losing.arrive()
    desk.succeeded(*ids)
    assert sorted(journal.starts()) == sorted(ids)
    desk.settled()


def test_long_output_arrives_whole_while_tasks_wait(desk: Desk, living: StartLiving) -> None:
    size = COMMAND_CHARACTERS + 1
    ids = desk.push_many([f"yes | head -c {size}"] * 3)
    living(slots=1)
    desk.succeeded(*ids)
    assert {desk.redis.strlen(desk.keys.log(task_id, 1)) for task_id in ids} == {size}
