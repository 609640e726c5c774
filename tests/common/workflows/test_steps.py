"""The tasks of a workflow, grouped into steps."""

from dataclasses import replace
from typing import Any

from common.domain.result import success
from common.domain.status import Status
from common.features.workflows.dependencies import WorkflowTaskState as State
from common.features.workflows.operations import task_documents
from common.features.workflows.steps import counts_text, failed_steps, label, steps_of, with_steps
from common.features.workflows.store import StoredWorkflow
from stage5_ops.system.runners.views import workflow_view
from tests.common.workflows.conftest import WorkflowHarness


def documents(*tasks: State, each: str = "") -> list[dict[str, Any]]:
    return task_documents(StoredWorkflow({"workflowId": "w", "each": each}), tasks)


def test_shards_are_one_step_that_ends_with_the_last_of_them(flow: WorkflowHarness) -> None:
    flow.submit({"sums": {"content": "x", "shards": 3}, "total": {"content": "x", "needs": ["sums"]}})
    assert steps_of(flow.shown()["tasks"])[0]["status"] == "PENDING"
    flow.takes()
    flow.ends("sums.0")
    flow.ends("sums.2", well=False)
    sums, total = steps_of(flow.shown()["tasks"])
    assert (sums["status"], sums["taskId"], sums["finishedAt"]) == ("RUNNING", "nightly.sums.1", None)
    assert counts_text(sums) == "1 failed, 1 running, 1 succeeded"
    assert (total["needs"], total["waitsFor"]) == (["sums"], "sums")
    flow.ends("sums.1")
    assert steps_of(flow.shown()["tasks"])[0]["status"] == "FAILED"


def test_a_step_shows_the_beginning_of_its_value(flow: WorkflowHarness) -> None:
    flow.submit({"build": {"content": "x"}})
    flow.takes()
    flow.life.report("nightly.build", replace(success(), returned_json=f'"{"v" * 9000}"'))
    shown = flow.service.workflow_steps("nightly", values=True)
    assert shown
    assert shown["steps"][0]["value"] == f'"{"v" * 79}…'


def test_a_poll_gets_one_page_and_what_has_run_since_the_last() -> None:
    items = [State(f"check.{at}", Status.SUCCESS, 1, started_at="000", finished_at=f"{at:03}") for at in range(500)]
    (step,) = with_steps({"tasks": documents(State("check", Status.PENDING), *items)}, since="498")["steps"]
    assert (step["status"], step["counts"], step["pages"]) == ("RUNNING", {"succeeded": 500}, 10)
    assert [task["name"] for task in step["tasks"]] == [f"check.{at}" for at in (*range(50), 498, 499)]


def test_messages_name_the_items_that_failed() -> None:
    items = [State(f"check.{at}", Status.FAILED, title=title) for at, title in enumerate("abcdefg")]
    tasks = documents(State("build", Status.FAILED), State("check", Status.FAILED), *items)
    assert failed_steps(tasks) == ["build", "check (a, b, c, d, e, +2)"]


def test_tasks_that_were_stored_without_a_title_get_their_machine() -> None:
    (task,) = documents(State("install.1", Status.PENDING), each='{"install": {"agents": ["web1", "web2"]}}')
    assert label(task) == "install (web2)"


def test_a_runner_sees_neither_errors_nor_foreign_runs_inside_a_fan_out() -> None:
    tasks = [State(f"go.{at}", Status.FAILED, error="hidden", child=run) for at, run in enumerate(("own", "hidden"))]
    shown = workflow_view(with_steps({"tasks": documents(*tasks)}), lambda run: run == "own")
    assert shown["steps"][0]["tasks"][0]["child"] == "own"
    assert "hidden" not in str(shown)
