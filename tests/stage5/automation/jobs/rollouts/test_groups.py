"""`atOnce` and `stopAfter`."""

import json

import pytest

from common.domain.result import Reason, failure, success
from common.domain.status import Answer
from tests.stage5.automation.jobs.rollouts.conftest import Rollout
from tests.support.task_driver import AGENT, EPOCH

pytestmark = pytest.mark.long


def test_each_end_lets_the_next_one_start_and_no_key_is_left(rollout: Rollout) -> None:
    rollout.of(5, atOnce=2)
    assert rollout.takes() == ["s.0", "s.1"]
    assert "atOnce" in json.loads(rollout.store.waiting("nightly.s.2"))["because"]
    rollout.ends("s.1", well=False)
    assert rollout.takes() == ["s.2"]
    rollout.ends("s.0")
    rollout.ends("s.2")
    assert rollout.takes() == ["s.3", "s.4"]
    rollout.ends("s.3")
    rollout.ends("s.4")
    assert rollout.redis.keys("group:*") == []


def test_a_failure_stops_the_rest_and_a_retry_goes_on(rollout: Rollout) -> None:
    step = {"content": "x", "shards": 4, "atOnce": 1, "stopAfter": 1, "needs": "build"}
    rollout.submit({"build": {"content": "x"}, "s": step, "last": {"content": "x", "needs": "s"}})
    for name in ("build", "s.0", "s.1"):
        assert rollout.takes() == [name]
        rollout.ends(name, well=name != "s.1")
    assert rollout.statuses() == "SUCCESS SUCCESS FAILED SKIPPED SKIPPED SKIPPED"
    assert rollout.service.retry_workflow("nightly", "tester") is Answer.OK
    for name in ("s.1", "s.2", "s.3", "last"):
        assert rollout.takes() == [name]
        rollout.ends(name)
    assert rollout.status == "SUCCESS"


def test_the_start_gate_refuses_a_task_that_was_assigned_before_the_stop(rollout: Rollout) -> None:
    rollout.of(3, stopAfter=1)
    assert rollout.assigns() == ["s.0", "s.1", "s.2"]
    assert rollout.starts("s.0") is rollout.starts("s.1") is Answer.OK
    rollout.ends("s.0", well=False)
    assert rollout.starts("s.2") is Answer.TERMINAL
    assert rollout.statuses() == "FAILED RUNNING SKIPPED"


def test_a_task_that_waits_under_a_limit_does_not_get_the_place_of_the_failed_one(rollout: Rollout) -> None:
    rollout.of(3, stopAfter=1, limits={"db": 1})
    assert rollout.takes() == ["s.0"]
    rollout.ends("s.0", well=False)
    assert rollout.takes() == []
    assert rollout.statuses() == "FAILED SKIPPED SKIPPED"
    assert rollout.redis.keys("limit:*") == []


def test_automatic_retries_keep_their_place_and_outlast_a_stop(rollout: Rollout) -> None:
    rollout.of(3, atOnce=2, stopAfter=1, retries=1, retryDelay=0)
    rollout.takes()
    rollout.ends("s.0", well=False)
    assert rollout.takes() == ["s.0"]
    rollout.ends("s.1", well=False)
    rollout.ends("s.0", well=False)
    assert rollout.takes() == ["s.1"]
    assert rollout.statuses() == "FAILED RUNNING SKIPPED"


def test_a_task_that_its_agent_returns_after_the_stop_is_skipped(rollout: Rollout) -> None:
    rollout.of(2, stopAfter=1)
    rollout.takes()
    rollout.ends("s.0", well=False)
    rollout.life.report("nightly.s.1", failure(Reason.AGENT_STOPPED, "stopped"))
    assert rollout.takes() == []
    assert rollout.statuses() == "FAILED SKIPPED"


def test_a_lost_machine_is_a_failure_and_a_cancelled_one_is_not(rollout: Rollout) -> None:
    rollout.of(4, atOnce=1, stopAfter=1)
    rollout.judges()
    rollout.store.cancel(["nightly.s.0", "nightly.s.1"], "tester")
    rollout.judges()
    assert rollout.redis.zrange(rollout.keys.pending, 0, -1) == ["nightly.s.2"]
    rollout.store.abandon([("nightly.s.2", AGENT)], "leader", EPOCH)
    assert rollout.statuses() == "CANCELLED CANCELLED FAILED SKIPPED"


def test_the_rest_follows_only_when_enough_failed_tasks_were_retried(rollout: Rollout) -> None:
    rollout.of(3, atOnce=2, stopAfter=1)
    for name in rollout.takes():
        rollout.ends(name, well=False)
    rollout.judges()
    rollout.is_refused("s.2")
    assert rollout.takes() == []
    rollout.retries("s.0")
    assert rollout.takes() == ["s.0"]
    rollout.ends("s.0")
    assert rollout.statuses() == "SUCCESS FAILED SKIPPED"
    rollout.retries("s.1")
    assert rollout.takes() == ["s.1", "s.2"]


def test_a_cancelled_rollout_starts_nothing_and_keeps_its_bound_when_it_is_retried(rollout: Rollout) -> None:
    rollout.of(3, atOnce=1)
    rollout.assigns()
    rollout.service.cancel_workflow("nightly", "tester")
    assert rollout.takes() == []
    rollout.service.retry_workflow("nightly", "tester")
    assert rollout.takes() == ["s.0"]


def test_start_within_counts_from_the_turn_of_each_task(rollout: Rollout) -> None:
    rollout.of(2, atOnce=1, startWithin=600)
    rollout.takes()
    assert not rollout.life.task("nightly.s.1").expires_at
    rollout.ends("s.0")
    rollout.judges()
    assert rollout.life.task("nightly.s.1").expires_at


def test_a_retry_goes_on_after_start_by_has_passed(rollout: Rollout) -> None:
    rollout.of(1, stopAfter=1, startBy="2099-01-01T00:00:00Z")
    past = "2020-01-01T00:00:00.000Z"
    rollout.redis.hset("task:nightly.s.0", mapping={"startBy": past, "expiresAt": past})
    assert (rollout.takes(), rollout.statuses()) == ([], "FAILED")
    rollout.retries("s.0")
    assert rollout.takes() == ["s.0"]


def test_a_task_that_is_in_the_queue_without_a_slot_still_waits_for_its_turn(rollout: Rollout) -> None:
    rollout.of(2, atOnce=1)
    rollout.takes()
    rollout.redis.hdel("task:nightly.s.1", "waitsFor")
    rollout.redis.zadd(rollout.keys.delayed, {"nightly.s.1": 0})
    assert rollout.takes() == []
    rollout.ends("s.0")
    assert rollout.takes() == ["s.1"]


def test_a_lost_queue_releases_nothing_and_an_end_that_was_missed_is_made_up_for(rollout: Rollout) -> None:
    rollout.of(3, atOnce=1)
    rollout.takes()
    rollout.redis.delete(rollout.keys.delayed)
    rollout.store.restore_queue_entries("leader")
    assert rollout.takes() == []
    rollout.redis.hdel("task:nightly.s.0", "group")  # So its end does not release the next task.
    rollout.ends("s.0")
    rollout.redis.zadd(rollout.keys.delayed, {"nightly.s.2": 0})
    rollout.judges()
    assert rollout.takes() == ["s.1"]


@pytest.mark.parametrize(("at_once", "batch"), [(2, 1), pytest.param(550, 50, marks=pytest.mark.long)])
def test_only_a_wide_step_gives_out_free_places_in_batches(rollout: Rollout, at_once: int, batch: int) -> None:
    rollout.of(at_once + batch, atOnce=at_once)
    while rollout.takes():
        pass
    wakeup_key = rollout.store.keys.needs_wakeup
    rollout.redis.delete(wakeup_key)
    for number in range(batch):
        assert not rollout.redis.exists(wakeup_key)
        rollout.life.report(f"nightly.s.{number}", success())
    assert rollout.redis.exists(wakeup_key)
    assert set(rollout.takes()) == {f"s.{at_once + number}" for number in range(batch)}
