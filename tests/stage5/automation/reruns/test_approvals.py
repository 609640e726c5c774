"""A run from a step reuses an approved step, and asks for a new approval before the later steps run."""

from typing import Any

import pytest
from click.testing import CliRunner

from dts_tools.cli.root import root
from dts_tools.doctor.history.job_runs import job_run_check
from tests.stage5.automation.reruns.conftest import Pipelines
from tests.stage5.automation.reruns.releases import FIXED, RELEASE, failed_release

HANDLERS = {
    "tidy": {"needs": ["deploy"], "when": "always", "content": "./tidy"},
    "alarm": {"needs": ["deploy"], "when": "failure", "content": "./alarm"},
}


def dts(office: Pipelines, *arguments: str) -> str:
    """Run a command as Ann, and return its notes."""
    environment = {"DTS_API_URL": office.api.serve(), "DTS_API_TOKEN": office.secrets["ann"]}
    return CliRunner().invoke(root, arguments, env=environment, catch_exceptions=False).stderr


def test_the_fixed_step_runs_after_a_new_approval_and_the_migration_is_not_repeated(office: Pipelines) -> None:
    old = failed_release(office)
    office.flow("etl", RELEASE | FIXED)
    assert office.plan(old, "deploy")["approvals"] == ["migrate"]
    new = office.again(old, "deploy")
    assert office.play(new) == []

    request = office.get(f"tasks/{new}.deploy/approval")
    assert [task["content"] for task in request["tasks"]] == ["./fixed"]
    assert request["warnings"][0]["message"] == "reused from etl#1 without running again: build, migrate"
    assert office.refused("ann", "POST", f"tasks/{new}/approve").startswith("403")
    office.post("bob", f"tasks/{new}/approve")
    assert office.play(new, "deploy") == ["deploy"]

    office.post("ann", f"workflows/{new}/retry")
    assert office.asks(f"{new}.deploy")


def test_the_history_checker_finds_a_later_step_without_the_new_approval(office: Pipelines) -> None:
    new = office.again(failed_release(office), "deploy")
    redis, keys = office.backend.store.redis, office.backend.keys
    fields = redis.hgetall(keys.task(f"{new}.deploy"))
    check = job_run_check(redis, keys)
    assert list(check(f"{new}.deploy", fields)) == []

    del fields["approval"]
    (violation,) = check(f"{new}.deploy", fields)
    assert "follows the reused step migrate, and lacks a new approval" in violation.seen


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


@pytest.mark.parametrize("end", ["reject", "expire", "cancel"])
def test_without_that_approval_no_handler_runs_and_the_migration_stays_done(office: Pipelines, end: str) -> None:
    old = failed_release(office, RELEASE | HANDLERS)
    office.flow("etl", RELEASE | FIXED | HANDLERS | {"other": {"needs": ["build"]}})
    new = office.again(old, "deploy", "other")
    assert office.play(new) == []
    if end == "expire":
        office.backend.let_expire()
    elif end == "reject":
        office.post("bob", f"tasks/{new}/reject")
    else:
        assert "clean-up" not in dts(office, "cancel", new)
    assert office.play(new) == []
    assert office.get(f"workflows/{new}")["finishedAt"]
    assert office.get(f"tasks/{new}.migrate")["status"] == "SUCCESS"
    if end == "expire":
        page = office.browser("ann").get(f"/workflows/{new}").text
        assert "from=deploy" in page
        assert "migrate failed" not in page

    third = office.again(new, "deploy", "other")
    assert office.play(third) == []
    office.post("bob", f"tasks/{third}/approve")
    assert office.play(third) == ["deploy", "other", "tidy"]
    approved = office.get(f"tasks/{third}.deploy/approval")["tasks"]
    assert {"./fixed", "./tidy", "./alarm"} <= {task["content"] for task in approved}


def test_a_cancel_announces_no_clean_up_if_nothing_has_started(office: Pipelines) -> None:
    run = office.ended({"deploy": {"approval": True}} | HANDLERS)
    assert "clean-up" not in dts(office, "cancel", run)
    assert office.play(run) == []


def test_a_cancel_announces_the_clean_up_of_earlier_work(office: Pipelines) -> None:
    run = office.ended(RELEASE | HANDLERS)
    assert "Its clean-up still runs: tidy." in dts(office, "cancel", run)
    assert office.play(run) == ["tidy"]


def test_after_a_rejected_retry_the_command_names_the_steps_that_ran_before(office: Pipelines) -> None:
    run = failed_release(office)
    office.post("ann", f"workflows/{run}/retry")
    office.settle()
    office.post("bob", f"tasks/{run}/reject")
    assert "deploy ran before the retry" in dts(office, "get", run)


@pytest.mark.parametrize("is_scheduled", [False, True])
def test_a_renamed_job_continues_the_run_of_its_former_id_once(office: Pipelines, is_scheduled: bool) -> None:
    fields: dict[str, Any] = {"params": {"day": {"type": "date", "default": "today"}}, "once": ["day"]}
    fields |= {"schedule": {"cron": "0 1 * * *"}} if is_scheduled else {}
    office.flow("etl", RELEASE, **fields)
    if is_scheduled:
        office.do("ann", "POST", "schedules/etl/run")
    else:
        office.start("etl")
    (old,) = office.runs_of("etl")
    office.play(old)
    office.post("bob", f"tasks/{old}/approve")
    office.play(old, "deploy")
    office.flow("release", RELEASE | FIXED, formerly="etl", **fields)

    browser = office.browser("ann")
    page = browser.get(f"/workflows/{old}").text
    assert f'main" id="rerun" href="/workflows/{old}/rerun?from=deploy"' in page
    assert f'href="/jobs/release?workflow={old}"' in page
    assert 'data-key="migrate"' in browser.get(f"/workflows/{old}/rerun?from=deploy").text

    new = office.again(old, "deploy", requestId="one")
    assert office.runs_of("release")[0] == new
    assert office.again(old, "deploy", requestId="one") == new
    assert office.play(new) == []
    office.post("bob", f"tasks/{new}/approve")
    assert office.play(new) == ["deploy"]
    assert "deploy has succeeded in release#" in office.why_not(old, "deploy")
    assert "already" in office.refused("ann", "POST", "jobs/release/runs")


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
