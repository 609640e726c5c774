"""While tasks wait, a tuned agent reports results and claims the next tasks with one script."""

import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest

from common.clock import SystemClock
from common.domain.attempt import FinishedAttempt, LogChunk
from common.domain.result import success
from common.domain.status import Answer, Status
from common.domain.task import Task
from common.store.leases import Leases
from common.store.scripts import source
from dts_tools.lab.until import until
from stage1_mvp.agent.batches import MAX_BATCH_BYTES
from stage1_mvp.agent.outbox import Outbox
from stage1_mvp.agent.running_tasks import RunningAttempt
from stage1_mvp.agent.safety.spool import Spool
from stage1_mvp.agent.store_report import StoreReport
from stage1_mvp.agent.tuning import running_tasks
from stage1_mvp.agent.tuning.inbox import TunedInbox
from stage1_mvp.agent.tuning.reporter import TunedReporter
from stage1_mvp.agent.tuning.running_tasks import TunedAttempts
from stage1_mvp.agent.tuning.spooler import TunedSpooler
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


class SteppedAgent:
    """The tuned parts of an agent without their threads. The test ends its attempts."""

    def __init__(self, queue_client: QueueClient, spool: Spool) -> None:
        store = queue_client.store
        clock = SystemClock()
        outbox = Outbox()
        self.attempts = TunedAttempts()
        spooler = TunedSpooler(self.attempts, spool, outbox)
        report = StoreReport(store, AGENT)
        reporter = TunedReporter(self.attempts, report, outbox, spooler, clock=clock, hurry=threading.Event())
        self.attempts.report_results = reporter.report_results
        in_flight = self.attempts.in_flight_keys
        self._inbox = TunedInbox(store, AGENT, BOOT, in_flight=in_flight, clock=clock, reporter=reporter)

    def fill(self, slots: int) -> list[RunningAttempt]:
        """Claim a task for each free slot."""
        return self.attempts.add(self._inbox.take(self.attempts.wait_for_free_slots(slots, 0), 0))


@pytest.fixture
def agent(queue_client: QueueClient, tmp_path: Path) -> Iterator[SteppedAgent]:
    spool = Spool(tmp_path, BOOT)
    yield SteppedAgent(queue_client, spool)
    spool.close()


def submit(driver: TaskDriver, names: str, **fields: Any) -> None:
    for name in names:
        driver.submit(task_id=name, **fields)


def test_a_result_that_arrives_during_a_claim_goes_with_the_next_one(
    queue_client: QueueClient, driver: TaskDriver, agent: SteppedAgent, monkeypatch: pytest.MonkeyPatch
) -> None:
    submit(driver, "abcd")
    (first,) = agent.fill(slots=1)
    claim = queue_client.store.claim

    def claim_while_a_task_ends(*args: Any, **options: Any) -> list[Task] | None:
        agent.attempts.finish(first, success())
        return claim(*args, **options)

    monkeypatch.setattr(queue_client.store, "claim", claim_while_a_task_ends)
    agent.fill(slots=2)
    assert queue_client.task("a").status is Status.RUNNING

    agent.fill(slots=2)
    assert queue_client.task("a").status is Status.SUCCESS


def test_results_that_dont_fit_into_a_claim_are_sent_before_it(
    queue_client: QueueClient, driver: TaskDriver, agent: SteppedAgent
) -> None:
    submit(driver, "abcdef")
    for attempt in agent.fill(slots=2):
        attempt.output.write(b"x" * (MAX_BATCH_BYTES * 2 // 3))
        agent.attempts.finish(attempt, success())

    agent.fill(slots=2)

    assert [queue_client.task(name).status for name in "ab"] == [Status.SUCCESS] * 2


def test_one_claim_replaces_all_short_calls_in_reused_workers(
    driver: TaskDriver, agent: SteppedAgent, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(running_tasks, "SHORT_ATTEMPTS_TIMEOUT", 20)
    submit(driver, "abcde", type="CALL", content="shop:charge", reuse=True)
    first, second = agent.fill(slots=2)
    agent.attempts.finish(first, success())

    with ThreadPoolExecutor(1) as pool:
        filled = pool.submit(agent.fill, slots=2)
        until(lambda: filled.done() or agent.attempts._wanted_slots)
        agent.attempts.finish(second, success())

    assert [attempt.task.task_id for attempt in filled.result()] == ["c", "d"]


def test_a_long_call_in_a_reused_worker_does_not_keep_other_slots_empty(
    driver: TaskDriver, agent: SteppedAgent
) -> None:
    submit(driver, "abcde", type="CALL", content="shop:charge", reuse=True)
    short, _long = agent.fill(slots=2)
    agent.attempts.finish(short, success())

    assert [attempt.task.task_id for attempt in agent.fill(slots=2)] == ["c"]
