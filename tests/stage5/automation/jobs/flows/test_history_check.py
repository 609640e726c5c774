"""The history checker accepts real flows, and finds each kind of damage in them: I31 to I36, and I38 to I41."""

import json
from typing import Any

import pytest

from dts_tools.doctor.history.records import Group, StoredApproval, TaskRecords
from dts_tools.lab.until import until
from stage5_ops.automation.jobs.flows.followers import Followers
from tests.stage5.automation.jobs.flows.stepped import ANN, BOB, Flows, workflow
from tests.tools.doctor.history.notation import DONE, FAILED, RUN, SUBMIT, task, violations_of

pytestmark = pytest.mark.long

BEGUN = (SUBMIT, "0 judge PENDING PENDING 0", *RUN)
BROKE = "5 report RUNNING FAILED 1"
JUDGED, OPENED, FLAGGED = BEGUN[1], "0 resolve PENDING PENDING 1 opened=1", "3 cancel PENDING PENDING 1"
SKIPPED, RETURNED = "9 judge PENDING CANCELLED 1", "3 requeue SCHEDULED PENDING 1 reason=STUCK"
ASKED, APPROVED = "0 ask PENDING PENDING 0", "0 approve PENDING PENDING 0 by=api-1/bob"
PASSED_ON, RULE = "1 approve PENDING PENDING 0 by=manager-1 withStep=w.a", StoredApproval(60)


def step(*steps: str, **stored: Any) -> TaskRecords:
    usual = {"workflow": "w", "is_step": True, "on_server": True, "phase": "open"}
    return task(SUBMIT, *steps, task_id="w.a", **usual | stored)


def item(*steps: str, number: int = 0, **stored: Any) -> TaskRecords:
    usual = {"workflow": "w", "item_of": "w.a", "group": Group("w.a", 0, at_once=1)}
    return task(SUBMIT, *steps, task_id=f"w.a.{number}", **usual | stored)


def member(number: int, *steps: str, **limits: Any) -> TaskRecords:
    return task(*steps, task_id=f"w.a.{number}", group=Group("w.a", 0, **limits))


def run_at(seconds: int) -> tuple[str, ...]:
    steps = ("judge PENDING PENDING 0", "assign PENDING SCHEDULED 1", "start SCHEDULED RUNNING 1")
    return SUBMIT, *(f"{seconds} {step}" for step in steps), "20 report RUNNING SUCCESS 1"


@pytest.mark.parametrize(
    ("limits", "first", "second_at", "expected"),
    [
        ({"at_once": 1}, [DONE], 4, ["I31"]),
        ({"at_once": 1}, [DONE], 5, []),
        ({"at_once": 1}, [FAILED], 7, ["I31"]),
        ({"at_once": 5, "waves": (1,)}, [DONE], 4, ["I31"]),
        ({"at_once": 5, "waves": (1,)}, [DONE], 5, []),
        ({"at_once": 5, "waves": (1,)}, [BROKE], 6, ["I31"]),
        ({"at_once": 5, "waves": (1,)}, [DONE, "6 retry SUCCESS PENDING 1"], 7, ["I31"]),
        ({"at_once": 1, "waves": (2,)}, [DONE], 4, []),
        ({"stop_after": 1}, [BROKE], 6, ["I32"]),
        ({"stop_after": 1}, [BROKE], 4, []),
        ({"stop_after": 2}, [BROKE], 6, []),
        ({"stop_after": 1}, [BROKE, "6 retry FAILED PENDING 1"], 7, []),
    ],
)
def test_a_group_keeps_to_its_limits(limits: Any, first: list[str], second_at: int, expected: list[str]) -> None:
    found = violations_of(member(0, *BEGUN, *first, **limits), member(1, *run_at(second_at), **limits))
    assert [text[:3] for text in found if text.startswith(("I31", "I32"))] == expected


REDONE, FOLLOWS = "30 retry SUCCESS PENDING 1 follows=w.undo.0", "30 retry SUCCESS PENDING 1 follows=w.a.1"


@pytest.mark.parametrize(
    ("rollout", "rollback", "expected"),
    [
        ([*BEGUN, DONE, REDONE], [*run_at(9), FOLLOWS], []),
        ([*BEGUN, DONE], [*run_at(9), FOLLOWS], ["I41"]),
        ([SUBMIT, SKIPPED], run_at(9), ["I41"]),
        ([*BEGUN, DONE, REDONE], [SUBMIT, SKIPPED], ["I4"]),
    ],
)
def test_a_rollback_matches_its_rollout(rollout: list[str], rollback: list[str], expected: list[str]) -> None:
    fields: dict[str, Any] = {"reached": "w.a.0", "undoes": "a", "when": "failure", "needs": ("w.a.0", "w.a.1")}
    undo = task(*rollback, task_id="w.undo.0", workflow="w", **fields)
    found = violations_of(task(*rollout, task_id="w.a.0", workflow="w"), undo)
    assert [text.split()[0] for text in found if text.startswith("I4")] == expected


def test_a_step_waits_for_its_work_but_not_for_a_task_manager() -> None:
    assert violations_of(step(OPENED), item(JUDGED)) == []
    assert "no task-manager has resolved it" in violations_of(task(SUBMIT, phase="values"))[0]


NEED, STOPS = task(SUBMIT, *RUN, DONE, task_id="w.n", workflow="w"), Group("w.a", 0, stop_after=1)
SHARD = item(held=True, item_of="", needs=("w.n",))
GOOD = {
    "its group is full": [step(OPENED), item(JUDGED), item(number=1, held=True)],
    "its step is not open": [step(phase="values", waits_for="w.n"), item(held=True)],
    "its need has not ended": [task(SUBMIT, task_id="w.n", workflow="w"), SHARD],
    "its last item has just ended": [step(OPENED), item(JUDGED, *RUN, "990 report RUNNING SUCCESS 1")],
    "its child run cleans up": [step(OPENED, FLAGGED, child="c"), task(SUBMIT, workflow="c")],
    "it follows its step": [item(JUDGED, *RUN, DONE, "6 retry SUCCESS PENDING 1 follows=w.a")],
    "a stop skips a returned attempt": [item(JUDGED, RUN[0], RETURNED, SKIPPED, group=STOPS)],
    "it is approved while it is held": [item(APPROVED, JUDGED, approval=RULE)],
}
BAD = [
    ("I2 w.a: it is still open", [step(OPENED)]),
    ("I2 w.a: it is still open", [step(OPENED), item(JUDGED, *RUN, DONE)]),
    ("I2 w.a: it is still open", [step(OPENED, child="c"), task(SUBMIT, *RUN, DONE, workflow="c")]),
    ("I2 w.a.0: it waits for a slot", [step(OPENED), item(held=True)]),
    ("I2 w.a.0: it waits for a slot", [NEED, SHARD]),
    ("I3 t: cancel took it", [task(SUBMIT, "3 cancel PENDING PENDING 0")]),
    ("I3 t: a task-manager resolved it", [task(SUBMIT, OPENED, is_step=True)]),
    ("I3 w.a: it succeeded without", [step("1 resolve PENDING SUCCESS 0")]),
    ("I3 w.a: a server step was assigned", [step(*RUN, DONE)]),
    ("I4 w.a.0", [item(JUDGED, *RUN, DONE, "6 retry SUCCESS PENDING 1 follows=w.n", needs=("w.n",))]),
    ("I9 t", [task(SUBMIT, OPENED, "5 resolve PENDING SUCCESS 1", is_step=True, journal=["2 start 1"])]),
    ("I14 w.a", [step(OPENED, FLAGGED), item(JUDGED)]),
    ("I14 w.a", [step(OPENED, "990 cancel PENDING PENDING 1"), item(JUDGED, *RUN)]),
    ("I17 w.a.0: it was judged twice", [item(JUDGED, RUN[0], RETURNED, SKIPPED)]),
    ("I17 w.a.0: it was judged twice", [item(JUDGED, *RUN, FAILED, SKIPPED, group=STOPS, retries=1)]),
    ("I25 w.a.0: it was approved before", [item(JUDGED, APPROVED, approval=RULE, needs=("w.n",))]),
    ("I25 w.a: it was approved before", [step("0 resolve PENDING PENDING 0", APPROVED, approval=RULE)]),
    ("I25 w.a.0: it was approved with its step", [step(OPENED), item(PASSED_ON, approval=RULE)]),
    (
        "I25 w.a.0: it was approved by api-1/bob, who retried it",
        [
            step(ASKED, APPROVED, OPENED, approval=RULE),
            item("0 cancel PENDING CANCELLED 0", "0 retry CANCELLED PENDING 0 by=api-1/bob", PASSED_ON, approval=RULE),
        ],
    ),
]


@pytest.mark.parametrize("story", GOOD)
def test_the_older_rules_allow_what_steps_need(story: str) -> None:
    assert violations_of(*GOOD[story], all_journaled=False) == []


@pytest.mark.parametrize(("expected", "tasks"), BAD)
def test_the_older_rules_allow_no_more_than_that(expected: str, tasks: list[TaskRecords]) -> None:
    assert expected in "\n".join(violations_of(*tasks, all_journaled=False))


def violations(flows: Flows) -> list[str]:
    return flows.violations()


def start(flows: Flows) -> str:
    """Run a job with all kinds of steps until its items wait."""
    flows.put_job({"jobId": "inner", "params": {"item": {}}, "workflow": workflow({"a": {}})})
    flows.put_job({"jobId": "single", "params": {"page": {}}, "task": {"content": ["cat", {"from": "page"}]}})
    pages = {"task": "list", "at": "/pages"}
    tasks: dict[str, Any] = {
        "list": {"returns": "json", "content": ["ls", {"from": "ports"}], "env": {"SHARE": {"from": "share"}}},
        "each": {"forEach": pages, "returns": "json", "atOnce": 2, "stopAfter": 1},
        "sum": {"params": {"all": {"task": "each"}, "base": 10}, "onlyIf": {"task": "list", "at": "/go"}},
        "named": {"job": "single", "forEach": pages, "params": {"page": {"from": "item"}}},
        "children": {"job": "inner", "forEach": pages},
    }
    params = {"ports": {"type": "list", "of": "integer"}, "share": {"type": "number", "optional": True}}
    flows.put_job({"jobId": "outer", "params": params, "workflow": workflow(tasks)})
    run = flows.run("outer", ports=[1, 2])
    flows.finish(f"{run}.list", {"pages": ["a", "b"], "go": True})
    return run


def test_a_run_that_stops_and_is_cancelled_and_retried_violates_nothing(flows: Flows) -> None:
    run = start(flows)
    flows.finish(f"{run}.each.0", ok=False)
    assert violations(flows) == []
    flows.service.cancel_workflow(run, ANN)
    flows.settle()
    assert flows.service.retry_workflow(run, ANN).done
    flows.finish_all(7)
    assert (flows.service.workflow(run) or {})["status"] == "SUCCESS"
    assert violations(flows) == []


def test_wrong_items_and_values_are_found(flows: Flows) -> None:
    run = start(flows)
    flows.finish_all(7)
    outer = "I22 job outer, revision 1: "
    for name, field, value, expected in (
        ("each.1", "env", {"PARAM_ITEM": "a"}, "I33 its item 1 is not from its list"),
        ("list", "returned", {"pages": ["a", "b", "c"], "go": True}, "I33 it has 2 items for a list of 3"),
        ("each", "itemsMade", 1, "I33 it has more than its 1 items"),
        ("each", "itemsMade", 3, "I33 it has succeeded, but its item 2 is missing"),
        ("each.0", "returned", 8, "I33 its value is not the list of its items' values"),
        ("each", "returned", [7, 8], "I34 its parameter all is not what each has returned"),
        ("list", "returned", {"pages": ["a", "b"], "go": False}, "I34 it ran although its onlyIf does not hold"),
        ("sum", "env", {"PARAM_BASE": "2"}, f"{outer}the step has another value for its parameter base"),
        ("children.0", "step", {"kind": "job", "job": "single"}, f"{outer}the step starts another job"),
        ("named", "content", ["rm", ""], "I22 job single, revision 1: the run has another content"),
    ):
        key = flows.keys.task(f"{run}.{name}")
        before = str(flows.redis.hget(key, field))
        flows.redis.hset(key, field, json.dumps(value))
        assert expected in violations(flows)
        flows.redis.hset(key, field, before)
    assert violations(flows) == []


def test_items_that_are_approved_with_their_step_violate_nothing(flows: Flows) -> None:
    flows.put_job({"jobId": "all", "workflow": workflow({"each": {"forEach": [1, 2], "approval": {"within": "4h"}}})})
    run = flows.run("all")
    flows.settle()
    flows.approvals.approve_task(f"{run}.each", BOB)
    flows.finish_all(7)
    assert (flows.service.workflow(run) or {})["status"] == "SUCCESS"
    assert violations(flows) == []


def test_a_run_over_its_budget_is_found(flows: Flows) -> None:
    run = start(flows)
    for limit, expected in ((13, []), (12, ["I38 it has 13 tasks, and its limit is 12"])):
        flows.redis.hset(flows.keys.workflow(run), "taskLimit", limit)
        assert violations(flows) == expected


def test_a_run_that_grows_after_its_cancel_is_found(flows: Flows) -> None:
    flows.submit({"go": {"job": flows.put_doubling_jobs(3)}})
    flows.turns(2)
    flows.store.cancel_workflow("w", ANN)
    flows.redis.hdel(flows.keys.task("w.go"), "cancelRequested")
    flows.settle()
    until(lambda: set(violations(flows)) == {"I39 it went on after the cancel of w.go"})


def test_a_second_child_run_is_found(flows: Flows) -> None:
    flows.redis.hdel(flows.keys.task(f"{start(flows)}.children.0"), "child", "childRound")
    flows.let_time_pass()
    flows.settle()
    assert [text[:3] for text in violations(flows)] == ["I35"]


@pytest.mark.parametrize("follower", [{"task": {"content": "report"}}, {"workflow": workflow({"a": {}, "b": {}})}])
def test_a_second_follower_is_found(flows: Flows, follower: dict[str, Any]) -> None:
    flows.put_job({"jobId": "load", "task": {"content": "load"}})
    flows.put_job({"jobId": "report", "after": {"job": "load"}, **follower})
    flows.finish(flows.run("load"), settle=False)
    due: dict[str, Any] = {key: flows.redis.dump(key) for key in ("after:due", "after:ends")}
    for expected in ([], ["I36"]):
        for key, content in due.items():
            flows.redis.restore(key, 0, content, replace=True)
        Followers(flows.store, "manager-1").step()
        assert [text[:3] for text in violations(flows)] == expected
