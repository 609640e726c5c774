"""A run lists its decisions, and a request shows what has happened before it. Ended tasks go to the archive."""

from typing import Any

import pytest

from dts_tools.cli.views.workflow import show_workflow
from stage5_ops.automation.approvals.run_context import TAIL
from stage5_ops.automation.approvals.terminal import print_request
from tests.stage5.automation.approvals.test_child_runs import request
from tests.stage5.automation.approvals.test_two_people import ASKS, VALUE
from tests.stage5.automation.jobs.flows import test_archived_runs
from tests.stage5.automation.jobs.flows.nesting import Nesting
from tests.stage5.projects import runner_service

office, pytestmark = test_archived_runs.office, pytest.mark.long


def decide(office: Nesting, who: str, verb: str, run: str, comment: str) -> str:
    office.settle()
    task_id = office.post(who, f"tasks/{run}/{verb}", comment=comment)
    office.settle()
    return task_id


def test_a_run_lists_every_decision_also_those_of_child_runs(office: Nesting, capsys: Any) -> None:
    office.flow("inner", {"install": ASKS})
    office.flow("outer", {"go": {"job": "inner"}}, **ASKS)
    run = office.start("outer")
    decide(office, "bob", "approve", run, "<b>first")
    (child,) = office.runs_of("inner")
    assert f'href="/approvals/{child}.install"' in office.browser("vera").get(f"/workflows/{run}").text
    assert "A child run waits" in office.browser("rita").get(f"/workflows/{run}").text
    decide(office, "boss", "reject", run, "not today")
    office.post("bob", f"workflows/{run}/retry")
    decide(office, "ann", "approve", run, "once more")
    office.finish(decide(office, "boss", "approve", run, ""))
    office.settle()

    workflow = office.get(f"workflows/{run}")
    assert [(made["step"], made["state"], made["decidedBy"], made["comment"]) for made in workflow["decisions"]] == [
        ("", "approved", "api-1/bob", "<b>first"),
        ("go/install", "rejected", "api-1/boss", "not today"),
        ("", "approved", "api-1/ann", "once more"),
        ("go/install", "approved", "api-1/boss", None),
    ]
    page = office.browser("vera").get(f"/workflows/{run}").text
    assert all(f"<q>{comment}</q>" in page for comment in ("&lt;b&gt;first", "not today", "once more"))
    assert "A child run waits" not in page
    show_workflow(workflow, 0)
    assert "go/install was rejected by api-1/boss at 20" in capsys.readouterr().err
    of_runner = runner_service(office.backend.service, "rita", ["outer"]).workflow_steps(run) or {}
    assert [made["comment"] for made in of_runner["decisions"]] == ["<b>first", "once more"]


def test_a_single_task_lists_its_decisions(office: Nesting) -> None:
    run = office.start("deploy")
    decide(office, "boss", "reject", run, "no")
    office.post("ann", f"tasks/{run}/retry")
    office.finish(decide(office, "bob", "approve", run, "yes"))

    assert [made["comment"] for made in request(office, run)["decisions"]] == ["no", "yes"]
    page = office.browser("vera").get(f"/tasks/{run}").text
    assert (page.count("<q>no</q>"), page.count("<q>yes</q>")) == (1, 1)


def test_a_request_shows_the_end_of_the_needed_output_as_text(office: Nesting, capsys: Any) -> None:
    office.flow("outer", {"other": {}, "plan": {}, "go": ASKS | {"needs": ["plan"]}})
    run = office.start("outer")
    office.given(f"{run}.other")
    office.backend.ends(office.backend.run(f"{run}.plan"), None, "x" * TAIL + "\x1b[31m<b>`3` to destroy\x07")

    (output,) = request(office, run)["outputs"]
    assert (output["name"], output["truncated"], len(output["text"]) <= TAIL) == ("plan", True, True)
    assert "x&lt;b&gt;`3` to destroy" in office.browser("bob").get(f"/approvals/{run}").text
    print_request(request(office, run), 0)
    printed = capsys.readouterr().out
    assert ("x<b>`3` to destroy" in printed, "\x07" in printed) == (True, False)
    assert office.refused("rita", "GET", f"tasks/{run}/approval").startswith("403")


def test_the_output_of_items_and_child_runs_is_bounded_and_begins_with_failures(office: Nesting) -> None:
    office.flow("inner", {"check": {}})
    last = ASKS | {"needs": ["many", "test"], "when": "always"}
    office.flow("outer", {"many": {"forEach": list(range(11))}, "test": {"job": "inner"}, "go": last})
    run = office.start("outer")
    office.settle()
    for task_id in office.backend.ready():
        office.given(task_id, fails=task_id.endswith("check"))

    asked = request(office, run)
    assert (asked["outputs"][0]["name"], len(asked["outputs"]), asked["outputsNotShown"]) == ("test/check", 10, 2)


def test_a_request_shows_an_allowed_failure(office: Nesting) -> None:
    office.flow("outer", {"lint": {"allowFailure": True}, "go": ASKS | {"needs": ["lint"]}})
    asked = request(office, office.failed("outer", "lint"))

    assert [(output["name"], output["status"]) for output in asked["outputs"]] == [("lint", "FAILED")]
    assert "lint" in asked["warnings"][0]["message"]


def test_a_retry_from_the_archive_is_shown_as_the_same_work(office: Nesting) -> None:
    office.flow("outer", {"build": {"returns": "json"}, "go": ASKS | VALUE})
    run = office.start("outer")
    office.finish(f"{run}.build", "v1")
    office.finish(decide(office, "bob", "approve", run, ""), ok=False)
    office.settle()

    office.post("bob", f"workflows/{run}/retry")

    assert request(office, run)["approvedBefore"] == ["api-1/bob"]
