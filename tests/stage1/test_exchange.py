"""While tasks wait, a tuned agent reports results and claims the next tasks with one script."""

from pathlib import Path

import pytest

from common.domain.attempt import FinishedAttempt, LogChunk
from common.domain.result import success
from common.domain.status import Answer, Status
from common.domain.task import Task
from common.store.leases import Leases
from common.store.scripts import source
from dts_tools.lab.until import until
from stage1_mvp.agent.batches import MAX_BATCH_BYTES
from tests.stage1.conftest import StartThreadAgent
from tests.stage1.lossy_clients import LossyClients, calls
from tests.support.journal import Journal
from tests.support.queue_client import QueueClient
from tests.support.servers import REAL, RedisServer
from tests.support.task_driver import AGENT, BOOT, TaskDriver


def ended(task: Task) -> FinishedAttempt:
    return FinishedAttempt(task, success(), LogChunk(task, 0, "printed"))


@pytest.fixture
def driver(queue_client: QueueClient) -> TaskDriver:
    return TaskDriver(queue_client.store, Leases(queue_client.redis, queue_client.keys))


@pytest.mark.parametrize("redis_at", ["fake", "embedded", REAL], indirect=True)
def test_results_are_stored_first_so_that_their_places_are_free(queue_client: QueueClient, driver: TaskDriver) -> None:
    for name in "abcde":
        driver.submit(task_id=name, limits={"printer": 2})
    first = queue_client.store.claim(AGENT, BOOT, 5) or []

    answers, granted = queue_client.store.report_and_claim([ended(task) for task in first], AGENT, BOOT, 5)

    assert answers == [(Answer.OK, Status.SUCCESS)] * 2
    assert [(task.task_id, task.status) for task in granted or []] == [("c", Status.RUNNING), ("d", Status.RUNNING)]
    assert (queue_client.verbs("b"), queue_client.log("b")) == (["submit", "assign", "start", "report"], "printed")


def test_a_boot_without_its_lease_reports_and_gets_nothing(queue_client: QueueClient, driver: TaskDriver) -> None:
    running = queue_client.task(driver.running(task_id="a"))
    driver.submit(task_id="b")
    queue_client.redis.delete(queue_client.keys.agent(AGENT))
    assert queue_client.store.report_and_claim([ended(running)], AGENT, BOOT, 5) == (
        [(Answer.OK, Status.SUCCESS)],
        None,
    )
    assert queue_client.task("b").status is Status.PENDING


@pytest.mark.parametrize("late", [False, True], ids=["lost", "late"])
@pytest.mark.long
def test_without_an_answer_no_task_is_lost_or_runs_twice(
    redis_at: RedisServer, queue_client: QueueClient, thread_agents: StartThreadAgent, tmp_path: Path, late: bool
) -> None:
    queue_client.redis.script_load(source("exchange"))
    journal, losing, ids = Journal(tmp_path), LossyClients(redis_at.client, calls("exchange"), late=late), list[str]()
    thread_agents(client=losing.client, slots=2, tuning="on")

    def lost_one() -> int:
        if queue_client.store.counts()[Status.SUCCESS] > len(ids) - 6:
            ids.extend(queue_client.push_many([journal.task()] * 6))
        return losing.lost

    until(lost_one)
    losing.arrive()
    queue_client.succeeded(*ids)
    assert sorted(journal.starts()) == sorted(ids)
    queue_client.settled()


@pytest.mark.parametrize("tuning", ["off", "on"])
def test_long_output_arrives_whole_while_tasks_wait(
    queue_client: QueueClient, thread_agents: StartThreadAgent, tuning: str
) -> None:
    size = MAX_BATCH_BYTES + 1
    ids = queue_client.push_many([f"(yes || true) | head -c {size}"] * 3)
    thread_agents(slots=1, tuning=tuning)
    queue_client.succeeded(*ids)
    assert {queue_client.redis.strlen(queue_client.keys.log(task_id, 1)) for task_id in ids} == {size}
