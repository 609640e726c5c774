"""`forEach` creates one task for each item, exactly once."""

import re
from collections.abc import Callable
from dataclasses import replace
from typing import Any

import pytest

from common.domain.errors import Unanswered
from common.domain.result import Reason, failure
from common.domain.status import Answer, Status
from common.domain.task import Submission
from common.store.tasks import TaskStore
from stage5_ops.automation.jobs.flows import item_list, items
from stage5_ops.history.archive.moving import restorer
from stage5_ops.history.archive.moving.mover import Mover, Timing
from stage5_ops.history.archive.opening import Archive
from stage5_ops.history.archive.reading.store import ArchivedStore
from tests.stage5.automation.jobs.flows.stepped import ANN, BOB, Flows, workflow
from tests.stage5.history.archive.moving.world import HASH_LEAVES, STUB_LEAVES

pytestmark = pytest.mark.long

LIST = ["a", "b", "c", "d", "e"]
ITEMS = [f"w.check.{number}" for number in range(5)]
At = Callable[[str, Callable[[], object]], None]


@pytest.fixture(autouse=True)
def at(monkeypatch: pytest.MonkeyPatch) -> At:
    """Do something once, when a crash point is reached. A batch has two items."""
    actions: dict[str, Callable[[], object]] = {}
    monkeypatch.setattr(item_list, "BATCH", 2)
    monkeypatch.setattr(items, "failpoint", lambda point: actions.pop(point, lambda: None)())
    return actions.__setitem__


def fan_out(flows: Flows, listed: Any = LIST, **fields: Any) -> None:
    check = {"forEach": {"task": "pages"}, "returns": "json", **fields}
    total = {"params": {"all": {"task": "check"}}}
    flows.submit({"pages": {"returns": "json"}, "check": check, "total": total})
    flows.finish("w.pages", listed)


def made(flows: Flows) -> list[str]:
    (stored,) = flows.store.workflows(["w"])
    assert stored
    return [task_id for task_id in stored.task_ids if task_id.startswith("w.check.")]


def finish_once_each(flows: Flows) -> None:
    flows.let_time_pass()
    while ready := [task_id for task_id in flows.ready() if task_id in ITEMS]:
        flows.finish(ready[-1], flows.task(ready[-1]).spec.env["PARAM_ITEM"].upper())
    flows.let_time_pass()
    assert flows.ready() == ["w.total"]
    assert flows.task("w.total").spec.env["PARAM_ALL"] == '["A","B","C","D","E"]'
    assert made(flows) == ITEMS
    assert all([entry["verb"] for entry in flows.store.history(item)].count("submit") == 1 for item in ITEMS)


def test_an_empty_list_is_a_success(flows: Flows) -> None:
    fan_out(flows, [])
    assert flows.task("w.total").spec.env["PARAM_ALL"] == "[]"


def test_parameters_can_be_parts_of_the_item(flows: Flows) -> None:
    params = {"url": {"from": "item", "at": "/task"}, "depth": 2}
    fan_out(flows, [{"task": "pages"}], type="CALL", content="site:check", params=params)
    assert flows.task("w.check.0").spec.kwargs == {"url": "pages", "depth": 2}
    assert flows.task("w.check.0").spec.needs == ["w.pages"]


@pytest.mark.parametrize(
    ("listed", "error"),
    [("text", "is not a list"), ([0] * 10_001, "10,001 items"), ([{"x": 1}] * 4 + [{}], "item 4: .* nothing at /x")],
)
def test_no_item_of_an_invalid_list_runs(flows: Flows, listed: Any, error: str) -> None:
    fan_out(flows, listed, params={"x": {"from": "item", "at": "/x"}})
    assert re.search(error, flows.error("w.check"))
    assert not made(flows)


def test_items_that_would_fill_the_store_are_refused(flows: Flows, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(item_list, "LARGEST", 10_000)
    fan_out(flows, params={"text": "x" * 3000})
    assert "each has a copy" in flows.error("w.check")


@pytest.mark.parametrize("point", ["items-admitted", "items-created", "items-collected"])
@pytest.mark.parametrize("fault", ["crash", "second manager"])
def test_items_are_created_once(flows: Flows, at: At, point: str, fault: str) -> None:
    def interrupt() -> None:
        if fault == "crash":
            raise Unanswered("crashed")
        flows.let_time_pass()
        flows.settle()

    at(point, interrupt)
    fan_out(flows)
    finish_once_each(flows)


def test_a_cancel_stops_the_expansion_and_a_retry_continues_it(flows: Flows, at: At) -> None:
    at("items-created", lambda: flows.store.cancel(["w.check"], ANN))
    fan_out(flows)
    assert (made(flows), flows.store.workflow_status("w")) == (ITEMS[:2], Status.CANCELLED)
    assert flows.store.retry(["w.check"], ANN) == [Answer.OK]
    finish_once_each(flows)


def test_a_manager_that_slept_through_a_cancel_and_a_retry_creates_nothing(flows: Flows, at: At) -> None:
    def cancel_and_retry() -> None:
        flows.store.cancel_workflow("w", ANN)
        flows.settle()
        assert flows.service.retry_workflow("w", ANN) is Answer.OK
        at("items-created", lambda: seen.append(made(flows)))

    seen: list[list[str]] = []
    at("items-admitted", cancel_and_retry)
    fan_out(flows)
    assert seen == [[]]
    finish_once_each(flows)


def test_the_clean_up_of_a_cancelled_step_waits_for_its_running_item(flows: Flows) -> None:
    flows.submit({"check": {"forEach": LIST, "atOnce": 2}, "clean": {"needs": ["check"], "when": "always"}})
    attempt = flows.backend.run(flows.ready()[0])
    assert flows.store.cancel(["w.check"], ANN) == [Answer.REQUESTED]
    assert not flows.ready()
    assert flows.task("w.check.0").cancel_requested
    assert flows.store.retry(["w.check.1"], ANN) == [Answer.STALE_STATE]
    flows.backend.ends(attempt, failure(Reason.CANCELLED, "cancelled"))
    assert flows.ready() == ["w.clean"]


@pytest.mark.parametrize("retried", ["w", "w.check", "w.check.1"])
def test_a_retry_goes_on_where_the_items_stopped(flows: Flows, retried: str) -> None:
    fan_out(flows, atOnce=1, stopAfter=1)
    flows.finish("w.check.0", "A")
    flows.finish("w.check.1", ok=False)
    assert (flows.error("w.check"), flows.ready()) == ("1 of 5 items failed: b", [])
    assert (flows.service.retry_workflow("w", ANN) if retried == "w" else flows.store.retry([retried], ANN)[0]).done
    assert flows.ready() == ["w.check.1"]
    finish_once_each(flows)


def test_only_new_items_that_get_a_place_are_judged(flows: Flows) -> None:
    flows.submit({"check": {"forEach": LIST, "atOnce": 3}})
    while flows.resolver.resolve_due():
        pass
    assert (made(flows), flows.store.promote("leader")) == (ITEMS, 3)
    flows.finish("w.check.1")
    assert sorted(flows.ready()) == ["w.check.0", "w.check.2", "w.check.3"]


def test_items_that_are_created_after_a_stop_are_skipped_at_once(flows: Flows, at: At) -> None:
    def fail_the_first() -> None:
        flows.store.promote("leader")
        flows.backend.ends(flows.backend.run("w.check.0"), failure(Reason.EXIT_CODE, "exit code 1"))

    at("items-created", fail_the_first)
    fan_out(flows, atOnce=1, stopAfter=1)
    assert (made(flows), flows.error("w.check")) == (ITEMS, "1 of 5 items failed: a")


def test_a_step_does_not_end_if_an_item_was_just_retried(flows: Flows, at: At) -> None:
    fan_out(flows, ["a"])
    at("items-collected", lambda: flows.store.retry(["w.check.0"], ANN))
    flows.finish("w.check.0", ok=False)
    flows.finish("w.check.0")
    assert flows.ready() == ["w.total"]


@pytest.mark.parametrize(("second", "ready"), [(["a", "b"], ["w.check.1"]), (["b", "a"], [])])
def test_two_lists_are_never_mixed(flows: Flows, second: list[str], ready: list[str]) -> None:
    pages = {"needs": ["load"], "when": "always", "returns": "json"}
    flows.submit({"load": {}, "pages": pages, "check": {"forEach": {"task": "pages"}}})
    flows.finish("w.load", ok=False)
    flows.finish("w.pages", ["a", "b"])
    flows.finish("w.check.0")
    flows.finish("w.check.1", ok=False)
    flows.service.retry_workflow("w", ANN)
    assert flows.ready() == ["w.load"]
    flows.finish("w.load")
    flows.finish("w.pages", second)
    assert flows.ready() == ready
    if not ready:
        assert "dts retry w --all" in flows.error("w.check")
        assert flows.store.workflow_status("w") is Status.FAILED


@pytest.mark.parametrize("when", ["always", "failure"])
def test_a_clean_up_runs_again_with_all_its_items(flows: Flows, when: str) -> None:
    flows.submit({"load": {}, "check": {"forEach": ["a"], "needs": ["load"], "when": when}})
    for _ in range(2):
        flows.finish("w.load", ok=False)
        flows.finish("w.check.0")
        flows.store.retry(["w.load"], ANN)
        assert flows.ready() == ["w.load"]
    flows.finish("w.load")
    if when == "always":
        flows.finish("w.check.0")
    assert flows.store.workflow_status("w") is Status.SUCCESS


@pytest.mark.parametrize(("bound", "first"), [(10, 3), (2, 1)])
def test_items_wait_for_room_in_the_queue(flows: Flows, at: At, bound: int, first: int) -> None:
    at("items-admitted", lambda: setattr(flows.store, "_limits", replace(flows.store._limits, pending=bound)))
    fan_out(flows)
    assert made(flows) == ITEMS[:first]
    assert "room in the task queue" in flows.task("w.check").waiting
    finish_once_each(flows)


def test_an_item_never_replaces_a_task_with_its_id(flows: Flows) -> None:
    flows.service.submit_all([Submission(task_id="w.check.1", content="./other")], BOB)
    fan_out(flows)
    flows.finish("w.check.0")
    assert "another task has the id w.check.1" in flows.error("w.check")
    assert flows.task("w.check.1").spec.content == "./other"


def test_a_named_job_checks_each_item_by_its_types(flows: Flows) -> None:
    flows.put_job({"jobId": "one", "params": {"n": {"type": "integer"}}, "task": {"content": "./one"}})
    for run, listed in (("w", [1, 2]), ("bad", [1, "x"])):
        check = {"job": "one", "forEach": {"task": "pages"}, "params": {"n": {"from": "item"}}}
        flows.submit({"pages": {"returns": "json"}, "check": check}, run)
        flows.finish(f"{run}.pages", listed)
    assert [flows.task(item).job.params for item in flows.ready()] == [{"n": 1}, {"n": 2}]
    assert "item 1: job 'one'" in flows.error("bad.check")


@pytest.mark.parametrize("of", ["job", "step", "named job"])
def test_one_approval_is_for_all_items_and_a_retry_needs_another(flows: Flows, of: str) -> None:
    rule = {"approval": {"within": "4h"}}
    flows.put_job({"jobId": "one", "params": {"item": {"type": "text"}}, "task": {"content": "./one"}, **rule})
    check = {"forEach": LIST[:3], **{"job": {}, "step": rule, "named job": {"job": "one"}}[of]}
    flows.put_job({"jobId": "all", "workflow": workflow({"check": check}), **(rule if of == "job" else {})})
    run = flows.run("all")

    def approve() -> None:
        assert not flows.ready()
        (request,) = flows.approvals.approvals(10)["approvals"]
        assert "refusal" in flows.approvals.approve_task(request["taskId"], ANN)
        assert "refusal" not in flows.approvals.approve_task(request["taskId"], BOB)

    approve()
    for number in range(3):
        flows.finish(f"{run}.check.{number}", ok=number == 0)
    flows.service.retry_workflow(run, ANN)
    approve()
    flows.finish(f"{run}.check.1")
    flows.finish(f"{run}.check.2")
    assert flows.store.workflow_status(run) is Status.SUCCESS


def test_approving_the_step_does_not_approve_an_item_that_the_approver_has_retried(flows: Flows) -> None:
    flows.put_job({"jobId": "all", "workflow": workflow({"check": {"forEach": [1, 2], "approval": {"within": "4h"}}})})
    step = flows.run("all") + ".check"
    flows.settle()
    flows.approvals.approve_task(step, BOB)
    for item in flows.ready():
        flows.finish(item, ok=False)
    flows.store.retry([f"{step}.0"], ANN)
    flows.store.retry([f"{step}.1"], BOB)
    flows.settle()
    flows.approvals.approve_task(step, BOB)
    assert flows.ready() == [f"{step}.0"]


@pytest.mark.parametrize(("timing", "retried"), [(HASH_LEAVES, "check"), (STUB_LEAVES, "check.1")])
def test_items_go_through_the_archive_and_back(flows: Flows, archive: Archive, timing: Timing, retried: str) -> None:
    store = ArchivedStore(flows.redis, flows.keys, archive=archive)
    mover = Mover(store, archive, "m1", timing)
    flows.put_job({"jobId": "all", "workflow": workflow({"check": {"forEach": [1, 2], "returns": "json"}})})
    run = flows.run("all")
    flows.finish(f"{run}.check.0", "A")
    mover.settle()
    flows.finish(f"{run}.check.1", ok=False)
    before = store.members(store.workflows([run])[0])
    mover.settle()
    assert not flows.redis.hexists(flows.keys.task(f"{run}.check.0"), "content")
    assert store.members(store.workflows([run])[0]) == before
    assert [row.status for row in archive.tables.runs_of_jobs(["all"], 5)["all"]] == ["FAILED"]

    assert store.retry([f"{run}.{retried}"], ANN) == [Answer.OK]
    flows.finish(f"{run}.check.1", "B")
    assert flows.task(f"{run}.check").result.returned_json == '["A","B"]'


@pytest.mark.parametrize("timing", [HASH_LEAVES, STUB_LEAVES])
def test_a_retry_fetches_the_items_that_an_interrupted_one_left_in_the_archive(
    flows: Flows, archive: Archive, timing: Timing, monkeypatch: pytest.MonkeyPatch
) -> None:
    store = ArchivedStore(flows.redis, flows.keys, archive=archive)
    flows.submit({"check": {"forEach": ["a", "b"], "returns": "json"}})
    flows.finish("w.check.0", ok=False)
    flows.finish("w.check.1", "B")
    Mover(store, archive, "m1", timing).settle()

    def crash_after_the_failed_item(_point: str) -> None:
        if flows.redis.hexists(flows.keys.task("w.check.0"), "content"):
            monkeypatch.undo()
            raise Unanswered("crashed")

    monkeypatch.setattr(restorer, "BATCH", 1)
    monkeypatch.setattr(restorer, "failpoint", crash_after_the_failed_item)
    with pytest.raises(Unanswered):
        store.retry(["w.check"], ANN)
    assert not flows.redis.hexists(flows.keys.task("w.check.1"), "content")
    assert store.retry(["w.check"], ANN) == [Answer.OK]
    flows.finish("w.check.0", "A")
    assert flows.task("w.check").result.returned_json == '["A","B"]'


def test_nothing_is_left_after_the_retention(flows: Flows) -> None:
    fan_out(flows)
    flows.store.cancel_workflow("w", ANN)
    flows.settle()
    store = TaskStore(flows.redis, flows.keys, replace(flows.store._limits, retention=-60))
    while store.purge("leader", 2):
        pass
    assert not flows.redis.keys("*:w.*") + flows.redis.keys("workflow:*")


def test_each_item_can_be_a_child_run_that_cancel_and_retry_reach(flows: Flows) -> None:
    inner = workflow({"get": {"returns": "json"}})
    flows.put_job({"jobId": "one", "params": {"item": {"type": "text"}}, "workflow": inner})
    flows.submit({"check": {"job": "one", "forEach": ["a", "b"], "atOnce": 1}})
    first = flows.ready()
    flows.store.cancel_workflow("w", ANN)
    assert (flows.ready(), flows.store.workflow_status("w")) == ([], Status.CANCELLED)
    flows.service.retry_workflow("w", ANN)
    assert flows.ready() == first
    for _ in range(2):
        (task_id,) = flows.ready()
        flows.finish(task_id, flows.task(task_id).spec.env["PARAM_ITEM"])
    assert flows.task("w.check").result.returned_json == '[{"get":"a"},{"get":"b"}]'


def test_a_step_has_no_value_if_one_of_its_items_was_deleted(flows: Flows) -> None:
    fan_out(flows, ["a", "b"])
    flows.finish("w.check.0")
    flows.finish("w.check.1", ok=False)
    TaskStore(flows.redis, flows.keys, replace(flows.store._limits, retention=-60))._unlink(
        "leader", flows.keys.task_and_history("w.check.0"), [2**50, "SUCCESS", "w.check.0", 2, 1]
    )
    flows.store.retry(["w.check"], ANN)
    flows.finish("w.check.1")
    assert "removed after their retention" in flows.error("w.check")
