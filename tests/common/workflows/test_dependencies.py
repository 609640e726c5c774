"""What follows when tasks end that others need. W1 to W7 are the cases of the specification."""

import itertools
from typing import Any

import pytest

from common.domain.result import Reason, Result, success
from common.domain.status import Answer, Status
from common.domain.task import Submission
from common.features.workflows.dependencies import WorkflowTaskState, should_run, skip_reason
from tests.common.workflows.conftest import NIGHTLY, WorkflowHarness
from tests.support.task_driver import EPOCH

SUCCESS, CANCELLED = success(), Result(Status.CANCELLED, Reason.CANCELLED, None, "cancelled")


def test_w1_all_goes_well_and_the_alarm_is_not_needed(flow: WorkflowHarness) -> None:
    assert flow.submit() is Answer.OK
    assert flow.status == "PENDING"
    assert flow.takes() == ["check", "extract"]
    assert flow.status == "RUNNING"
    flow.ends("extract", output="1,000 rows\n")
    assert flow.takes() == []
    assert flow.life.task("nightly.load").waiting == "needs check"
    flow.ends("check")
    flow.judges()
    (load,) = flow.store.claim("agent-1", "boot-1", 10) or ()
    assert [(one.name, one.status, one.exit_code, one.output) for one in load.needed] == [
        ("extract", Status.SUCCESS, 0, b"1,000 rows\n"),
        ("check", Status.SUCCESS, 0, b""),
    ]
    flow.ends("load")
    assert flow.takes() == []
    assert flow.stands()["alarm"] == "SKIPPED"
    assert flow.status == "SUCCESS"


def test_w2_a_retry_that_succeeds_is_waited_for(flow: WorkflowHarness) -> None:
    flow.submit()
    flow.takes()
    flow.ends("extract")
    flow.ends("check", well=False)
    assert flow.takes() == ["check"]
    flow.ends("check")
    assert flow.takes() == ["load"]


def test_w3_a_failure_is_judged_when_all_needs_have_ended(flow: WorkflowHarness) -> None:
    flow.submit()
    flow.takes()
    flow.ends("check", well=False)
    flow.takes()
    flow.ends("check", well=False)
    assert flow.takes() == []
    assert flow.life.task("nightly.load").waiting == "needs extract"
    flow.ends("extract")
    assert flow.takes() == ["alarm"]
    load = flow.life.task("nightly.load")
    assert load.result
    assert (load.status, load.result.reason, load.result.error) == (
        "CANCELLED",
        "SKIPPED",
        "skipped: nightly.check failed",
    )
    flow.ends("alarm")
    assert flow.status == "FAILED"


def test_w4_a_task_that_somebody_cancels_skips_the_others(flow: WorkflowHarness) -> None:
    flow.submit()
    assert flow.store.cancel(["nightly.check"], "tester") == [Answer.OK]
    assert flow.takes() == ["extract"]
    flow.ends("extract")
    assert flow.takes() == []
    assert flow.stands() == {"extract": "SUCCESS", "check": "CANCELLED", "load": "SKIPPED", "alarm": "SKIPPED"}
    assert flow.status == "CANCELLED"


def test_w5_a_lost_hint_is_found(flow: WorkflowHarness) -> None:
    flow.submit()
    flow.takes()
    flow.ends("extract")
    flow.ends("check")
    # Whoever judges had taken the hints, and was killed.
    flow.redis.delete("tasks:ended", "bell:needs")
    assert flow.takes() == []
    flow.redis.zadd("queue:delayed", {"nightly.load": 1})
    assert flow.takes() == ["load"]


def test_w6_a_task_whose_agent_is_lost_counts_when_its_next_attempt_ends(flow: WorkflowHarness) -> None:
    flow.submit()
    flow.takes()
    flow.ends("check")
    flow.redis.delete("agent:agent-1")
    lost = flow.life.task("nightly.extract")
    assert flow.store.requeue([lost], "AGENT_LOST", "leader", EPOCH)[0][1] is Status.PENDING
    flow.life.leases.take("agent-1", "boot-1", 60, {"slots": 4})
    assert flow.takes() == ["extract"]
    flow.ends("extract")
    assert flow.takes() == ["load"]
    assert flow.takes() == []


def test_w7_unknown_needs_store_nothing(flow: WorkflowHarness) -> None:
    ids = flow.life.ids
    (answer,) = flow.store.submit([Submission.of(content="true", task_id="a", needs=["lod"])], "tester", ids)
    assert (answer.answer, answer.task_id) == (Answer.NOT_FOUND, "lod")
    (itself,) = flow.store.submit([Submission.of(content="true", task_id="a", needs=["a"])], "tester", ids)
    assert itself.answer is Answer.NOT_FOUND
    assert sorted(flow.redis.keys()) == ["agent:agent-1", "agents:known", "agents:seen"]


def test_a_task_may_need_others_that_have_ended_long_ago(flow: WorkflowHarness) -> None:
    flow.life.submit("first")
    (first,) = flow.store.claim("agent-1", "boot-1", 1) or ()
    flow.life.submit("second", needs=["first"])
    assert flow.takes() == []
    flow.life.report(first.task_id, SUCCESS)
    flow.life.submit("third", needs=["first", "second"])
    assert flow.takes() == ["second"]


@pytest.mark.parametrize("when", ["success", "failure", "always"])
@pytest.mark.parametrize("ends", [*itertools.combinations_with_replacement(("ok", "failure", "cancel"), 2)])
def test_the_store_judges_by_the_rule(flow: WorkflowHarness, when: str, ends: tuple[Any, ...]) -> None:
    needs = {f"n{number}": {"content": "true"} for number in range(len(ends))}
    flow.submit({**needs, "last": {"content": "true", "needs": list(needs), "when": when}})
    flow.takes()
    for name, how in zip(needs, ends, strict=True):
        if how == "cancel":
            flow.store.cancel([f"nightly.{name}"], "tester")
            flow.life.report(f"nightly.{name}", CANCELLED)
        else:
            flow.ends(name, well=how == "ok")
    assert flow.takes() == (["last"] if should_run(when, ends) else [])
    if not should_run(when, ends):
        (last,) = (one for one in flow.store.members(_kept(flow)) if one.name == "last")
        assert last.cause.partition(" ")[0] == skip_reason(ends) == last.how


def test_a_workflow_is_stored_once_however_often_it_is_sent(flow: WorkflowHarness) -> None:
    assert flow.submit() is Answer.OK
    assert flow.submit() is Answer.SAME
    assert flow.submit({"extract": {"content": "other"}}) is Answer.CONFLICT
    assert flow.submit({"x": {"content": "true"}}, "night") is Answer.OK


def test_all_tasks_are_stored_or_none(flow: WorkflowHarness) -> None:
    flow.life.submit("nightly.load")
    assert flow.submit() is Answer.CONFLICT
    assert flow.store.counts()[Status.PENDING] == 1
    flow.store._limits = type(flow.store._limits)(pending=3)
    assert flow.submit(NIGHTLY, "other") is Answer.FULL
    assert flow.service.workflow("other") is None


def test_cancelling_spares_tasks_that_always_run_until_it_is_done_again(flow: WorkflowHarness) -> None:
    flow.submit({**NIGHTLY, "clean": {"content": "rm", "needs": ["load"], "when": "always"}})
    flow.takes()
    assert flow.service.cancel_workflow("nightly", "tester") is Answer.REQUESTED
    for name in ("extract", "check"):
        flow.life.report(f"nightly.{name}", CANCELLED)
    assert flow.takes() == ["clean"]
    assert flow.service.cancel_workflow("nightly", "tester", spared="") is Answer.REQUESTED
    flow.life.report("nightly.clean", CANCELLED)
    assert flow.status == "CANCELLED"
    assert flow.service.cancel_workflow("nightly", "tester", spared="") is Answer.SAME
    assert flow.service.cancel_workflow("none", "tester", spared="") is Answer.NOT_FOUND


def test_a_retry_runs_what_failed_and_what_was_skipped_because_of_that(flow: WorkflowHarness) -> None:
    flow.submit()
    assert flow.service.retry_workflow("nightly", "tester") is Answer.STALE_STATE
    flow.takes()
    flow.ends("extract")
    for _ in range(2):
        flow.ends("check", well=False)
        flow.takes()
    flow.ends("alarm")
    assert flow.service.retry_workflow("nightly", "tester") is Answer.OK
    assert flow.stands() == {"extract": "SUCCESS", "check": "PENDING", "load": "PENDING", "alarm": "PENDING"}
    assert flow.takes() == ["check"]
    flow.ends("check")
    assert flow.takes() == ["load"]
    flow.ends("load")
    assert flow.takes() == []
    assert flow.status == "SUCCESS"
    assert flow.service.retry_workflow("nightly", "tester") is Answer.TERMINAL
    assert flow.service.retry_workflow("none", "tester") is Answer.NOT_FOUND


def test_a_workflow_cancelled_and_retried_at_once_runs(flow: WorkflowHarness) -> None:
    flow.submit()
    flow.service.cancel_workflow("nightly", "tester")
    assert flow.service.retry_workflow("nightly", "tester") is Answer.OK
    for names in (["check", "extract"], ["load"], []):
        assert flow.takes() == names
        for name in names:
            flow.ends(name)
    assert flow.status == "SUCCESS"


def test_what_others_wait_for_is_not_purged_and_a_workflow_leaves_as_a_whole(flow: WorkflowHarness) -> None:
    flow.life.submit("first")
    flow.life.submit("last", needs=["first", "nightly.alarm"] if flow.submit() is Answer.OK else [])
    flow.takes()
    flow.life.report("first", SUCCESS)
    flow.ends("extract")
    flow.store._limits = type(flow.store._limits)(retention=-10)
    assert flow.store.purge("purge") == 0
    flow.service.cancel_workflow("nightly", "tester", spared="")
    flow.life.report("nightly.check", CANCELLED)
    assert flow.takes() == []
    flow.store._limits = type(flow.store._limits)(retention=-100)
    assert flow.store.purge("purge") == 6
    assert flow.service.workflow("nightly") is None
    assert flow.redis.keys("*nightly*") == flow.redis.keys("workflow*") == []


def _kept(flow: WorkflowHarness) -> Any:
    return flow.store.workflows(["nightly"])[0]


def test_a_standing_knows_how_it_ended_for_others() -> None:
    assert WorkflowTaskState("a", Status.CANCELLED).how == "cancel"
    assert WorkflowTaskState("a", Status.CANCELLED, cause="ok b").how == "ok"
