"""Which runs open work, and which make it done."""

from contextlib import suppress
from typing import Any

import pytest

from common.domain.errors import InvalidTask
from common.domain.result import Reason, failure
from common.features.schedules.runs import BACKFILL
from common.features.schedules.schedule import Schedule
from tests.stage5.automation.jobs.flows.stepped import ANN, workflow
from tests.stage5.automation.open_work.nights import DAY, MONDAY, NIGHTLY, TUESDAY, Nights
from tests.stage5.projects import member

pytestmark = pytest.mark.long


def test_only_a_success_for_the_same_day_does_its_work(nights: Nights) -> None:
    nights.nightly("pay", params=DAY)
    failed = nights.fail("pay", MONDAY)
    nights.finish(nights.fire("pay", TUESDAY))
    by_hand = nights.run("pay", day=MONDAY)
    (work,) = nights.open()
    assert work["params"] == {"day": MONDAY}
    assert work["cause"] == {"taskId": failed, "reason": "EXIT_CODE", "exitCode": 1}
    assert work["running"] == {"taskId": by_hand, "number": 3, "name": "pay#3"}

    nights.finish(by_hand, settle=False)

    assert not nights.redis.exists("works:listed:failed", "works:unfinished")
    assert nights.done_by(failed) == "pay#3"


def test_a_day_that_was_done_before_its_time_is_skipped(nights: Nights) -> None:
    nights.nightly("pay", params=DAY)
    nights.finish(nights.run("pay", day=MONDAY))
    nights.fire("pay", MONDAY)
    assert (nights.ready(), nights.undone()) == ([], [])


def test_work_without_a_date_needs_a_success_that_began_later(nights: Nights) -> None:
    nights.nightly("sync")
    older = nights.backend.run(nights.run("sync"), "agent-1")
    first = nights.fail("sync", MONDAY)
    second = nights.fail("sync", TUESDAY)
    nights.backend.ends(older)
    assert [work["failures"] for work in nights.open()] == [2]
    assert nights.done_by(second) == ""

    nights.service.retry([first], ANN)
    nights.finish(first)

    assert nights.owed() == []
    assert nights.done_by(second) == "sync#2"


def test_a_backfill_opens_work_but_no_run_by_hand_and_no_cancelled_one(nights: Nights) -> None:
    nights.nightly("pay", params=DAY)
    nights.finish(nights.run("pay"), ok=False)
    nights.service.cancel([nights.fire("pay", TUESDAY)], ANN)
    nights.finish(nights.fire("pay", MONDAY, BACKFILL), ok=False)
    assert nights.owed() == [f"pay {MONDAY}"]


def test_work_stays_open_when_its_retry_is_cancelled(nights: Nights) -> None:
    nights.nightly("pay", params=DAY)
    failed = nights.fail("pay", MONDAY)
    nights.service.retry([failed], ANN)
    assert nights.state(failed)["running"]
    nights.service.cancel([failed], ANN)
    assert [work["running"] for work in nights.open()] == [None]


def test_an_expired_run_opens_work(nights: Nights) -> None:
    nights.nightly("pay", task={"content": "x", "startWithin": 60})
    run = nights.fire("pay", MONDAY)
    nights.store.expire("leader")
    assert [work["cause"] for work in nights.open()] == [{"taskId": run, "reason": "EXPIRED", "exitCode": None}]


def test_a_workflow_is_done_with_its_last_step(nights: Nights) -> None:
    nights.nightly("etl", params=DAY, workflow=workflow({"a": {}, "b": {"needs": ["a"]}}))
    run = nights.fire("etl", MONDAY)
    nights.finish(f"{run}.a", ok=False)
    nights.service.retry_workflow(run, ANN)
    nights.finish(f"{run}.a")
    (work,) = nights.open()
    assert work["running"] == work["run"] == {"workflowId": run, "number": 1, "name": "etl#1"}
    nights.finish(f"{run}.b", settle=False)
    assert not nights.redis.exists("works:listed:failed", "works:unfinished")


@pytest.mark.parametrize("kind", [{}, {"workflow": workflow({"a": {}})}], ids=["step", "child"])
@pytest.mark.parametrize("day", [MONDAY, {"task": "find"}], ids=["fixed", "late"])
def test_a_success_inside_another_run_does_the_work(nights: Nights, kind: dict[str, Any], day: object) -> None:
    nights.nightly("pay", params=DAY, **kind)
    nights.fire("pay", MONDAY)
    nights.finish(nights.ready()[0], ok=False)
    nights.put_flow("all", {"find": {"returns": "json"}, "go": {"job": "pay", "params": {"day": day}}})
    nights.run("all")
    assert nights.owed() == [f"pay {MONDAY}"]
    nights.finish_all(MONDAY)
    assert not nights.redis.exists("works:listed:failed", "works:unfinished")


@pytest.mark.parametrize("kind", [{}, {"workflow": workflow({"a": {}})}], ids=["step", "child"])
def test_a_failure_inside_another_run_opens_only_the_outer_work(nights: Nights, kind: dict[str, Any]) -> None:
    nights.nightly("pay", **kind)
    nights.nightly("all", workflow=workflow({"go": {"job": "pay"}}))
    nights.fire("all", MONDAY)
    nights.finish(nights.ready()[0], ok=False)
    assert nights.owed() == ["all"]


def test_a_follower_of_a_follower_has_the_planned_time_of_the_first_run(nights: Nights) -> None:
    nights.nightly("a")
    nights.put_job({"jobId": "b", "task": {"content": "b"}, "after": {"job": "a"}})
    nights.put_job({"jobId": "c", "task": {"content": "c"}, "after": {"job": "b"}})
    nights.finish(nights.fire("a", MONDAY))
    nights.finish(nights.follow())
    nights.finish(nights.follow(), ok=False)
    (work,) = nights.open()
    assert (work["jobId"], work["schedule"], work["plannedAt"]) == ("c", "a", f"{MONDAY}T02:00:00.000Z")


@pytest.mark.parametrize("kind", [{"task": {"content": "x"}}, {"workflow": workflow({"a": {}})}], ids=["task", "flow"])
def test_a_schedule_without_a_job_has_open_work_until_it_is_removed(nights: Nights, kind: dict[str, Any]) -> None:
    nights.service.put_schedule("plain", Schedule.of(NIGHTLY | kind), ANN)
    for day, ok, owed in ((MONDAY, False, ["plain"]), (TUESDAY, True, []), ("2026-06-03", False, ["plain"])):
        nights.fire("plain", day)
        nights.finish(nights.ready()[0], ok=ok)
        assert nights.owed() == owed
    nights.service.delete_schedule("plain", ANN)
    assert nights.redis.keys("work[s:]*") == []


@pytest.mark.parametrize(
    "task",
    [
        {"content": './pay "${TASK_SCHEDULED_AT:?}"'},
        {"content": ["bash", "-c", "./pay $TASK_SCHEDULED_AT"]},
        {"http": {"url": "https://billing.invalid/pay?at=$TASK_SCHEDULED_AT"}},
    ],
)
def test_the_scheduled_time_is_the_date_of_a_command_that_reads_it(nights: Nights, task: dict[str, Any]) -> None:
    nights.nightly("pay", task=task)
    nights.fail("pay", MONDAY)
    nights.finish(nights.fire("pay", TUESDAY))
    # A run that would lack the time is refused.
    with suppress(InvalidTask):
        nights.finish(nights.run("pay"))
    assert nights.owed() == [f"pay {MONDAY}"]


def test_adding_or_removing_a_parameter_with_a_default_keeps_the_work(nights: Nights) -> None:
    nights.nightly("pay", params=DAY | {"old": {"default": "x"}})
    nights.fail("pay", MONDAY)
    nights.nightly("pay", params=DAY | {"mode": {"default": "real"}})
    nights.finish(nights.run("pay", day=MONDAY, mode="dry"))
    assert nights.undone() == [f"pay {MONDAY} unknown"]
    nights.finish(nights.run("pay", day=MONDAY))
    assert nights.owed() == []


def test_a_removed_job_whose_last_run_counts_leaves_no_work(nights: Nights) -> None:
    nights.nightly("pay")
    nights.fail("pay", MONDAY)
    running = nights.backend.run(nights.fire("pay", TUESDAY))
    nights.jobs.delete_job("pay", ANN, admin=True)
    nights.backend.ends(running, failure(Reason.EXIT_CODE, "exit code 1", exit_code=1))
    nights.settle()
    assert nights.undone() == []
    assert nights.redis.keys("work*") == []


def test_closed_work_keeps_its_note_until_it_fails_again(nights: Nights) -> None:
    nights.nightly("pay", params=DAY)
    failed = nights.fail("pay", MONDAY)
    nights.fail("pay", TUESDAY)
    nights.operations.close_work("pay", [nights.state(failed)["workId"]], "paid at the bank", ANN)
    assert nights.owed() == [f"pay {TUESDAY}"]
    closed = nights.state(failed)["closed"]
    assert closed
    assert (closed["by"], closed["note"]) == (ANN, "paid at the bank")

    nights.operations.allow_again("pay", nights.state(failed)["workId"], ANN)
    nights.service.retry([failed], ANN)
    nights.finish(failed, ok=False)
    assert nights.state(failed)["open"]


def test_only_the_items_of_a_step_do_work(nights: Nights) -> None:
    nights.nightly("pay", params={"item": {"type": "date", "default": "today"}})
    nights.fail("pay", MONDAY)
    nights.put_flow("each", {"find": {"returns": "json"}, "go": {"job": "pay", "forEach": {"task": "find"}}})
    for items, owed in (([], [f"pay {MONDAY}"]), ([TUESDAY], [f"pay {MONDAY}"]), ([MONDAY], [])):
        nights.run("each")
        nights.finish_all(items)
        assert nights.owed() == owed


def test_a_runner_sees_only_the_work_of_its_jobs(nights: Nights) -> None:
    nights.nightly("pay")
    nights.nightly("sync")
    nights.service.put_schedule("plain", Schedule.of(NIGHTLY | {"task": {"content": "x"}}), ANN)
    runs = [f"task:{nights.fail(name, MONDAY)}" for name in ("pay", "sync", "plain")]
    assert [row["jobId"] for row in nights.operations.open_work(patterns=["p*"])["jobs"]] == ["pay"]
    assert list(nights.operations.done_by(runs, ["p*"])) == runs[:1]


def test_a_project_sees_and_closes_only_its_own_work(nights: Nights) -> None:
    nights.service.add_project("billing", {}, ANN)
    nights.nightly("billing-pay")
    nights.nightly("sync")
    runs = [f"task:{nights.fire(name, MONDAY)}" for name in ("billing-pay", "sync")]
    nights.finish(runs[1].removeprefix("task:"), ok=False)
    billing = member(nights.service, billing="operator")

    assert billing.open_work() == billing.open_work("sync") == {"jobs": [], "total": 0}
    assert list(billing.done_by(runs)) == runs[:1]
    assert billing.close_work("sync", None, "not mine", ANN)["closed"] == []
    assert nights.owed() == ["sync"]
