"""Limits by key: never more tasks at once, whoever submitted them, and no place is lost."""

import os
import random

import pytest
from redis import Redis

from common.domain.errors import InvalidTask
from common.domain.result import Reason, failure, success
from common.domain.status import Answer
from common.domain.task import Submission
from tests.common.workflows.conftest import WorkflowHarness, seeds
from tests.support.task_driver import AGENT, BOOT, EPOCH

SEEDS = seeds("LIMIT_ROUNDS", 20)
DB = {"db-main": 2}


def test_only_so_many_run_at_once_and_the_next_one_follows(flow: WorkflowHarness) -> None:
    for number in range(4):
        flow.life.submit(f"t{number}", limits=DB)
    flow.life.submit("free")
    assert flow.takes() == ["free", "t0", "t1"]
    waiting = flow.service.explain("t2")
    assert waiting == {"because": "waits for the limit db-main", "heldBy": "t0, t1"}
    assert flow.life.task("t3").waiting == "waits for the limit db-main"
    flow.life.report("t0", success())
    assert flow.takes() == ["t2"]


def test_a_task_that_waits_for_its_retry_has_no_place(flow: WorkflowHarness) -> None:
    flow.life.submit("first", limits={"key": 1}, retries=1, retry_delay=3600)
    flow.life.submit("second", limits={"key": 1})
    assert flow.takes() == ["first"]
    flow.life.report("first", failure(Reason.EXIT_CODE, "no", exit_code=1))
    assert flow.takes() == ["second"]


def test_the_place_of_a_lost_agent_is_free(flow: WorkflowHarness) -> None:
    flow.life.submit("first", limits={"key": 1}, on_agent_lost="fail")
    flow.life.submit("second", limits={"key": 1})
    flow.takes()
    flow.redis.delete("agent:agent-1")
    flow.store.requeue([flow.life.task("first")], "AGENT_LOST", "leader", EPOCH)
    flow.life.leases.take(AGENT, BOOT, 60, {"slots": 4})
    assert flow.takes() == ["second"]


def test_a_waiting_task_can_be_cancelled_and_retried(flow: WorkflowHarness) -> None:
    for name in ("first", "second", "third"):
        flow.life.submit(name, limits={"key": 1})
    flow.takes()
    assert flow.store.cancel(["second"], "tester") == [Answer.OK]
    flow.life.report("first", success())
    assert flow.takes() == ["third"]
    assert flow.store.retry(["second"], "tester") == [Answer.OK]
    assert flow.takes() == []
    flow.life.report("third", success())
    assert flow.takes() == ["second"]


def test_others_are_let_through_where_the_next_one_finds_no_agent(flow: WorkflowHarness) -> None:
    for name in ("first", "second", "third"):
        flow.life.submit(name, limits={"key": 1})
    flow.takes()
    flow.life.report("first", success())
    # The second is ready now; no agent may run it, so the leader puts it aside.
    flow.redis.zrem("queue:pending", "second")
    flow.redis.zadd("queue:delayed", {"second": 10**14})
    flow.redis.zadd("parking:limits", {"limits:1:key": 1}, xx=True)
    assert flow.takes() == ["third"]


def test_waiting_tasks_have_no_timers_and_an_end_wakes_one(flow: WorkflowHarness) -> None:
    for name in "abcd":
        flow.life.submit(name, limits={"key": 1})
    flow.takes()
    assert flow.store.restore_queue_entries("leader") == (0, 3)
    assert not flow.redis.exists("queue:delayed", "queue:pending")
    flow.life.report("a", success())
    assert [task.task_id for task in flow.store.ready_tasks()] == ["b"]


def test_a_check_wakes_a_task_for_a_free_place_and_more_only_if_that_stays_free(flow: WorkflowHarness) -> None:
    for name in "abcd":
        flow.life.submit(name, limits={"key": 1})
    flow.takes()
    flow.redis.delete("limit:key")
    at_a_tick, a_second_later = 5000, 6000
    for due, woken in ((at_a_tick, ["b"]), (a_second_later, ["b", "c", "d"])):
        flow.redis.zadd("parking:limits", {"limits:1:key": due}, xx=True)
        flow.store.promote("leader")
        assert [task.task_id for task in flow.store.ready_tasks()] == woken


def test_a_task_that_allows_more_places_passes_those_that_allow_fewer(flow: WorkflowHarness) -> None:
    for name, places in {"a": 2, "b": 2, "c": 1, "d": 2}.items():
        flow.life.submit(name, limits={"key": places})
    assert flow.takes() == ["a", "b"]
    flow.life.report("a", success())
    flow.redis.zadd("parking:limits", {"limits:1:key": 1, "limits:2:key": 1}, xx=True)
    assert flow.takes() == ["d"]


def test_a_task_with_the_timer_of_an_older_release_is_parked_and_starts(flow: WorkflowHarness) -> None:
    for name in "ab":
        flow.life.submit(name, limits={"key": 1})
    flow.takes()
    flow.redis.delete(*flow.redis.keys("park*"))
    flow.redis.hdel("task:b", "parkedIn")
    flow.redis.zadd("queue:delayed", {"b": 1})
    assert flow.takes() == []
    assert not flow.redis.exists("queue:delayed")
    flow.life.report("a", success())
    assert flow.takes() == ["b"]


@pytest.mark.parametrize("limits", [{"a": 0}, {"a:b": 1}, {"a": "1x"}, {str(number): 1 for number in range(11)}])
def test_limits_that_can_not_be_kept_are_refused(limits: dict[str, object]) -> None:
    with pytest.raises(InvalidTask, match="limits"):
        Submission.of(content="true", limits=limits)


@pytest.mark.long
def test_no_blow_exceeds_a_limit_or_leaks_a_place(redis: Redis) -> None:
    for number in SEEDS:
        redis.flushdb()
        seed = os.environ.get("DTS_SEED", f"limits-{number}")
        chance, flow = random.Random(seed), WorkflowHarness(redis)
        keys = [chance.sample(("k1", "k2", "k3"), 2) for _ in range(12)]
        bodies = [Submission.of(content="x", limits={key: int(key[1]) for key in two}) for two in keys]
        names = [made.task_id for made in flow.store.submit(bodies, "tester", flow.life.ids)]
        for _ in range(60):
            if _inject_fault(flow, chance, names):
                for key in ("k1", "k2", "k3"):
                    assert redis.scard(f"limit:{key}") <= int(key[1]), f"DTS_SEED={seed}"
        _rest(flow)
        assert all(flow.life.task(name).status.final for name in names), f"DTS_SEED={seed}"
        assert redis.keys("limit:*") == redis.keys("park*") == [], f"DTS_SEED={seed}"


def _inject_fault(flow: WorkflowHarness, chance: random.Random, names: list[str]) -> bool:
    """Do something at random. Returns whether tasks may have started."""
    name, act = chance.choice(names), chance.randrange(6)
    if act < 2:
        flow.takes()
    elif act < 4 and (task := flow.life.task(name)).status == "RUNNING":
        if act == 2:
            flow.life.report(name, chance.choice([success(), failure(Reason.AGENT_STOPPED, "stopped")]))
        else:
            flow.store.requeue([task], "STUCK", "leader", EPOCH)
    elif act == 4:
        flow.store.cancel([name], "tester")
    elif act == 5:
        flow.store.retry([name], "tester")
    return act < 2


def _rest(flow: WorkflowHarness) -> None:
    """No more trouble: everything comes to its end."""
    for _ in range(50):
        if waiting := flow.redis.zrange("parking:limits", 0, -1):
            flow.redis.zadd("parking:limits", dict.fromkeys(waiting, 1))
        flow.takes()
        running = flow.store.in_flight_tasks(AGENT)
        if not waiting and not running:
            return
        for task in running:
            flow.life.report(task.task_id, success())
