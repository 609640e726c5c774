"""The store itself marks nothing as late during a hold."""

import pytest

from common.domain.status import Answer
from stage5_ops.automation.late_runs.services import LateScan
from stage5_ops.automation.late_runs.store import LateStore
from tests.stage5.automation.late_runs.conftest import HOOK, HOUR, LateHarness


@pytest.mark.parametrize("method", ["mark_late", "mark_missing"])
def test_a_hold_that_begins_during_a_check_stops_its_report(
    harness: LateHarness, monkeypatch: pytest.MonkeyPatch, method: str
) -> None:
    if method == "mark_late":
        harness.life.submit("backup", late_after="30m", notify=HOOK)
    else:
        harness.schedule(lateAfter="30m")
    harness.now += 2 * HOUR
    mark = getattr(LateStore, method)
    answers = []

    def on_hold(*arguments: object) -> object:
        harness.redis.hset("restore:hold", "since", "2027-01-15T08:00:00.000Z")
        answers.append(mark(*arguments))
        return answers[-1]

    monkeypatch.setattr(LateStore, method, on_hold)
    LateScan(harness.store, "manager-1").step()

    assert answers == [Answer.SHUT]
    assert harness.listed() == []
