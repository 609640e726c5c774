"""What runs is what was approved: child jobs keep their revisions, and a retry behind an approval asks again."""

from typing import Any

import pytest

from tests.stage5.automation.approvals import test_child_runs
from tests.stage5.automation.approvals.test_child_runs import ADMIN, OUTER, approve, commands, needs_admin, store_inner
from tests.stage5.automation.approvals.test_two_people import deciders
from tests.stage5.automation.jobs.flows import nesting
from tests.stage5.automation.jobs.flows.nesting import Nesting
from tests.tools.doctor.history.test_team_features import in_store

office, correct_history = nesting.office, test_child_runs.correct_history
long = pytest.mark.long
BEHIND: dict[str, Any] = {"needs": ["gate"]}


def behind_gate(office: Nesting, approval: object = ADMIN, **steps: Any) -> str:
    """Return a run whose step `gate` was approved, and has succeeded."""
    office.flow("outer", {"gate": {"approval": approval}, **steps})
    approve(office, run := office.start("outer"))
    office.given(f"{run}.gate")
    return run


@pytest.mark.parametrize(
    ("shape", "where"),
    [("item", "step"), *(pytest.param("grandchild", where, marks=long) for where in ("job", "gate", "later"))],
)
def test_a_child_job_runs_as_the_approver_has_read_it(office: Nesting, shape: str, where: str) -> None:
    store_inner(office)
    office.flow("middle", {"down": {"job": "inner"}})
    steps = {"gate": {"approval": where == "gate"}, "go": OUTER[shape]["go"] | BEHIND | {"approval": where == "step"}}
    office.flow("outer", steps, approval=where == "job")
    run = office.start("outer")
    if where == "later":
        office.flow("outer", steps, approval=True)
    office.runs(f"{run}.gate")
    store_inner(office, "./before")
    assert "./a" in commands(office, run)

    office.post("boss", f"tasks/{run}/approve")
    store_inner(office, "./after")

    office.runs(f"{run}.gate")
    (child,) = office.runs_of("inner")
    assert office.now(f"{child}.a")["content"] == "./a"
    assert "without that approval" in office.refused("ann", "POST", f"workflows/{child}/retry", all=True)


@long
def test_the_page_of_the_outer_run_links_to_the_request_of_a_child(office: Nesting) -> None:
    office.flow("inner", {"a": {"approval": True}})
    office.flow("middle", {"down": {"job": "inner"}})
    office.flow("outer", OUTER["grandchild"])
    run, (child,) = office.start("outer"), office.runs_of("inner")
    assert "child run" in (page := office.browser("bob").get(f"/workflows/{run}")).text
    assert f"/approvals/{child}.a" in page.text


@pytest.mark.parametrize("way", ["task", *(pytest.param(way, marks=long) for way in ("run", "bulk"))])
def test_a_retry_behind_an_approval_asks_once(office: Nesting, way: str) -> None:
    later = {"check": {"needs": ["go"]}, "undo": {"needs": ["check"], "when": "failure"}}
    run = behind_gate(office, **later, go={"needs": ["copy"], "retries": 1, "retryDelay": 0}, copy=BEHIND)
    for step in ("copy", "go", "go", "undo"):
        office.given(f"{run}.{step}", fails=step == "go")

    if way == "bulk":
        office.backend.service.retry_workflow(run, "api-1/ann", if_room=True)
    else:
        office.post("ann", f"tasks/{run}.go/retry" if way == "task" else f"workflows/{run}/retry")

    assert needs_admin(office, f"{run}.go")
    assert commands(office, run) == ["./go", "./check", "./undo"]
    approve(office, run)
    for step in ("go", "check", "undo"):
        office.given(f"{run}.{step}", fails=step != "go")
    office.post("ann", f"tasks/{run}.undo/retry")
    assert needs_admin(office, f"{run}.undo")


@long
@pytest.mark.parametrize("go", [{"shards": 1}, {"forEach": [1]}, {"job": "inner"}, {"submits": True}], ids=str)
def test_two_people_retry_any_step_behind_an_approval(office: Nesting, go: dict[str, Any]) -> None:
    office.flow("inner", {"a": {}})
    run = behind_gate(office, approval=True, go=BEHIND | go)
    for retrier, approver in (("bob", "ann"), ("ann", "bob")):
        office.settle()
        office.given(office.backend.ready()[0], fails=True)
        office.settle()
        office.post(retrier, f"workflows/{run}/retry")
        assert deciders(office, run) == [approver]
        office.post(approver, f"tasks/{run}/approve")


@long
def test_a_retry_inside_a_child_run_behind_an_approval_asks(office: Nesting) -> None:
    store_inner(office)
    office.flow("middle", {"down": {"job": "inner"}})
    behind_gate(office, go=BEHIND | {"job": "middle"})
    office.given(task_id := f"{office.runs_of('inner')[0]}.a", fails=True)
    office.post("ann", f"tasks/{task_id}/retry")
    assert needs_admin(office, task_id)


@long
def test_a_step_beside_the_approval_does_not_ask_but_one_behind_both_does(office: Nesting) -> None:
    run = behind_gate(office, lint={}, go={"needs": ["gate", "lint"]})
    office.given(f"{run}.lint", fails=True)
    office.post("ann", f"workflows/{run}/retry")
    office.given(f"{run}.lint")
    assert needs_admin(office, f"{run}.go")


@long
def test_a_step_that_may_be_skipped_does_not_ask_for_later_ones(office: Nesting) -> None:
    maybe = BEHIND | {"onlyIf": {"task": "pick"}}
    run = behind_gate(office, pick=nesting.RETURNS, maybe=maybe, go={"needs": ["maybe"]})
    office.given(f"{run}.pick", fails=True)
    office.post("ann", f"workflows/{run}/retry")
    office.finish(f"{run}.pick", returned=False)
    office.settle()
    assert needs_admin(office, f"{run}.go")


@long
def test_the_checker_finds_a_retry_that_did_not_ask_and_an_unread_revision(office: Nesting) -> None:
    store_inner(office)
    run = behind_gate(office, plain=BEHIND, go={"job": "inner", "needs": ["plain"]})
    redis, key = office.store.redis, office.store.keys.workflow(run)
    decisions = str(redis.hget(key, "decisions"))
    redis.hdel(key, "decisions")
    redis.hdel(office.store.keys.task(f"{run}.gate"), "approval")
    office.given(f"{run}.plain", fails=True)
    office.post("ann", f"workflows/{run}/retry")
    office.flow("inner", {"unread": {}})
    office.given(f"{run}.plain")
    office.settle()
    redis.hset(key, "decisions", decisions)
    child = str(redis.hget(office.store.keys.task(f"{run}.go"), "child"))
    redis.hset(min(redis.scan_iter(office.store.keys.task(f"{child}.*"), _type="hash")), "jobRevision", 2)

    assert sorted(in_store(office.backend, "I47", "I48")) == [
        "I47 attempt 1 began after a retry without a new approval",
        "I47 attempt 2 began after a retry without a new approval",
        f"I48 it has revision 2, but {run}.go has recorded 1",
    ]
    redis.flushdb()
