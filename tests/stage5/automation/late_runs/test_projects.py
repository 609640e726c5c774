"""Late runs belong to the project of their run or schedule."""

from dataclasses import replace
from typing import Any

import pytest

from common.domain.task import Submission
from common.text.timestamps import from_seconds
from stage5_ops.automation.late_runs.model import Check
from stage5_ops.automation.late_runs.operations import StoreLateRuns
from stage5_ops.automation.late_runs.store import Checked, LateStore
from tests.stage5.automation.late_runs.conftest import HOUR, LateHarness
from tests.stage5.projects import add_projects, member

pytestmark = pytest.mark.long


def listed(harness: LateHarness, *projects: str, **more: Any) -> tuple[list[str], int]:
    team = member(harness.service, **dict.fromkeys(projects, "viewer"))
    found = StoreLateRuns.on(team).late_runs(10, ended=True, **more)
    return [run.id for run in found.runs], found.open


def be_late(harness: LateHarness, *projects: str) -> None:
    add_projects(harness.store, "billing", "shop")
    for project in projects:
        task = Submission.of(task_id=f"{project}-1", content="true", late_after=60, project=project)
        harness.service.submit_all([task], "tester")
        harness.looks(61)


def test_a_project_lists_and_counts_only_its_late_runs(harness: LateHarness) -> None:
    be_late(harness, "billing", "default", "shop")
    assert listed(harness, "default") == (["default-1"], 1)
    assert listed(harness, "billing", "shop") == (["shop-1", "billing-1"], 2)
    harness.store.cancel(["billing-1"], "tester")
    harness.looks(5)
    assert listed(harness, "billing") == (["billing-1"], 0)
    add_projects(harness.store, "billing", since=from_seconds(harness.now))
    assert listed(harness, "billing") == ([], 0)


def test_times_without_a_run_keep_to_the_project_and_to_the_patterns(harness: LateHarness) -> None:
    add_projects(harness.store, "billing", "shop")
    for job_id in ("billing-a", "billing-b", "shop-a"):
        harness.job(job_id, task={"content": "true"})
        harness.schedule(job_id, job=job_id, lateAfter="1m")
    harness.looks(HOUR + 120)
    assert listed(harness, "billing", patterns=["*-a"]) == (["billing-a"], 1)


def test_the_ended_runs_of_others_do_not_push_out_those_of_a_project(harness: LateHarness) -> None:
    be_late(harness, "billing", "shop")
    harness.store.cancel(["billing-1"], "tester")
    harness.looks(5)
    late = LateStore(harness.store)
    newer = replace(next(late.newest(ended=False)), open=False)
    harness.store.redis.zadd("late:ended", {f"task:{number}": 1000 * harness.now for number in range(999)})
    late.check_again([Checked(Check("task", "shop-2", -1), run=newer)])
    assert harness.store.redis.zscore("late:ended", "task:billing-1") is None
    assert listed(harness, "billing") == (["billing-1"], 0)
