"""Approvals of whole workflows, of their tasks, and of the runs of schedules."""

import json

import pytest

from common.domain.status import Answer
from common.features.schedules.schedule import Schedule
from common.features.workflows.workflow import Workflow
from stage5_ops.automation.jobs.model import Job
from stage5_ops.automation.notifications.audience import find_subject
from tests.common.schedules.conftest import ScheduleHarness, harness
from tests.stage5.automation.approvals.conftest import ANN, BOB, CAT, DEPLOY, Store, steps

__all__ = ["harness"]

WHOLE = steps(a={}, b={}, c={"needs": ["a", "b"]}, tidy={"needs": ["c"], "when": "always"})
GATED = steps(build={}, ship={"needs": ["build"], "approval": {}}, tell={"needs": ["ship"]})


def states(store: Store, run: str, names: str = "a b c tidy") -> list[str]:
    store.ready()
    return [store.state(f"{run}.{name}") for name in names.split()]


def notes(store: Store) -> list[str]:
    return [json.loads(one)["taskId"] for one in store.redis.lrange("notifications:ended", 0, -1)]


def test_one_decision_is_for_a_whole_workflow(store: Store) -> None:
    run = store.start(store.put("whole", workflow=WHOLE, approval={}))
    assert (store.ready(), store.waiting(), notes(store)) == ([], [f"{run}.a"], [f"{run}.a"])
    assert [one["content"] for one in store.approvals.approval(run)["request"]["tasks"]] == [
        "./a",
        "./b",
        "./c",
        "./tidy",
    ]
    assert [store.approve(f"{run}.c", ANN), store.approve(run), store.approve(run)] == ["OWN_APPROVAL", "OK", "SAME"]
    for name in ("a", "b", "c", "tidy"):
        store.finish(f"{run}.{name}")
    assert (store.store.workflow_status(run), len(notes(store))) == ("SUCCESS", 1)


def test_nothing_of_a_rejected_workflow_runs_not_even_its_clean_up(store: Store) -> None:
    run = store.start(store.put("whole", workflow=WHOLE, approval={}))
    assert store.reject(f"{run}.b") == "OK"
    assert (states(store, run), store.ready(), store.waiting()) == (["CANCELLED rejected"] * 4, [], [])
    assert store.service.retry_workflow(run, CAT) is Answer.OK
    assert states(store, run) == ["PENDING waiting"] * 2 + ["PENDING later"] * 2
    assert [store.approve(run, CAT), store.approve(run)] == ["OWN_APPROVAL", "OK"]
    assert states(store, run) == ["PENDING approved"] * 4


def test_nothing_of_an_expired_workflow_runs(store: Store) -> None:
    run = store.start(store.put("whole", workflow=WHOLE, approval={}))
    store.let_expire()
    assert states(store, run) == ["FAILED expired", "FAILED expired", "CANCELLED expired", "FAILED expired"]
    assert (store.ready(), store.approve(run)) == ([], "APPROVAL_EXPIRED")


def test_a_retry_of_one_task_of_an_approved_workflow_asks_for_it_and_its_followers(store: Store) -> None:
    run = store.start(store.put("whole", workflow=WHOLE, approval={}))
    store.approve(run)
    for name in ("a", "b", "c", "tidy"):
        store.finish(f"{run}.{name}", fails=name == "c")
    store.store.retry([f"{run}.c"], BOB)
    assert states(store, run) == ["SUCCESS approved"] * 2 + ["PENDING waiting", "PENDING later"]
    assert [one["name"] for one in store.approvals.approval(run)["request"]["tasks"]] == ["c", "tidy"]
    assert [store.approve(run), store.approve(run, CAT), store.ready()] == ["OWN_APPROVAL", "OK", [f"{run}.c"]]


def test_cancelling_one_task_leaves_the_request_open_for_the_others(store: Store) -> None:
    run = store.start(store.put("whole", workflow=WHOLE, approval={}))
    store.store.cancel([f"{run}.a"], ANN)
    assert (store.waiting(), store.approve(run), store.ready()) == ([f"{run}.b"], "OK", [f"{run}.b"])


def test_the_link_of_the_notification_still_works_after_its_task_was_cancelled(store: Store) -> None:
    run = store.start(store.put("whole", workflow=WHOLE, approval={}))
    (linked,) = notes(store)
    store.store.cancel([linked], ANN)
    request = store.approvals.approval(linked)["request"]
    assert (request["state"], request["taskId"]) == ("waiting", f"{run}.b")
    assert [store.approve(linked, ANN), store.approve(linked)] == ["OWN_APPROVAL", "OK"]
    assert states(store, run, "a b") == ["CANCELLED withdrawn", "PENDING approved"]


def test_a_cancelled_task_does_not_stand_for_the_request_of_another(store: Store) -> None:
    run = store.start(store.put("two", workflow=steps(a={"approval": {}}, b={"approval": {}})))
    store.store.cancel([f"{run}.a"], ANN)
    assert (store.approve(f"{run}.a"), store.waiting()) == ("NOT_WAITING", [f"{run}.b"])


def test_a_task_asks_only_when_its_needs_are_met(store: Store) -> None:
    run = store.start(store.put("gated", workflow=GATED))
    assert (store.approve(f"{run}.ship"), store.approve(run), store.waiting(), notes(store)) == (
        *("NOT_WAITING", "NOT_WAITING", [], []),
    )
    store.finish(f"{run}.build")
    assert (store.ready(), store.waiting(), notes(store)) == ([], [f"{run}.ship"], [f"{run}.ship"])
    assert (store.approve(run), store.ready()) == ("OK", [f"{run}.ship"])


def test_a_skipped_task_never_asks_and_asks_after_the_retry_of_its_need(store: Store) -> None:
    run = store.start(store.put("gated", workflow=GATED))
    store.finish(f"{run}.build", fails=True)
    assert (states(store, run, "ship"), notes(store)) == (["CANCELLED withdrawn"], [])
    store.store.retry([f"{run}.build"], BOB)
    store.finish(f"{run}.build")
    assert (states(store, run, "ship"), store.approve(run)) == (["PENDING waiting"], "OWN_APPROVAL")


def test_shards_share_a_request_and_other_tasks_have_their_own(store: Store) -> None:
    run = store.start(store.put("two", workflow=steps(web={"shards": 3, "approval": {}}, web2={"approval": {}})))
    assert (sorted(store.waiting()), len(notes(store))) == ([f"{run}.web.0", f"{run}.web2"], 2)
    assert f"{run}.web2" in store.approvals.approve_task(run, BOB)["refusal"]["detail"]
    (shown,) = store.approvals.approve_task(f"{run}.web.1", BOB)["request"]["tasks"]
    assert (shown["count"], store.ready()) == (3, [f"{run}.web.{number}" for number in range(3)])


def test_the_own_approval_of_a_task_is_needed_too_and_can_not_lower_the_role(store: Store) -> None:
    run = store.start(store.put("both", workflow=GATED, approval={"role": "admin"}))
    assert store.approve(run, admin=True) == "OK"
    store.finish(f"{run}.build")
    assert (store.ready(), store.approve(run), store.approve(run, admin=True)) == ([], "FORBIDDEN", "OK")


def test_a_task_that_names_the_job_waits_and_so_does_its_copy(store: Store) -> None:
    store.service.submit_workflow("w", Workflow.of(steps(a={"job": "deploy"})), BOB)
    assert store.service.repeat_workflow("w", CAT) == "w-2"
    assert (store.ready(), store.approve("w.a"), store.approve("w-2.a", CAT)) == ([], "OWN_APPROVAL", "OWN_APPROVAL")


@pytest.mark.parametrize("whole", [True, False])
def test_a_job_without_approval_waits_inside_one_that_has_it(store: Store, *, whole: bool) -> None:
    store.put("plain", task={"content": "./plain"})
    named = {"job": "plain"} if whole else {"job": "plain", "approval": {}}
    run = store.start(store.put("outer", workflow=steps(a=named), **({"approval": {}} if whole else {})))
    (task,) = store.approvals.approval(run)["request"]["tasks"]
    assert (store.ready(), task["jobId"], task["content"]) == ([], "plain", "./plain")
    copy = store.service.repeat_workflow(run, ANN)
    assert (store.ready(), store.approvals.approval(copy)["request"]["state"]) == ([], "waiting")


@pytest.fixture
def scheduled(harness: ScheduleHarness) -> Store:
    return Store(harness.redis)


def test_who_wrote_a_schedule_can_not_approve_its_runs(scheduled: Store, harness: ScheduleHarness) -> None:
    scheduled.service.put_schedule("s", Schedule.of({"cron": "0 * * * *", "job": "deploy"}), BOB)
    scheduled.service.pause_schedule("s", CAT)
    scheduled.service.resume_schedule("s", CAT)
    harness.all_due("01:00")
    (run,) = scheduled.waiting()
    assert [scheduled.ready(), scheduled.approve(run), scheduled.approve(run, CAT)] == [[], "OWN_APPROVAL", "OK"]


def test_who_asks_a_schedule_for_a_run_can_not_approve_it(scheduled: Store, harness: ScheduleHarness) -> None:
    scheduled.put("deploy", **DEPLOY, schedule={"cron": "0 * * * *", "overlap": "queue"})
    scheduled.service.run_schedule("deploy", ANN)
    harness.at("00:01")
    scheduled.service.run_schedule("deploy", BOB)
    (first,) = scheduled.waiting()
    assert (scheduled.approve(first, ANN), scheduled.reject(first, BOB)) == ("OWN_APPROVAL", "OK")
    # The leader starts the run that had to wait.
    harness.all_due("00:02")
    (second,) = scheduled.waiting()
    assert (scheduled.approve(second, BOB), scheduled.reject(second, CAT)) == ("OWN_APPROVAL", "OK")
    harness.all_due("01:00")
    (third,) = scheduled.waiting()
    assert scheduled.approve(third, BOB) == "OK"


def test_a_request_expires_by_the_clock_of_the_store(scheduled: Store, harness: ScheduleHarness) -> None:
    run = scheduled.start()
    harness.at("03:59")
    assert (scheduled.ready(), scheduled.state(run)) == ([], "PENDING waiting")
    harness.at("04:00")
    assert (scheduled.ready(), scheduled.state(run)) == ([], "FAILED expired")


def test_who_wraps_the_job_in_a_scheduled_one_can_not_approve_it(scheduled: Store, harness: ScheduleHarness) -> None:
    mine = Job.of({"workflow": steps(go={"job": "deploy"}), "schedule": {"cron": "0 * * * *"}})
    scheduled.jobs.put_job("mine", mine, ANN)
    scheduled.service.pause_schedule("mine", BOB)
    scheduled.service.resume_schedule("mine", BOB)
    harness.all_due("01:00")
    (run,) = scheduled.waiting()
    assert [scheduled.approve(run, ANN), scheduled.approve(run)] == ["OWN_APPROVAL", "OK"]


def test_a_retried_task_joins_the_open_request_and_does_not_extend_it(
    scheduled: Store, harness: ScheduleHarness
) -> None:
    run = scheduled.start(scheduled.put("whole", workflow=WHOLE, approval={"within": "1h"}))
    harness.at("00:30")
    scheduled.store.cancel([f"{run}.a"], ANN)
    scheduled.store.retry([f"{run}.a"], ANN)
    harness.at("01:00")
    assert (scheduled.approve(f"{run}.a"), len(notes(scheduled))) == ("APPROVAL_EXPIRED", 1)


def test_a_workflow_from_before_the_approval_needs_one_for_its_retry(store: Store) -> None:
    store.put("plain", task={"content": "./plain"})
    run = store.start(store.put("old", workflow=steps(a={"job": "plain"}, b={"needs": ["a"]})))
    store.finish(f"{run}.a", fails=True)
    store.put("old", workflow=GATED)
    assert (store.ready(), store.service.retry_workflow(run, BOB)) == ([], Answer.OK)
    assert (store.ready(), store.approve(run), store.approve(run, CAT)) == ([], "OWN_APPROVAL", "OK")
    assert states(store, run, "a b") == ["PENDING approved"] * 2


def test_a_retry_of_a_task_before_the_approval_of_its_workflow_needs_none(store: Store) -> None:
    run = store.start(store.put("gated", workflow=GATED))
    store.finish(f"{run}.build", fails=True)
    store.store.retry([f"{run}.build"], BOB)
    assert store.ready() == [f"{run}.build"]


@pytest.mark.parametrize(("own", "told"), [({"notify": "mailto:leads@example.com"}, "leads"), ({}, "builders")])
def test_the_request_of_a_workflow_is_announced_as_that_of_its_job(
    store: Store, own: dict[str, str], told: str
) -> None:
    store.put("build", task={"content": "./build", "notify": "mailto:builders@example.com"})
    workflow = steps(first={"job": "build"}) | own
    run = store.start(store.put("release", params=DEPLOY["params"], workflow=workflow, approval={}))
    subject = find_subject(store.store, {"event": "approval", "taskId": f"{run}.first", "data": {"scope": "workflow"}})
    assert (subject.data["job"], subject.data["params"]) == ("release", {"version": "1.4.2"})
    assert [one.url for one in subject.receivers("approval", [])] == [f"mailto:{told}@example.com"]


def test_a_shared_request_needs_an_admin_if_one_of_its_tasks_does(store: Store) -> None:
    inner = store.put("inner", task={"content": "true"})
    run = store.start(store.put("outer", workflow=steps(a={}, b={"job": inner, "needs": ["a"]}), approval={}))
    assert store.approve(run) == "OK"
    store.finish(f"{run}.a", fails=True)
    store.put(inner, task={"content": "true"}, approval={"role": "admin"})
    assert (store.ready(), store.service.retry_workflow(run, ANN)) == ([], Answer.OK)
    assert (store.ready(), store.approve(f"{run}.a"), store.approve(f"{run}.a", admin=True)) == ([], "FORBIDDEN", "OK")


def test_an_earlier_decision_does_not_answer_for_a_retry_that_has_not_asked_yet(store: Store) -> None:
    workflow = steps(deploy={"approval": True}, lint={}, check={"needs": ["deploy", "lint"]})
    run = store.start(store.put("release", workflow=workflow))
    store.finish(f"{run}.lint", fails=True)
    assert store.approve(run) == "OK"
    store.finish(f"{run}.deploy")
    store.ready()
    store.service.retry_workflow(run, "api-1/ann")

    assert store.approve(run) == "NOT_WAITING"
    store.finish(f"{run}.lint")
    store.ready()
    assert [store.approve(run), store.approve(run)] == ["OK", "SAME"]
