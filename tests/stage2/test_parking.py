"""Tasks that no agent can take wait in lines, which cost the same for any number of tasks."""

import pytest

from common.domain.status import Answer
from common.domain.task_limits import UNPLACEABLE
from common.features.queries.overview import AGENT_LABEL
from common.store.assign import Deferral, WakeRequest
from dts_tools.doctor.rules import PARKED
from dts_tools.doctor.stalled_work import StalledWorkCheck
from stage2_zk.scheduler import overtaking
from stage2_zk.scheduler.scans import parked
from stage2_zk.scheduler.scans.pinned import GRACE_PERIOD, PinnedTaskScan
from tests.stage2.conftest import EPOCH, LeaderHarness
from tests.support.store_invariants import assert_consistent, difference, snapshot

GPU = {"gpu": "yes"}


def lead(harness: LeaderHarness) -> None:
    """Let a few seconds pass for the leader."""
    harness.clock.ahead += parked.RECHECK_INTERVAL
    harness.look()
    harness.parked.step()
    for _ in range(3):
        harness.assigner.step()


def given_to(harness: LeaderHarness, agent: str) -> list[str]:
    return [task_id for task_id, _ in harness.told.of(agent)]


def work_off(harness: LeaderHarness, agent: str) -> list[str]:
    """End the agent's tasks until it gets no more, without any scan. Returns them in their order."""
    while held := harness.store.in_flight_tasks(agent):
        harness.clock.ahead += 1
        harness.store.cancel([task.task_id for task in held], "tester")
        harness.assigner.step()
    return given_to(harness, agent)


@pytest.fixture
def backlog(harness: LeaderHarness) -> list[str]:
    harness.agent("plain")
    task_ids = harness.submit(8, labels=GPU)
    lead(harness)
    return task_ids


def test_parked_tasks_have_no_timers_and_nothing_is_written(harness: LeaderHarness, backlog: list[str]) -> None:
    before = snapshot(harness.redis)
    lead(harness)
    assert harness.store.restore_queue_entries("leader") == (0, 8)
    assert not difference(before, snapshot(harness.redis))
    assert not harness.redis.exists("queue:pending", "queue:delayed")
    assert [task.task_id for task in harness.store.unplaceable()] == backlog
    assert harness.store.unplaceable_waits()[0] == 8


def test_one_write_renews_the_reason_of_all(harness: LeaderHarness, backlog: list[str]) -> None:
    harness.agent("another")
    before = snapshot(harness.redis)
    lead(harness)
    assert difference(before, snapshot(harness.redis)) == {"parking:reasons"}
    because = "can't be placed: 2 agents have no gpu=yes"
    assert {task.waiting for task in harness.store.summaries(backlog)} == {because}
    assert because in harness.store.waiting(backlog[-1])


def test_as_many_wake_as_can_start_and_they_keep_their_turns(harness: LeaderHarness, backlog: list[str]) -> None:
    urgent = harness.submit(labels=GPU, priority=9)
    lead(harness)
    harness.agent("gpu", slots=2, labels=GPU)
    lead(harness)
    assert [task.task_id for task in harness.store.ready_tasks()] == [backlog[1]]
    assert harness.store.unplaceable_waits() == (0, 0)
    assert_consistent(harness.redis, harness.keys)
    later = harness.submit(2, labels=GPU)
    assert work_off(harness, "gpu") == urgent + backlog + later
    assert harness.redis.keys("park*") == []


def test_a_line_closes_and_opens_with_its_agent(harness: LeaderHarness, backlog: list[str]) -> None:
    harness.agent("gpu", slots=1, labels=GPU)
    lead(harness)
    harness.store.drain("gpu", "tester")
    lead(harness)
    assert all("1 agent is drained" in task.waiting for task in harness.store.summaries(backlog[1:]))
    harness.store.resume("gpu", "tester")
    lead(harness)
    assert work_off(harness, "gpu") == backlog


def test_parked_tasks_expire_and_can_be_cancelled_and_retried(harness: LeaderHarness, backlog: list[str]) -> None:
    harness.redis.hset(harness.keys.task(backlog[0]), "expiresAt", "2000-01-01T00:00:00.000Z")
    harness.redis.zadd(harness.keys.expiring, {backlog[0]: 1})
    assert harness.store.expire("leader") == (1, 1)
    harness.store.cancel(backlog[1:], "tester")
    assert harness.redis.keys("park*") == []
    harness.store.retry(backlog[1:3], "tester")
    lead(harness)
    assert harness.store.unplaceable_waits()[0] == 2


@pytest.mark.parametrize("lost", ["parked:*", "parking:agents", "parking:reasons"])
def test_a_lost_key_loses_no_task(harness: LeaderHarness, backlog: list[str], lost: str) -> None:
    harness.redis.delete(*harness.redis.keys(lost))
    harness.store.restore_queue_entries("leader")
    harness.agent("gpu", labels=GPU)
    lead(harness)
    assert work_off(harness, "gpu") == backlog
    assert harness.redis.keys("park*") == []


def test_a_lost_wake_up_is_reported_and_repeated(harness: LeaderHarness, backlog: list[str]) -> None:
    harness.agent("gpu", slots=1, labels=GPU)
    lead(harness)
    harness.redis.delete("queue:pending")
    doctor = StalledWorkCheck(harness.redis, harness.keys, [], [])
    assert [(finding.rule, finding.subject) for finding in doctor.look()] == [(PARKED, backlog[1])]
    lead(harness)
    assert not doctor.look()


def test_a_task_that_an_older_release_has_ended_blocks_no_line(harness: LeaderHarness, backlog: list[str]) -> None:
    harness.redis.hset(harness.keys.task(backlog[0]), "status", "CANCELLED")
    lead(harness)
    assert harness.store.unplaceable_waits()[0] == 7


def test_only_the_leader_parks_and_wakes(harness: LeaderHarness, backlog: list[str]) -> None:
    ready = harness.submit()
    (line,) = harness.store.wait_queues()
    assert harness.store.park([Deferral(ready[0], "", requirements_digest="digest")], "old", EPOCH - 1) == (
        Answer.FENCED,
        [],
    )
    assert harness.store.wake([WakeRequest(line.name, len(backlog))], "old", EPOCH - 1)[0].answer is Answer.FENCED
    assert [task.task_id for task in harness.store.ready_tasks()] == ready


def test_a_new_agent_has_all_lines_checked_at_once(harness: LeaderHarness, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(parked, "SCRIPT_BATCH_SIZE", 2)
    harness.agent("plain")
    for name in "abcde":
        harness.submit(task_id=name, labels={name: "yes"})
    lead(harness)
    harness.agent("all", slots=5, labels=dict.fromkeys("abcde", "yes"))
    harness.look()
    for _ in range(3):
        harness.parked.step()
        harness.assigner.step()
    assert sorted(given_to(harness, "all")) == list("abcde")


def test_a_long_backlog_for_a_full_agent_is_parked(harness: LeaderHarness, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(overtaking, "MAX_QUEUED_PER_GROUP", 25)
    harness.agent("plain")
    harness.agent("gpu", slots=8, labels=GPU)
    backlog = harness.submit(60, labels=GPU)
    other = harness.submit()
    lead(harness)
    assert given_to(harness, "plain") == other
    assert len(harness.store.ready_tasks()) == 25
    assert work_off(harness, "gpu") == backlog


def test_all_tasks_that_are_parked_for_a_lost_agent_fail(harness: LeaderHarness, backlog: list[str]) -> None:
    pinned = harness.submit(3, labels={AGENT_LABEL: "lost"})
    lead(harness)
    scan = PinnedTaskScan(harness.store, harness.term, agents=harness.live.agents, clock=harness.clock)
    scan.step()
    harness.clock.ahead += GRACE_PERIOD
    scan.step()
    assert {harness.task(task_id).status for task_id in pinned} == {"FAILED"}
    assert harness.store.unplaceable_waits()[0] == len(backlog)


def test_a_backlog_for_a_limit_soon_leaves_the_queue_to_other_tasks(harness: LeaderHarness) -> None:
    harness.agent("plain", slots=8)
    harness.redis.hset(harness.keys.agent("plain"), "fields", "limits")
    limited = harness.submit(100, limits={"db": 1})
    other = harness.submit()
    harness.look()
    for _ in range(4):
        harness.assigner.step()
    assert given_to(harness, "plain") == limited[:1] + other
    assert_consistent(harness.redis, harness.keys)


def test_a_task_that_ends_in_its_line_keeps_its_reason(harness: LeaderHarness, backlog: list[str]) -> None:
    harness.store.cancel(backlog, "tester")
    assert all("no gpu=yes" in harness.store.waiting(task_id) for task_id in backlog)


@pytest.mark.long
def test_tasks_with_different_labels_are_parked_in_batches_and_all_counted(harness: LeaderHarness) -> None:
    waiting = [Deferral(task_id, UNPLACEABLE, requirements_digest=task_id) for task_id in harness.submit(1001)]
    calls = []
    harness.store._observer = lambda name, _: calls.append(name)
    harness.assigner.queue.parking.park(waiting)
    assert calls == ["park"] * 6
    assert harness.store.unplaceable_waits()[0] == 1001
