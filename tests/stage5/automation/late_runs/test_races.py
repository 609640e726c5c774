"""Several task-managers look for late runs at the same time."""

import pytest

from stage5_ops.automation.late_runs.services import LateScan
from stage5_ops.automation.late_runs.store import LateStore
from tests.stage5.automation.late_runs.conftest import HOOK, HOUR, LateHarness


def test_two_managers_that_both_find_a_task_late_report_it_once(
    harness: LateHarness, monkeypatch: pytest.MonkeyPatch
) -> None:
    harness.life.submit("backup", late_after="30m", notify=HOOK)
    harness.now += HOUR
    mark_late = LateStore.mark_late

    def after_the_other(*arguments: object) -> object:
        monkeypatch.setattr(LateStore, "mark_late", mark_late)
        LateScan(harness.store, "manager-2").step()
        return mark_late(*arguments)  # type: ignore[arg-type]

    monkeypatch.setattr(LateStore, "mark_late", after_the_other)
    LateScan(harness.store, "manager-1").step()
    harness.looks()

    assert [entry["by"] for entry in harness.store.history("backup") if entry["verb"] == "late"] == ["manager-2"]
    assert len(harness.messages()) == 1
