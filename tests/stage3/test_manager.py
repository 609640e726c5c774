"""A manager stores the updates of agents once, in any order, and only if they are valid."""

from collections.abc import Iterable, Sequence

import pytest
from redis import Redis

from common.clock import SystemClock
from common.contracts import Message
from common.domain.attempt import Attempt, FinishedAttempt, LogChunk
from common.domain.errors import Unavailable
from common.domain.ids import IdGenerator
from common.domain.messages import LogUpdate, ReturnedAttempt, StartedAttempt, StatusUpdate, Update
from common.domain.result import Reason, failure, success
from common.domain.status import Answer, Status
from common.queues.memory import MemoryBroker, MemoryQueue
from common.store.keys import Keys
from common.store.tasks import TaskStore
from stage3_kafka.manager.log_writer import LogWriter
from stage3_kafka.manager.manager import Manager
from tests.stage2.conftest import EPOCH
from tests.stage3.conftest import BusLeaderHarness
from tests.support.store_invariants import assert_consistent


class ManagerHarness:
    """A manager, its queue, and the tasks of agent-1."""

    def __init__(self, harness: BusLeaderHarness) -> None:
        self.field, self.store = harness, harness.store
        self.broker = MemoryBroker()
        ids = IdGenerator(SystemClock())
        self.queue: MemoryQueue[StatusUpdate] = MemoryQueue(
            self.broker, "m", ids=ids, encode=StatusUpdate.encode, decode=StatusUpdate.decode
        )
        self.manager = Manager(self.queue, self.store, "manager-1", harness.clock)
        self.numbers = iter(range(1, 1000))

    def tell(self, *updates: Update, agent: str = "agent-1", boot: str = "b") -> StatusUpdate:
        reported = StatusUpdate(agent, boot, next(self.numbers), updates)
        self.queue.put([reported])
        return reported

    def hear(self, *updates: Update, **whose: str) -> None:
        self.tell(*updates, **whose)
        self.manager.step()

    def verbs(self, task_id: str) -> list[str]:
        return [entry["verb"] for entry in self.store.history(task_id)]


@pytest.fixture
def manager_harness(harness: BusLeaderHarness) -> ManagerHarness:
    return ManagerHarness(harness)


def own(task_id: str, attempt: int = 1, agent: str = "agent-1", boot: str = "b") -> Attempt:
    return Attempt(task_id, attempt, agent, boot)


def end(task: Attempt, *, text: str = "hi\n", seconds: float = 0.25) -> FinishedAttempt:
    return FinishedAttempt(task, success(text, len(text)), LogChunk(task, 0, text), seconds)


def test_a_manager_stores_a_start_and_an_end(manager_harness: ManagerHarness) -> None:
    (task_id,) = manager_harness.field.given()
    manager_harness.hear(StartedAttempt(own(task_id), 0.1))
    assert manager_harness.field.task(task_id).status is Status.RUNNING
    manager_harness.hear(end(own(task_id)))
    task = manager_harness.field.task(task_id)
    assert task.result
    assert (task.status, task.result.output) == (Status.SUCCESS, "hi\n")
    assert manager_harness.store.read_log(task_id, 1).text == "hi\n"
    authors = [(entry["verb"], entry["by"]) for entry in manager_harness.store.history(task_id)]
    assert authors[-2:] == [("start", "manager-1"), ("report", "manager-1")]
    assert_consistent(manager_harness.field.redis, manager_harness.field.keys)


def test_only_updates_lead_to_its_crash_points(
    manager_harness: ManagerHarness, monkeypatch: pytest.MonkeyPatch
) -> None:
    reached: list[str] = []
    monkeypatch.setattr("stage3_kafka.manager.manager.failpoint", reached.append)
    monkeypatch.setattr("stage3_kafka.manager.batching.failpoint", reached.append)
    manager_harness.manager.step()
    assert reached == []
    manager_harness.hear(end(own(*manager_harness.field.given())))
    manager_harness.manager.step()
    assert reached == ["updates-received", "updates-stored", "updates-acknowledged"]


def test_an_end_includes_the_time_of_its_start(manager_harness: ManagerHarness) -> None:
    (task_id,) = manager_harness.field.given()
    manager_harness.hear(end(own(task_id), seconds=2.0))
    assert manager_harness.verbs(task_id)[-2:] == ["start", "report"]
    task = manager_harness.field.task(task_id)
    assert task.started_at < task.finished_at
    assert_consistent(manager_harness.field.redis, manager_harness.field.keys)


def test_updates_out_of_order_or_repeated_change_nothing(manager_harness: ManagerHarness) -> None:
    tasks = manager_harness.field.given(3)
    ends = [end(own(task_id)) for task_id in tasks]
    manager_harness.hear(*ends)
    manager_harness.hear(*(StartedAttempt(own(task_id), 0.1) for task_id in tasks))
    manager_harness.hear(*ends)
    manager_harness.hear(*ends)
    assert manager_harness.field.statuses(tasks) == {Status.SUCCESS}
    assert {tuple(manager_harness.verbs(task_id)[-2:]) for task_id in tasks} == {("start", "report")}
    assert manager_harness.store.refused() == {"TERMINAL": 3, "SAME": 6}


def test_the_report_of_a_start_that_the_store_has_allowed_is_no_refusal(manager_harness: ManagerHarness) -> None:
    clock = manager_harness.field.clock
    manager_harness.manager = Manager(manager_harness.queue, manager_harness.store, "manager-1", clock, gated=True)
    (task_id,) = manager_harness.field.given(running=True)
    manager_harness.hear(StartedAttempt(own(task_id), 0.1))
    assert manager_harness.store.refused() == {}
    manager_harness.hear(end(own(task_id)))
    manager_harness.hear(end(own(task_id)))
    assert manager_harness.store.refused() == {"SAME": 1}


FORGED = {
    "another agent": (own("", agent="agent-2"), Answer.FENCED),
    "another boot": (own("", boot="b0"), Answer.FENCED),
    "a later attempt": (own("", 2), Answer.STALE_ATTEMPT),
    "no such task": (own("nobody"), Answer.NOT_FOUND),
}


@pytest.mark.parametrize("who", FORGED)
def test_updates_about_tasks_of_others_are_refused_and_counted(manager_harness: ManagerHarness, who: str) -> None:
    (task_id,) = manager_harness.field.given(running=True)
    whose, answer = FORGED[who]
    reported = Attempt(whose.task_id or task_id, whose.attempt, whose.agent, whose.boot)
    manager_harness.hear(end(reported), StartedAttempt(reported, 0.0))
    assert manager_harness.field.statuses([task_id]) == {Status.RUNNING}
    assert manager_harness.store.refused() == {answer: 1}, "an end tells of the start too"


def test_the_result_of_an_earlier_attempt_is_refused_but_its_output_kept(manager_harness: ManagerHarness) -> None:
    (task_id,) = manager_harness.field.given(running=True)
    manager_harness.store.log([LogChunk(own(task_id), 0, "begun ")], "manager")
    task = manager_harness.field.task(task_id)
    manager_harness.store.requeue([task], "STUCK", "leader", EPOCH)
    manager_harness.field.assigner.step()
    manager_harness.hear(end(own(task_id)))
    assert manager_harness.field.statuses([task_id]) == {Status.DISPATCHED}
    assert manager_harness.store.refused() == {"STALE_ATTEMPT": 1}
    manager_harness.store.log([LogChunk(own(task_id), 6, "and on")], "manager")
    assert manager_harness.store.read_log(task_id, 1).text == "begun and on"


def test_a_task_that_an_agent_hands_back_waits_again_without_using_up_a_retry(manager_harness: ManagerHarness) -> None:
    waiting, running = manager_harness.field.given(2)
    manager_harness.hear(StartedAttempt(own(running), 0.1))
    manager_harness.hear(ReturnedAttempt(own(waiting)), ReturnedAttempt(own(running)), ReturnedAttempt(own("nobody")))
    assert manager_harness.field.task(waiting).status is Status.PENDING
    assert manager_harness.field.task(running).status is Status.RUNNING
    assert (manager_harness.field.task(waiting).lost, manager_harness.field.task(waiting).failures) == (0, 0)
    assert_consistent(manager_harness.field.redis, manager_harness.field.keys)


def test_a_failed_task_is_retried(manager_harness: ManagerHarness) -> None:
    manager_harness.field.agent("agent-1")
    manager_harness.field.look()
    (task_id,) = manager_harness.field.submit(retries=1, retry_delay=0)
    manager_harness.field.assigner.step()
    task = own(task_id)
    manager_harness.hear(FinishedAttempt(task, failure(Reason.EXIT_CODE, "", exit_code=3), LogChunk(task, 0, "")))
    assert (manager_harness.field.task(task_id).status, manager_harness.field.task(task_id).failures) == (
        Status.PENDING,
        1,
    )


def test_the_number_of_the_last_applied_update_is_stored_for_each_agent(manager_harness: ManagerHarness) -> None:
    tasks = manager_harness.field.given(2)
    reported = [manager_harness.tell(end(own(task_id))) for task_id in tasks]
    manager_harness.tell(ReturnedAttempt(own("x")), agent="agent-2", boot="b2")
    manager_harness.manager.step()
    assert manager_harness.store.last_applied() == {
        "agent-1": ("b", reported[-1].number),
        "agent-2": ("b2", reported[-1].number + 1),
    }


def test_one_invalid_task_does_not_affect_the_others(manager_harness: ManagerHarness) -> None:
    good, corrupt, also = manager_harness.field.given(3)
    redis, keys = manager_harness.field.redis, manager_harness.field.keys
    redis.delete(keys.history(corrupt))
    redis.set(keys.history(corrupt), "not a list")
    manager_harness.tell(end(own(good)))
    manager_harness.tell(end(own(corrupt)))
    manager_harness.tell(end(own(also)))
    manager_harness.manager.step()
    assert manager_harness.field.statuses([good, also]) == {Status.SUCCESS}
    ((_, reason),) = manager_harness.broker.dead
    assert "changed the type of a key" in reason


class UnavailableStore(TaskStore):
    """A store that is unavailable for a while."""

    away = True

    def report(self, *args: object, **how: object) -> list[tuple[Answer, Status | None]]:
        if self.away:
            raise Unavailable("away")
        return super().report(*args, **how)  # type: ignore[arg-type]


def test_while_the_store_is_unavailable_no_message_is_settled_or_skipped(
    harness: BusLeaderHarness, redis: Redis, keys: Keys
) -> None:
    manager_harness = ManagerHarness(harness)
    tasks = harness.given(3)
    store = UnavailableStore(redis, keys)
    manager = Manager(manager_harness.queue, store, "manager-1", harness.clock)
    for task_id in tasks:
        manager_harness.tell(end(own(task_id)))
    for _ in range(3):
        with pytest.raises(Unavailable):
            manager.step()
    late = manager_harness.tell(ReturnedAttempt(own("x")))
    store.away = False
    manager.step()
    manager.step()
    assert harness.statuses(tasks) == {Status.SUCCESS}
    assert store.last_applied()["agent-1"] == ("b", late.number)
    assert manager_harness.queue.take(10, 0) == []


class FakeOutputQueue:
    """A queue of output in this process."""

    def __init__(self) -> None:
        self.messages: list[LogUpdate] = []
        self.settled = 0

    def put(self, bodies: Iterable[LogUpdate]) -> None:
        self.messages += bodies

    def take(self, limit: int, timeout: float) -> Sequence[Message[LogUpdate]]:
        taken, self.messages = self.messages[:limit], self.messages[limit:]
        return [Message(str(number), body) for number, body in enumerate(taken)]

    def ack(self) -> None:
        self.settled += 1

    def reject(self, message: Message[LogUpdate], reason: str) -> None: ...
    def close(self) -> None: ...


def test_output_that_arrives_late_or_twice_is_stored_once(manager_harness: ManagerHarness) -> None:
    (task_id,) = manager_harness.field.given()
    line = FakeOutputQueue()
    writer = LogWriter(line, manager_harness.store, "manager-1")
    task = own(task_id)
    manager_harness.hear(FinishedAttempt(task, success(), LogChunk(task, 9, "")))
    for offset, text in ((0, "one "), (0, "one two"), (4, "two three")):
        line.put([LogUpdate(LogChunk(task, offset, text))])
        writer.step()
    assert manager_harness.store.read_log(task_id, 1).text == "one two three"
    assert line.settled == 3
