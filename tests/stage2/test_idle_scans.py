"""Scans rest while agents have no tasks, and run again as soon as one gets a task."""

from collections.abc import Sequence

import pytest

from common.domain.status import Status
from common.process.service import Service
from common.store.assign import Assignment
from stage2_zk.scheduler.idle import Activity, SkipWhenIdle, SlowWhenQuiet
from tests.stage2.conftest import EPOCH, LeaderHarness


class Scan(Service):
    """Counts its steps."""

    steps = 0

    def step(self) -> float:
        self.steps += 1
        return 0.5


def test_scans_rest_while_no_agent_has_a_task(harness: LeaderHarness) -> None:
    activity, scan = Activity(harness.store), Scan()
    resting = SkipWhenIdle(scan, activity, 1.0)
    resting.step()
    assert scan.steps == 1, "another leader may have assigned tasks"

    assert not activity.look()
    assert (resting.step(), scan.steps) == (1.0, 1)
    (waiting,) = harness.submit()
    assert activity.look(), "a task waits"
    assert (resting.step(), scan.steps) == (1.0, 1)

    harness.agent("agent-1")
    harness.store.assign([Assignment(waiting, "agent-1", "b")], "scheduler-1", EPOCH)
    activity.look()
    assert (resting.step(), scan.steps) == (0.5, 2)


def test_a_task_that_is_assigned_during_a_look_keeps_the_scans_running(
    harness: LeaderHarness, monkeypatch: pytest.MonkeyPatch
) -> None:
    activity = Activity(harness.store)
    answer = harness.store.any_in

    def late(statuses: Sequence[Status]) -> bool:
        found = answer(statuses)
        activity.begin()
        return found

    monkeypatch.setattr(harness.store, "any_in", late)
    activity.look()

    assert activity.under_way.is_set()


def test_services_slow_down_while_it_is_quiet(harness: LeaderHarness, monkeypatch: pytest.MonkeyPatch) -> None:
    activity = Activity(harness.store)
    slowed = SlowWhenQuiet(Scan(), activity, 60.0)
    monkeypatch.setattr("stage2_zk.scheduler.idle.QUIET_AFTER", 3600.0)
    activity.look()
    assert slowed.step() == 0.5, "the last task may have ended just now"
    monkeypatch.setattr("stage2_zk.scheduler.idle.QUIET_AFTER", 0.0)
    activity.look()
    assert (slowed.step(), slowed.wakeup.is_set()) == (60.0, False)

    harness.submit()
    activity.look()
    assert (slowed.step(), slowed.wakeup.is_set()) == (0.5, True)
