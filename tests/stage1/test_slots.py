"""Slots: their limit, filling them with a single claim, the order of tasks, and the start gate."""

import pytest

from common.clock import SystemClock
from common.domain.attempt import Attempt
from common.domain.ids import IdGenerator
from common.domain.status import Status
from common.domain.task import Submission
from common.store import SCRIPT_BATCH_SIZE
from common.store.leases import Leases
from dts_tools.lab.until import until
from stage1_mvp.agent.inbox import TaskInbox
from tests.stage1.conftest import StartThreadAgent
from tests.stage1.lossy_clients import DelayingClients
from tests.support.journal import Journal
from tests.support.queue_client import QueueClient
from tests.support.servers import RedisServer


def test_no_more_tasks_run_at_once_than_there_are_slots(
    queue_client: QueueClient, thread_agents: StartThreadAgent, journal: Journal
) -> None:
    ids = queue_client.push_many([journal.task(0.05, meanwhile=journal.until_started(3))] * 12)
    thread_agents(slots=3)
    queue_client.succeeded(*ids)
    assert journal.most_at_once() == 3
    journal.check()


def test_free_slots_are_filled_with_one_claim(queue_client: QueueClient, thread_agents: StartThreadAgent) -> None:
    ids = queue_client.push_many(["true"] * 4)
    thread_agents(slots=4)
    tasks = queue_client.succeeded(*ids)
    assert len({task.started_at for task in tasks}) == 1


@pytest.mark.long
def test_tasks_start_in_the_order_in_which_they_were_pushed(
    queue_client: QueueClient, thread_agents: StartThreadAgent, journal: Journal
) -> None:
    first = queue_client.push_many([journal.task()] * 10)
    thread_agents(slots=1)
    second = queue_client.push_many([journal.task()] * 10)
    queue_client.succeeded(*first, *second)
    assert journal.starts() == first + second


def test_a_long_task_occupies_only_one_slot(
    queue_client: QueueClient, thread_agents: StartThreadAgent, journal: Journal
) -> None:
    thread_agents(slots=2)
    long = queue_client.push("sleep 60")
    queue_client.running(long)
    queue_client.succeeded(*queue_client.push_many([journal.task()] * 8))
    assert journal.most_at_once() == 1
    queue_client.cancel(long)
    queue_client.ended(long)


@pytest.mark.long
def test_a_slot_is_free_again_after_any_result(queue_client: QueueClient, thread_agents: StartThreadAgent) -> None:
    thread_agents(slots=1)
    for content in ("exit 1", "kill -9 $$", "no-such-command"):
        queue_client.ended(queue_client.push(content))
    queue_client.ended(queue_client.push(["no-such-program"]))
    queue_client.ended(queue_client.push("true", type="FORTRAN"))
    queue_client.ended(queue_client.push("sleep 60", timeout=0.1))
    queue_client.works()


@pytest.mark.usefixtures("frequent_renewals")
@pytest.mark.long
def test_a_boot_without_a_lease_gets_no_tasks(queue_client: QueueClient, thread_agents: StartThreadAgent) -> None:
    agent = thread_agents()
    boot = agent.ready(queue_client)
    lease = queue_client.keys.agent("agent-1")
    queue_client.redis.delete(lease)
    task_id = queue_client.push("true")
    (task,) = queue_client.succeeded(task_id)
    assert task.boot != boot
    assert task.attempt == 1


@pytest.mark.usefixtures("frequent_renewals")
@pytest.mark.long
def test_a_boot_whose_lease_was_taken_by_another_gets_no_tasks_and_ends_its_own(
    queue_client: QueueClient, thread_agents: StartThreadAgent
) -> None:
    agent = thread_agents()
    boot = agent.ready(queue_client)
    running = queue_client.push("sleep 60", retries=1)
    queue_client.running(running)

    queue_client.redis.hset(queue_client.keys.agent("agent-1"), "boot", "another")
    waiting = queue_client.push("true")

    until(lambda: queue_client.task(running).status is Status.PENDING, what="the task to be handed back")
    assert queue_client.task(running).failures == 0
    assert queue_client.task(waiting).attempt == 0
    agent.stop()
    assert agent.error is None
    assert queue_client.redis.hget(queue_client.keys.agent("agent-1"), "boot") == "another"
    assert boot != "another"


@pytest.mark.usefixtures("frequent_renewals")
def test_tasks_granted_while_the_lease_is_lost_do_not_start(
    redis_at: RedisServer,
    queue_client: QueueClient,
    thread_agents: StartThreadAgent,
    journal: Journal,
    caplog: pytest.LogCaptureFixture,
) -> None:
    task_id = queue_client.push(journal.task(60))
    holding = DelayingClients(redis_at.client)
    agent = thread_agents(client=holding.client)
    queue_client.running(task_id)
    queue_client.redis.hset(queue_client.keys.agent("agent-1"), "boot", "another")
    until(lambda: "lease lost" in caplog.text)

    holding.let_go.set()

    queue_client.reached(task_id, Status.PENDING)
    assert journal.starts() == []
    agent.stop()


@pytest.mark.long
def test_hundreds_of_empty_tasks_succeed(queue_client: QueueClient, thread_agents: StartThreadAgent) -> None:
    count = 2 * SCRIPT_BATCH_SIZE
    thread_agents(slots=16, executors={"NOOP": "tests.stage1.custom_executors:Noop"})
    ids = queue_client.push_many(["."] * count, type="NOOP")
    until(lambda: queue_client.store.counts()[Status.SUCCESS] == count, 60)
    tasks = [task for task in queue_client.store.get_many(ids) if task]
    assert {(task.status, task.attempt) for task in tasks} == {(Status.SUCCESS, 1)}
    queue_client.settled()


def test_an_agent_with_more_slots_than_one_claim_fills_does_not_wait_for_a_wakeup(queue_client: QueueClient) -> None:
    store, clock = queue_client.store, SystemClock()
    store.submit([Submission(content="true")] * (SCRIPT_BATCH_SIZE + 1), "test", IdGenerator(clock))
    assert Leases(queue_client.redis, store.keys).take("agent-1", "boot-1", 60, {})
    held: set[Attempt] = set()
    inbox = TaskInbox(store, "agent-1", "boot-1", in_flight=held.copy, clock=clock)
    for count in (SCRIPT_BATCH_SIZE, SCRIPT_BATCH_SIZE + 1):
        held.update(map(Attempt.of, inbox.take(2 * SCRIPT_BATCH_SIZE, 1)))
        assert len(held) == count
    # A wait would have taken its entry.
    assert queue_client.redis.llen(store.keys.pending_wakeup) == 1
