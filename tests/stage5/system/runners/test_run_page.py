"""The page of a run, for an operator and for a runner."""

import re
from dataclasses import replace

import pytest

from common.domain.result import exit_result, success
from dts_client.status import exception_of
from stage5_ops.automation.approvals.operations import StoreApprovals
from tests.stage5.system.runners.world import MARK, Visitor, World

pytestmark = pytest.mark.long


def text_of(visitor: Visitor, path: str) -> str:
    page = visitor.page(path)
    assert page.status == 200
    return " ".join(re.sub("<[^>]*>", "", page.text).split())


@pytest.mark.parametrize("error", ["export raised an exception", pytest.param("", marks=pytest.mark.long)])
def test_a_runner_does_not_get_the_exception_of_a_function(world: World, runner: Visitor, error: str) -> None:
    task_id, raised = world.start("report"), dict.fromkeys(("type", "message", "traceback"), MARK)
    world.ends(world.run(task_id), replace(exit_result(1), error=error, exception=exception_of(raised)))
    path = f"/api/v1/tasks/{task_id}"
    assert Visitor(world, "viewer").call(path).json["exception"] == raised
    assert runner.call(path).json["exception"] is None
    for other in (
        f"{path}?logs=100",
        f"{path}/attempts",
        f"{path}/history",
        "/api/v1/tasks",
        "/api/v1/jobs/report/runs",
    ):
        answer = runner.call(other)
        assert (answer.status, MARK in answer.text) == (200, False), other
    assert MARK not in text_of(runner, f"/tasks/{task_id}")


def test_it_shows_what_has_changed_since_the_last_success(world: World, runner: Visitor) -> None:
    world.put("report", params={"who": {"type": "text"}}, task={"content": "./zebra-new"})
    task_id = world.start("report", who="<b>")
    world.ends(world.run(task_id, "agent-2"), exit_result(1))
    whole, limited = (text_of(visitor, f"/tasks/{task_id}") for visitor in (Visitor(world, "viewer"), runner))
    for change in ("last success, report #1", "who sales → &lt;b&gt;", "agent-1 → agent-2", "Revision 1 → 2"):
        assert change in whole
        assert change in limited
    assert "+ content: ./zebra-new" in whole
    assert "zebra-hook" not in whole
    assert MARK not in limited
    assert "No success to compare with" in text_of(runner, f"/workflows/{world.start('report-all')}")


def test_it_names_the_approver_once_and_a_runner_sees_the_result_first(world: World, runner: Visitor) -> None:
    steps = {"count": {"content": "x", "returns": "json"}, "send": {"content": "x"}}
    world.put("report-sum", workflow={"tasks": steps}, approval={"role": "operator"})
    run_id = world.start("report-sum")
    assert "report-sum #1 Waiting for approval" in text_of(runner, f"/workflows/{run_id}")
    StoreApprovals.on(world.service).approve_task(f"{run_id}.count", "api-1/bob", "looks right")
    world.store.promote("leader")
    world.ends(world.run(f"{run_id}.count"), replace(success(), returned_json="412"))
    whole, limited = (text_of(visitor, f"/workflows/{run_id}") for visitor in (Visitor(world, "viewer"), runner))
    assert limited.count("looks right") == 1
    assert limited.index("count412") < limited.index("Steps") < limited.index("Started by")
    assert whole.index("Started by") < whole.index("bob") < whole.index("Steps") < whole.index("Returned value412")
