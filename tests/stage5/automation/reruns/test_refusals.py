"""A run from a step is no way around a rule. Each test follows the advice of its refusal."""

from typing import Any

import pytest

from stage5_ops.automation.approvals.run_context import run_context
from tests.stage5.access.trust.office import MENDED, SHIP
from tests.stage5.automation.reruns.conftest import ETL, Pipelines


@pytest.mark.long
def test_a_failure_on_another_branch_is_not_passed_over(office: Pipelines) -> None:
    old = office.ended(ETL | {"mail": {}}, "mail")
    assert "Start from mail too" in office.why_not(old, "load")
    assert office.play(office.again(old, "load", "mail")) == ["load", "mail"]


@pytest.mark.long
def test_a_step_that_was_rolled_back_is_not_reused(office: Pipelines) -> None:
    old = office.ended(ETL | {"back": {"undoes": ["convert", "load"], "when": "failure"}}, "load")
    assert "back has undone convert in etl#1" in office.why_not(old, "load")
    assert office.play(office.again(old, "load", "convert")) == ["convert", "load"]


@pytest.mark.long
def test_a_set_up_that_was_cleaned_up_is_reused_only_if_no_step_needs_it(office: Pipelines) -> None:
    down = {"undoes": "convert", "needs": "load", "when": "always"}
    old = office.ended(ETL | {"down": down, "mail": {"needs": ["load", "down"]}}, "mail")
    assert "down has undone convert in etl#1" in office.why_not(old, "load")
    new = office.again(old, "mail")
    assert office.play(new) == ["mail"]
    assert "down has undone convert in etl#2" in office.why_not(new, "load")
    assert office.play(office.again(new, "convert")) == ["convert", "load", "down", "mail"]


@pytest.mark.long
@pytest.mark.parametrize("is_copy", [False, True])
def test_that_also_holds_if_undoes_was_added_after_the_run(office: Pipelines, is_copy: bool) -> None:
    down = {"needs": "load", "when": "always"}
    steps = ETL | {"down": down, "mail": {"needs": ["load", "down"]}}
    old = office.ended(steps, "mail" if is_copy else "load")
    if is_copy:
        old = office.again(old, "mail")
        office.play(old)
    office.flow("etl", steps | {"down": down | {"undoes": "convert"}})
    assert "start from convert too" in office.why_not(old, "load")
    assert office.play(office.again(old, "load", "convert")) == ["convert", "load", "down", "mail"]


@pytest.mark.long
@pytest.mark.parametrize(
    ("fields", "start", "warns"),
    [
        ({"undoes": "convert"}, "mail", False),
        ({"undoes": "convert", "needs": "convert, load"}, "publish", True),
        ({}, "mail", True),
    ],
)
def test_a_step_after_a_clean_up_with_undoes_starts_without_a_warning(
    office: Pipelines, fields: dict[str, str], start: str, warns: bool
) -> None:
    down = {"needs": "load", "when": "always", **fields}
    # With `undoes` alone, the clean-up also waits for `publish`, whose failure it must not hide.
    mail = {"needs": ["load", "down", *(["publish"] if list(fields) == ["undoes"] else [])]}
    old = office.ended(ETL | {"down": down, "mail": mail, "publish": {"needs": "load"}})
    assert any("If that has undone" in warning for warning in office.plan(old, start)["warnings"]) == warns


@pytest.mark.long
def test_a_reused_step_is_rolled_back_and_must_then_run_again(office: Pipelines) -> None:
    old = office.ended(ETL | {"back": {"undoes": "convert", "needs": "load", "when": "failure"}})
    new = office.again(old, "load")
    assert office.play(new, "load") == ["load", "back"]
    assert "back has undone convert" in office.why_not(new, "load")


@pytest.mark.long
def test_a_waived_step_has_no_value(office: Pipelines) -> None:
    old = office.ended(ETL, "extract")
    assert "give that reference a `default`" in office.why_not(old, "convert")
    office.flow("etl", ETL | {"convert": {"params": {"rows": {"task": "extract", "default": 0}}}})
    assert "changed since the plan" in office.why_not(old, "convert", revision=1)
    assert office.play(office.again(old, "convert")) == ["convert", "load"]


@pytest.mark.long
@pytest.mark.parametrize(
    ("change", "why"),
    [
        ({"shards": 2}, "has other needs, shards"),
        ({"onEach": True}, "is a rollout"),
    ],
)
def test_some_steps_can_not_be_reused(office: Pipelines, change: dict[str, Any], why: str) -> None:
    old = office.ended(ETL)
    office.flow("etl", ETL | {"convert": ETL["convert"] | change})
    assert why in office.why_not(old, "load")
    assert office.again(old, "load", "convert", who="root")


@pytest.mark.long
def test_an_approver_sees_the_reused_output(office: Pipelines) -> None:
    old = office.ended(ETL, "load")
    office.flow("etl", ETL | {"load": ETL["load"] | {"approval": True}})
    new = office.again(old, "load")
    assert office.play(new) == []
    context = run_context(office.store, [office.backend.task(f"{new}.load")])
    assert [output["name"] for output in context["outputs"]] == ["convert"]


def test_a_child_job_does_not_hide_an_approval(office: Pipelines) -> None:
    office.flow("inner", {"gate": {"approval": True}})
    old = office.ended({"first": {}, "go": {"job": "inner", "needs": ["first"]}, "last": {"needs": ["go"]}}, "first")
    assert "go needs an approval" in office.why_not(old, "last")


@pytest.mark.long
def test_the_approval_of_the_job_is_asked_for_once(office: Pipelines) -> None:
    old = office.ended(ETL, "load")
    office.flow("etl", ETL, approval=True)
    new = office.again(old, "load")
    assert office.play(new) == []
    assert office.refused("ann", "POST", f"tasks/{new}.load/approve").startswith("403")
    office.post("bob", f"tasks/{new}.load/approve")
    assert office.play(new) == ["load"]


def test_a_protected_job_takes_no_untrusted_result_and_only_an_admin_waives(office: Pipelines) -> None:
    office.flow("release", {"test": {}, "ship": {"needs": ["test"]}}, who="ann")
    old = office.start("release")
    office.play(old)
    office.flow("release", {"test": {}, "ship": SHIP | {"needs": ["test"]}})
    assert "is not trusted" in office.why_not(old, "ship")

    failed = office.again(old, "ship", "test")
    office.play(failed, "test")

    assert "only an admin may waive" in office.why_not(failed, "ship")
    assert office.play(office.again(failed, "ship", who="root")) == ["ship"]
    tested = office.again(failed, "test")
    office.play(tested, "ship")
    office.flow("release", {"test": {}, "ship": MENDED | {"needs": ["test"]}})
    assert office.plan(tested, "ship")["reused"] == ["test"]
    office.flow("release", {"test": {"content": "./stricter"}, "ship": MENDED | {"needs": ["test"]}})
    assert "only an admin" in office.why_not(tested, "ship")


@pytest.mark.long
def test_unfinished_runs_unknown_steps_and_new_parameters_are_named(office: Pipelines) -> None:
    old = office.ended(ETL)
    assert "etl#2 has not ended" in office.why_not(office.start("etl"), "load")
    assert "Its steps are: " in office.why_not(old, "lode")
    office.flow("etl", ETL, params={"region": {}})
    assert "no longer fit" in office.why_not(old, "load")


@pytest.mark.long
def test_a_result_that_a_cancelled_rerun_has_not_copied_is_not_waived(office: Pipelines) -> None:
    old = office.ended(ETL)
    cancelled = office.again(old, "load")
    office.store.cancel_workflow(cancelled, "ann")
    assert "start from a step of etl#1 instead" in office.why_not(cancelled, "load")
    assert office.play(office.again(old, "load")) == ["load"]
