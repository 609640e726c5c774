"""Classes of version 0.1.0 whose successors take other arguments still do their work."""

import threading
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
from redis import Redis

from common.clock import SystemClock
from common.domain.messages import Dispatch
from common.domain.status import Status
from common.domain.task import Submission
from common.messaging.redis.list import RedisDispatches, RedisListQueue
from common.process.service import Service
from common.process.settings import Settings
from common.store.assign import Assignment
from common.store.leases import Leases
from common.store.tasks import TaskStore
from dts_tools.lab.until import until
from stage1_mvp.agent.safety.fence_link import FenceLink
from stage1_mvp.agent.store_report import StoreReport
from stage1_mvp.compatibility import Equipment
from stage2_zk.compatibility import DispatchInbox, GatedInbox, HandBack, SchedulerBoot, Tenure, Told
from stage3_kafka.compatibility import HeardInbox, ManagerBoot
from stage5_ops.compatibility import Glance
from tests.support.servers import RedisServer

pytestmark = pytest.mark.long


@pytest.fixture
def settings(redis_at: RedisServer, tmp_path: Path) -> Settings:
    names = {"agent": "agent-1", "scheduler": "scheduler-1", "manager": "manager-1"}
    return Settings.load({}, redis_url=redis_at.url, home=tmp_path, **names)


@pytest.fixture
def client(redis_at: RedisServer) -> Callable[..., Redis]:
    return redis_at.client


@pytest.fixture
def agent(settings: Settings, client: Callable[..., Redis]) -> Iterator[Equipment]:
    """One boot of an agent that has a lease."""
    equipment = Equipment(settings, client, FenceLink())
    holder = equipment.holder
    assert Leases(equipment.connected(), equipment.keys).take(holder.agent, holder.boot_id, 60, holder.info)
    yield equipment
    equipment.end_all()
    assert equipment.lost.is_set()
    equipment.clients.close()


def assigned(store: TaskStore, agent: Equipment) -> str:
    """Submit a task that a leader assigns to this agent."""
    (task,) = store.submit([Submission.of(content="true")], "tester", agent.ids)
    store.assign([Assignment(task.task_id, agent.agent, agent.boot)], "leader", 5)
    return task.task_id


def test_each_inbox_starts_the_tasks_that_were_assigned_to_it(agent: Equipment) -> None:
    store, name, boot = agent.store(agent.connected()), agent.agent, agent.boot
    report = StoreReport(store, name)
    for inbox in (HeardInbox, GatedInbox):
        task, dispatch = assigned(store, agent), Told()
        dispatch.note([(task, 1)])
        gate: Any = store if inbox is HeardInbox else _Gate(store)
        assert [one.task_id for one in inbox(dispatch, gate, report, name, boot).take(1, 0)] == [task]
        assert dispatch.was_granted((task, 1))

    task = assigned(store, agent)
    RedisDispatches(agent.connected(), agent.keys).publish([Dispatch(name, boot, [(task, 1)])])
    queue = RedisListQueue(
        *(agent.connected(), agent.keys, agent.keys.agent_queue(name), name),
        ids=agent.ids,
        encode=Dispatch.encode,
        decode=Dispatch.decode,
    )
    held = {(one.task_id, one.attempt) for one in store.in_flight_tasks(name)} - {(task, 1)}
    dispatched = DispatchInbox(queue, store, name, boot, held=lambda: held, clock=agent.clock)
    assert [one.task_id for one in dispatched.take(1, 0)] == [task]


class _Gate:
    def __init__(self, store: TaskStore) -> None:
        self.start = store.request_grants


def test_a_stopping_agent_returns_what_it_has_not_started(agent: Equipment) -> None:
    store = agent.store(agent.connected())
    task = assigned(store, agent)
    HandBack(store, agent.agent, agent.boot)()
    found = store.get(task)
    assert found
    assert found.status is Status.PENDING


def test_attempts_wait_until_they_are_taken_or_dropped() -> None:
    dispatch = Told()
    dispatch.note([("a", 1), ("b", 1), ("a", 1)])
    assert (len(dispatch), dispatch.take(1), dispatch.unanswered()) == (2, [("a", 1)], {("a", 1), ("b", 1)})
    dispatch.again()
    assert dispatch.drop([("b", 1)]) == [("b", 1)]
    assert dispatch.take(5) == [("a", 1)]


def test_schedulers_and_managers_run_their_services(settings: Settings, client: Callable[..., Redis]) -> None:
    terms: list[Tenure] = []

    def duties(term: Tenure) -> list[Service]:
        terms.append(term)
        return []

    scheduler, manager = SchedulerBoot(settings, client), ManagerBoot(settings, client)
    scheduler.serve(duties)
    manager.serve([])
    for boot in (scheduler, manager):
        assert boot.begin(lambda _: False)
    until(lambda: terms)
    assert terms[0].by == "scheduler-1"
    until(lambda: list(manager.registry.members("live-managers")) == ["manager-1"])
    for boot in (scheduler, manager):
        boot.end()
    assert terms[0].over.is_set()


def test_the_overview_is_sampled_while_somebody_looks() -> None:
    stopping = threading.Event()
    counts = dict.fromkeys(Status, 0)
    glance = Glance(lambda: {"counts": counts}, _Quick(), stopping)
    assert glance.now() == {"counts": counts}
    until(glance.samples)
    stopping.set()
    assert glance.samples()[0].waiting == 0


class _Quick(SystemClock):
    def wait(self, event: threading.Event, seconds: float) -> bool:
        return event.wait(seconds / 100)
