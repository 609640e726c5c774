"""A run from a step reuses an approved step, and asks for a new approval before the later steps run."""

import pytest

from tests.stage5.automation.reruns.conftest import Pipelines
from tests.stage5.automation.reruns.releases import FIXED, RELEASE, failed_release


def test_the_fixed_step_runs_after_a_new_approval_and_the_migration_is_not_repeated(office: Pipelines) -> None:
    old = failed_release(office)
    office.flow("etl", RELEASE | FIXED)
    assert office.plan(old, "deploy")["approvals"] == ["migrate"]
    new = office.again(old, "deploy")
    assert office.play(new) == []

    request = office.get(f"tasks/{new}.migrate/approval")
    assert [task["content"] for task in request["tasks"]] == ["# reused from etl#1", "./fixed"]
    assert "does not run again" in request["warnings"][0]["message"]
    assert office.refused("ann", "POST", f"tasks/{new}/approve").startswith("403")
    office.post("bob", f"tasks/{new}/approve")
    assert office.play(new, "deploy") == ["deploy"]

    office.post("ann", f"workflows/{new}/retry")
    assert office.asks(f"{new}.deploy")


@pytest.mark.parametrize("expires", [False, True])
def test_without_that_approval_neither_the_step_nor_a_rollback_runs(office: Pipelines, expires: bool) -> None:
    back = {"when": "failure", "undoes": ["migrate", "deploy"]}
    old = office.ended(RELEASE | {"back": back})
    office.post("bob", f"tasks/{old}/approve")
    office.play(old)
    new = office.again(old, "deploy", who="root")
    office.settle()
    if expires:
        office.backend.let_expire()
    else:
        office.post("bob", f"tasks/{new}/reject")
    assert office.play(new) == []
    assert office.get(f"workflows/{new}")["finishedAt"]


def test_the_strictest_approval_inside_a_reused_child_run_is_asked_for(office: Pipelines) -> None:
    office.flow("inner", {"gate": {}})
    old = office.ended({"go": {"job": "inner"}, "last": {"needs": ["go"]}}, "last")
    office.play(office.runs_of("inner")[0])
    office.play(old, "last")
    office.flow("inner", {"gate": {"approval": {"role": "admin"}}})
    new = office.again(old, "last", who="root")
    assert office.play(new) == []
    assert office.refused("bob", "POST", f"tasks/{new}/approve").startswith("403")
    office.post("boss", f"tasks/{new}/approve")
    assert office.play(new) == ["last"]


def test_one_decision_covers_the_shards_of_a_reused_step(office: Pipelines) -> None:
    old = failed_release(office, RELEASE | {"migrate": RELEASE["migrate"] | {"shards": 2}})
    new = office.again(old, "deploy")
    assert office.play(new) == []
    office.post("bob", f"tasks/{new}/approve")
    assert office.play(new) == ["deploy"]
