"""An agent runs each granted attempt once, even if messages are forged, repeated or lost."""

from collections.abc import Callable, Iterable, Sequence

import pytest
from redis import Redis

from common.clock import SystemClock
from common.contracts import Message, Queue
from common.domain.attempt import Attempt
from common.domain.errors import Unavailable
from common.domain.ids import IdGenerator
from common.domain.messages import Dispatch
from common.domain.status import Status
from common.domain.task import Task
from common.queues.redis.list import RedisDispatches, RedisListQueue
from common.store.assign import Assignment
from common.store.keys import Keys
from stage1_mvp.agent.inbox import LOST_GRANT_CHECK_INTERVAL
from stage1_mvp.agent.store_report import StoreReport
from stage2_zk.agent.inbox import AssignedInbox, QueuedAssignments
from tests.stage2.conftest import EPOCH, LeaderHarness


class FakeQueue:
    """An agent's queue in this process."""

    def __init__(self) -> None:
        self.messages: list[Dispatch] = []

    def put(self, bodies: Iterable[Dispatch]) -> None:
        self.messages += bodies

    def take(self, limit: int, timeout: float) -> Sequence[Message[Dispatch]]:
        taken, self.messages = self.messages[:limit], self.messages[limit:]
        return [Message(str(number), body) for number, body in enumerate(taken)]

    def ack(self) -> None: ...
    def reject(self, message: Message[Dispatch], reason: str) -> None: ...
    def close(self) -> None: ...


def inbox_of(harness: LeaderHarness, queue: Queue[Dispatch], held: Callable[[], set[Attempt]]) -> AssignedInbox:
    """That of agent-1, whose boot is b."""
    assigned = QueuedAssignments("agent-1", "b", queue, harness.store, in_flight=held, clock=harness.clock)
    return AssignedInbox(assigned, harness.store.request_grants, StoreReport(harness.store, "agent-1"))


class InboxHarness:
    """An agent's inbox with its store."""

    def __init__(self, harness: LeaderHarness) -> None:
        self.leader, self.line = harness, FakeQueue()
        self.held: set[Attempt] = set()
        harness.agent("agent-1")
        self.inbox = inbox_of(harness, self.line, lambda: set(self.held))
        self.take()

    def give(self, count: int = 1, *, tell: bool = True, boot: str = "b") -> list[str]:
        tasks = self.leader.submit(count)
        self.leader.store.assign([Assignment(task_id, "agent-1", "b") for task_id in tasks], "leader", EPOCH)
        if tell:
            self.line.put([Dispatch("agent-1", boot, [(task_id, 1) for task_id in tasks])])
        return tasks

    def take(self, limit: int = 10) -> list[str]:
        granted = self.inbox.take(limit, 0)
        self.held |= set(map(Attempt.of, granted))
        return [task.task_id for task in granted]

    def look(self) -> list[str]:
        self.leader.clock.ahead += LOST_GRANT_CHECK_INTERVAL
        return self.take()

    def status(self, task_id: str) -> Task:
        return self.leader.task(task_id)


@pytest.fixture
def inbox_harness(harness: LeaderHarness) -> InboxHarness:
    return InboxHarness(harness)


def test_a_received_task_is_granted_and_runs(inbox_harness: InboxHarness) -> None:
    tasks = inbox_harness.give(3)
    assert inbox_harness.take() == tasks
    assert {inbox_harness.status(task_id).status for task_id in tasks} == {Status.RUNNING}


def test_no_more_attempts_are_requested_than_there_are_slots(inbox_harness: InboxHarness) -> None:
    tasks = inbox_harness.give(3)
    assert inbox_harness.take(2) == tasks[:2]
    assert inbox_harness.status(tasks[2]).status is Status.SCHEDULED
    assert inbox_harness.take(2) == tasks[2:]


def test_a_repeated_message_runs_the_task_once(inbox_harness: InboxHarness) -> None:
    tasks = inbox_harness.give(2)
    inbox_harness.line.put(list(inbox_harness.line.messages))
    assert inbox_harness.take() == tasks
    inbox_harness.line.put([Dispatch("agent-1", "b", [(task_id, 1) for task_id in tasks])])
    assert inbox_harness.take() == []


def test_a_message_for_an_earlier_boot_is_dropped(inbox_harness: InboxHarness) -> None:
    (task_id,) = inbox_harness.give(boot="another")
    assert inbox_harness.take() == []
    assert inbox_harness.status(task_id).status is Status.SCHEDULED


def test_a_forged_or_late_message_starts_nothing(inbox_harness: InboxHarness) -> None:
    (task_id,) = inbox_harness.leader.submit()
    inbox_harness.line.put([Dispatch("agent-1", "b", [(task_id, 1), ("no-such-task", 1)])])
    (cancelled,) = inbox_harness.give()
    inbox_harness.leader.store.cancel([cancelled], "tester")
    assert inbox_harness.take() == []
    assert inbox_harness.status(task_id).status is Status.PENDING


def test_a_task_whose_message_was_lost_is_found_in_the_store(inbox_harness: InboxHarness) -> None:
    (task_id,) = inbox_harness.give(tell=False)
    assert inbox_harness.take() == []
    assert inbox_harness.look() == [task_id]


def test_without_an_answer_the_request_is_repeated_and_granted_once(
    inbox_harness: InboxHarness, monkeypatch: pytest.MonkeyPatch
) -> None:
    (task_id,) = inbox_harness.give()
    grants = inbox_harness.leader.store.request_grants

    def lost(*args: object) -> None:
        grants(*args)  # type: ignore[arg-type]
        raise Unavailable("the answer is lost")

    with monkeypatch.context() as patch:
        patch.setattr(inbox_harness.inbox, "_request_start", lost)
        with pytest.raises(Unavailable):
            inbox_harness.take()
    assert inbox_harness.status(task_id).status is Status.RUNNING
    assert inbox_harness.take() == [task_id]


def test_a_task_that_runs_only_according_to_the_store_runs_again_as_another_attempt(
    inbox_harness: InboxHarness,
) -> None:
    (task_id,) = inbox_harness.give()
    inbox_harness.take()
    inbox_harness.held.clear()
    assert inbox_harness.look() == []
    task = inbox_harness.status(task_id)
    assert (task.status, task.attempt, task.lost) == (Status.PENDING, 1, 0)


def test_a_task_does_not_start_twice_after_redis_lost_its_last_second(inbox_harness: InboxHarness) -> None:
    (task_id,) = inbox_harness.give()
    inbox_harness.take()
    inbox_harness.held.clear()
    inbox_harness.leader.redis.hset(f"task:{task_id}", "status", "DISPATCHED")
    inbox_harness.look()
    assert inbox_harness.status(task_id).status is Status.PENDING


def test_invalid_messages_in_an_agents_queue_are_put_aside(harness: LeaderHarness, redis: Redis, keys: Keys) -> None:
    harness.agent("agent-1")
    (task_id,) = harness.submit()
    harness.store.assign([Assignment(task_id, "agent-1", "b")], "leader", EPOCH)
    queue = RedisListQueue(
        redis, keys, keys.agent_queue("agent-1"), "agent-1",
        ids=IdGenerator(SystemClock()), encode=Dispatch.encode, decode=Dispatch.decode,
    )  # fmt: skip
    for garbage in ("", "{}", "\xff", '{"schema":9}', "[" * 5000, '{"schema":1,"agent":"a","boot":"b","tasks":[7]}'):
        redis.lpush(keys.agent_queue("agent-1"), garbage)
    RedisDispatches(redis, keys).publish([Dispatch("agent-1", "b", [(task_id, 1)])])
    inbox = inbox_of(harness, queue, set)
    assert [task.task_id for task in inbox.take(10, 0)] == [task_id]
    assert redis.llen(keys.dead_letters(keys.agent_queue("agent-1"))) == 6
