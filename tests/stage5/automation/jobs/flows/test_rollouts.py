"""Rollouts whose tasks get values from other steps."""

import pytest

from tests.stage5.automation.jobs.flows.stepped import BOB, Flows, workflow

pytestmark = pytest.mark.long

STEP = {"shards": 3, "atOnce": 1, "stopAfter": 1, "params": {"tag": {"task": "build", "at": "/tag"}}}


def test_each_task_gets_its_values_at_its_turn_after_one_approval(flows: Flows) -> None:
    flows.put_job(
        {
            "jobId": "release",
            "workflow": workflow({"build": {"returns": "json"}, "s": STEP | {"approval": {"within": "1h"}}}),
        }
    )
    run = flows.run("release")
    flows.finish(f"{run}.build", {"tag": "v7"})
    assert flows.ready() == []
    flows.approvals.approve_task(f"{run}.s.0", BOB)
    for task_id in (f"{run}.s.{number}" for number in range(3)):
        assert (flows.ready(), flows.task(task_id).spec.env["PARAM_TAG"]) == ([task_id], "v7")
        flows.finish(task_id)


def test_a_missing_value_stops_the_tasks_that_are_being_resolved(flows: Flows) -> None:
    flows.submit({"build": {"returns": "json"}, "s": STEP | {"atOnce": 2}})
    flows.finish("w.build", {})
    assert flows.ready() == []
    assert sorted(flows.task(f"w.s.{number}").status for number in range(3)) == ["CANCELLED", "CANCELLED", "FAILED"]


def test_a_share_of_items_is_taken_from_the_list_that_a_step_returns(flows: Flows) -> None:
    flows.submit({"list": {"returns": "json"}, "s": {"forEach": {"task": "list"}, "atOnce": [1, "50%"]}})
    flows.finish("w.list", list("abcd"))
    flows.finish("w.s.0", ok=False)
    assert (flows.ready(), flows.store.workflow_status("w")) == ([], "FAILED")
    flows.service.retry(["w.s.0"], BOB)
    assert flows.ready() == ["w.s.0"]
    flows.finish("w.s.0")
    assert flows.ready() == ["w.s.1", "w.s.2"]
