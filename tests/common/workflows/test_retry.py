"""What a retry does to the tasks that need the retried one."""

from collections.abc import Callable
from typing import Any

import pytest

from common.domain.result import Reason, failure, success
from common.domain.status import Answer, Status
from tests.common.workflows.conftest import WorkflowHarness
from tests.common.workflows.test_history_check import find_violations
from tests.support.mistakes import by_older_release

Retry = Callable[[WorkflowHarness], Answer]
FAILED = failure(Reason.EXIT_CODE, "exit code 1", exit_code=1)


def retry_task(flow: WorkflowHarness) -> Answer:
    return flow.service.retry(["nightly.a"], "tester")[0]


def retry_workflow(flow: WorkflowHarness) -> Answer:
    return flow.service.retry_workflow("nightly", "tester")


both_ways = pytest.mark.parametrize("retry", [retry_task, retry_workflow])


def task(needs: str = "", when: str = "success", **more: Any) -> dict[str, Any]:
    return {"content": "true", "needs": needs.split(), "when": when, **more}


def play(flow: WorkflowHarness, *failing: str) -> list[str]:
    """Run all that can run. Returns the names in the order of their runs."""
    ran = []
    while names := flow.takes():
        for name in names:
            flow.ends(name, well=name not in failing)
        ran += names
    assert find_violations(flow.redis, later=60) == []
    return ran


@both_ways
def test_skipped_tasks_continue_and_the_clean_up_runs_again(flow: WorkflowHarness, retry: Retry) -> None:
    flow.submit({"first": task(), "a": task("first"), "b": task("a"), "c": task("b"), "clean": task("c", "always")})
    assert play(flow, "a") == ["first", "a", "clean"]
    assert retry(flow) is Answer.OK
    assert play(flow) == ["a", "b", "c", "clean"]
    assert flow.status == "SUCCESS"
    (entry,) = (one for one in flow.store.history("nightly.clean") if one["verb"] == "retry")
    assert (entry["from"], entry["follows"]) == ("SUCCESS", "nightly.c")


@both_ways
def test_a_failure_handler_runs_once_for_each_failure(flow: WorkflowHarness, retry: Retry) -> None:
    flow.submit({"a": task(), "undo": task("a", "failure")})
    assert play(flow, "a") == ["a", "undo"]
    retry(flow)
    assert play(flow, "a") == ["a", "undo"]
    retry(flow)
    assert play(flow) == ["a"]
    assert (flow.status, flow.stands()["undo"]) == ("SUCCESS", "SKIPPED")


@both_ways
def test_a_chain_of_clean_ups_is_repeated_but_no_other_success(flow: WorkflowHarness, retry: Retry) -> None:
    chain = {"one": task("a", "always"), "two": task("one", "always"), "alarm": task("two", "failure")}
    rest = {"report": task("one"), "after": task("report", "always"), "x": task(), "y": task("x", "always")}
    with by_older_release():
        flow.submit({"a": task(), **chain, **rest})
    play(flow, "a")
    retry(flow)
    assert play(flow, "two") == ["a", "one", "two", "alarm"]


@both_ways
@pytest.mark.parametrize("started", [False, True])
def test_a_retry_is_refused_until_the_clean_up_has_ended(flow: WorkflowHarness, retry: Retry, started: bool) -> None:
    flow.submit({"a": task(), "b": task("a"), "clean": task("b", "always")})
    flow.takes()
    flow.ends("a", well=False)
    flow.takes() if started else flow.judges()
    before = flow.stands()
    assert retry(flow) is Answer.STALE_STATE
    assert flow.stands() == before
    flow.takes()
    flow.ends("clean")
    assert retry(flow) is Answer.OK
    assert play(flow) == ["a", "b", "clean"]


@both_ways
def test_a_repeated_retry_changes_nothing(flow: WorkflowHarness, retry: Retry) -> None:
    flow.submit({"a": task(), "clean": task("a", "always")})
    play(flow, "a")
    retry(flow)
    before = flow.store.history("nightly.clean")
    assert retry(flow) in (Answer.SAME, Answer.STALE_STATE)
    assert flow.store.history("nightly.clean") == before
    assert play(flow) == ["a", "clean"]


def test_a_clean_up_that_succeeded_is_not_retried_by_itself(flow: WorkflowHarness) -> None:
    flow.submit({"a": task(), "clean": task("a", "always")})
    play(flow, "a")
    assert flow.service.retry(["nightly.clean"], "tester") == [Answer.TERMINAL]


def test_a_task_that_is_skipped_again_repeats_no_clean_up(flow: WorkflowHarness) -> None:
    flow.submit({"a": task(), "b": task("a"), "clean": task("b", "always")})
    play(flow, "a")
    flow.service.retry(["nightly.b"], "tester")
    assert play(flow) == []


@pytest.mark.parametrize("names", ["ab", "ba"])
def test_a_task_and_its_follower_are_retried_in_any_order(flow: WorkflowHarness, names: str) -> None:
    flow.submit({"a": task(), "b": task("a"), "clean": task("b", "always")})
    play(flow, "a")
    assert flow.service.retry([f"nightly.{name}" for name in names], "tester") == [Answer.OK] * 2
    assert play(flow) == ["a", "b", "clean"]


def test_a_task_continues_when_the_last_of_its_failed_needs_was_retried(flow: WorkflowHarness) -> None:
    flow.submit({"a": task(), "other": task(), "b": task("a other")})
    play(flow, "a", "other")
    retry_task(flow)
    assert play(flow) == ["a"]
    flow.service.retry(["nightly.other"], "tester")
    assert play(flow) == ["other", "b"]


def test_after_a_retry_a_cancel_spares_the_clean_up_again(flow: WorkflowHarness) -> None:
    flow.submit({"a": task(), "b": task("a"), "clean": task("a", "always")})
    flow.service.cancel_workflow("nightly", "tester")
    assert play(flow) == ["clean"]
    retry_task(flow)
    assert not flow.shown()["cancelled"]
    assert play(flow) == ["a", "clean"]
    assert flow.stands()["b"] == "CANCELLED"


def test_tasks_outside_of_workflows_continue_too(flow: WorkflowHarness) -> None:
    flow.life.submit("a")
    flow.life.submit("b", needs=["a"])
    flow.life.submit("c", needs=["b"])
    flow.takes()
    flow.life.report("a", FAILED)
    assert flow.takes() == []
    assert flow.life.task("c").status is Status.CANCELLED
    assert flow.service.retry(["a"], "tester") == [Answer.OK]
    for task_id in "abc":
        assert flow.takes() == [task_id]
        flow.life.report(task_id, success())


def test_all_shards_follow_the_retry_of_one(flow: WorkflowHarness) -> None:
    flow.submit({"a": task(shards=12), "clean": task("a", "always", shards=3)})
    play(flow, "a.7")
    flow.service.retry(["nightly.a.7"], "tester")
    assert play(flow) == ["a.7", "clean.0", "clean.1", "clean.2"]
