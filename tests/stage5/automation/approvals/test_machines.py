"""The request of a step that runs a job on each machine."""

from typing import Any

import pytest

from stage5_ops.automation.approvals.terminal import print_request
from tests.stage5.automation.approvals.test_child_runs import commands, request
from tests.stage5.automation.approvals.test_two_people import VALUE, deciders
from tests.stage5.automation.jobs.flows.nesting import RETURNS, TAG
from tests.stage5.automation.jobs.rollouts import test_job_on_each
from tests.stage5.automation.jobs.rollouts.test_job_on_each import Fleet
from tests.stage5.console.conftest import BOOT
from tests.tools.doctor.history.test_team_features import in_store

fleet, pytestmark = test_job_on_each.fleet, pytest.mark.long
STEPS: dict[str, Any] = {"a": {}, "b": {"needs": ["a"]}}
RELEASE: dict[str, Any] = {
    "go": test_job_on_each.EACH | {"atOnce": 1, "stopAfter": 1},
    "undo": {"onEach": {"reached": "go"}, "undoes": "go", "when": "failure"},
}


def machines(fleet: Fleet, run: str) -> tuple[int, list[str]]:
    step = request(fleet, run)["tasks"][0]
    return step["count"], step["agents"]


def test_one_request_names_the_machines_and_shows_the_kept_commands_once(fleet: Fleet) -> None:
    fleet.flow("deep", {"a": {"content": "./deep"}})
    fleet.flow("machine", {"a": {"content": "./old"}, "b": {"job": "deep", "needs": ["a"]}})
    run = fleet.release(atOnce=1, stopAfter=1, approval=True)
    for job in ("machine", "deep"):
        fleet.flow(job, {"a": {"content": "./new"}})
    assert (machines(fleet, run), commands(fleet, run)) == ((3, ["web1", "web2", "web3"]), ["./old", "./deep"])
    fleet.post("bob", f"tasks/{run}/approve")
    fleet.work(f"{(child := fleet.child(f'{run}.go.0'))}.a")
    fleet.work(f"{fleet.child(f'{child}.b')}.a")

    for retrier, approver in (("bob", "ann"), ("ann", "bob"), ("bob", "ann")):
        fleet.work(f"{fleet.child(f'{run}.go.1')}.a", ok=False)
        fleet.settle()
        fleet.post(retrier, f"workflows/{run}/retry")
        assert (machines(fleet, run), commands(fleet, run)) == ((2, ["web2", "web3"]), ["./old", "./deep"])
        assert deciders(fleet, run) == [approver]
        fleet.post(approver, f"tasks/{run}/approve")


@pytest.mark.parametrize("in_child", [False, True])
def test_a_request_warns_of_a_machine_that_is_left_out(fleet: Fleet, capsys: Any, in_child: bool) -> None:
    fleet.backend.leases.release("web3", BOOT)
    fleet.flow("machine", {"a": {}}, approval=in_child)
    run = fleet.release(atOnce=1, approval=not in_child)

    print_request(request(fleet, run), 0)

    assert "web3" in capsys.readouterr().out.partition("warning\t")[2]
    assert "web3" in fleet.browser("bob").get(f"/approvals/{run}").text


@pytest.mark.parametrize("whole", [False, True])
def test_two_people_repeat_a_release_that_was_rolled_back(fleet: Fleet, whole: bool) -> None:
    go = test_job_on_each.EACH | {"atOnce": [1, "25%"], "stopAfter": 1, "approval": not whole}
    fleet.flow(
        "release", {"go": go, "undo": {"onEach": {"reached": "go"}, "undoes": "go", "when": "failure"}}, approval=whole
    )
    run = fleet.start("release")

    for approver in ("bob", "ann", "bob", "ann"):
        assert (deciders(fleet, run), machines(fleet, run)[0]) == ([approver], 3)
        fleet.post(approver, f"tasks/{run}/approve")
        for number in range(2):
            fleet.work(f"{fleet.child(f'{run}.go.{number}')}.a", ok=not number)
        for number in range(2):
            fleet.work(f"{run}.undo.{number}")
        fleet.settle()
        fleet.post(approver, f"workflows/{run}/retry")


@pytest.mark.parametrize("whole", [False, True])
@pytest.mark.parametrize(("adder", "other"), [("ann", "bob"), ("bob", "ann")])
def test_two_people_add_and_retry_a_machine_that_was_left_out(
    fleet: Fleet, whole: bool, adder: str, other: str
) -> None:
    fleet.backend.leases.release("web3", BOOT)
    fleet.flow("release", {"go": test_job_on_each.EACH | {"approval": not whole}}, approval=whole)
    run = fleet.start("release")
    fleet.settle()
    fleet.post("bob", f"tasks/{run}/approve")
    for number in range(2):
        fleet.work(f"{fleet.child(f'{run}.go.{number}')}.a")
    fleet.settle()
    fleet.connect("web3")

    fleet.post(adder, f"workflows/{run}/machines", machine="web3")

    assert (request(fleet, run)["startedBy"], request(fleet, run)["approvedBefore"]) == (f"api-1/{adder}", [])
    for approver in (other, adder, other):
        assert (deciders(fleet, run), machines(fleet, run)) == ([approver], (1, ["web3"]))
        fleet.post(approver, f"tasks/{run}/approve")
        fleet.work(f"{fleet.child(f'{run}.go.2')}.a", ok=False)
        fleet.settle()
        fleet.post(approver, f"workflows/{run}/retry")


def roll_back(fleet: Fleet, run: str, approver: str, *, reached: int = 2, deep: bool = False) -> None:
    """Approve each machine by itself. The last one fails, and all are rolled back."""
    for number in range(reached):
        assert deciders(fleet, run) == [approver]
        fleet.post(approver, f"tasks/{run}/approve")
        child = fleet.child(f"{run}.go.{number}")
        child = fleet.child(f"{child}.in") if deep else child
        fleet.work(f"{child}.a")
        fleet.work(f"{child}.b", ok=number < reached - 1)
    for number in range(reached):
        fleet.work(f"{run}.undo.{number}")
    fleet.settle()


@pytest.mark.parametrize("where", ["job", "step", "deep"])
@pytest.mark.long
def test_two_people_repeat_a_release_whose_machines_ask_by_themselves(fleet: Fleet, where: str) -> None:
    steps = STEPS | {"a": {"approval": where == "step"}}
    fleet.flow("deep" if where == "deep" else "machine", steps, approval=where != "step")
    if where == "deep":
        fleet.flow("machine", {"in": {"job": "deep"}})
    fleet.flow("release", RELEASE)
    run = fleet.start("release")

    for approver, reached in (("bob", 2), ("ann", 3), ("bob", 3), ("ann", 3)):
        roll_back(fleet, run, approver, reached=reached, deep=where == "deep")
        fleet.post(approver, f"workflows/{run}/retry")


@pytest.mark.parametrize("change", ["", "value", "rejected", "unknown retrier"])
def test_a_new_child_run_of_a_machine_is_not_always_the_same_work(fleet: Fleet, change: str) -> None:
    fleet.flow("machine", STEPS, params=TAG, approval=True)
    build = RETURNS | {"needs": ["first"], "when": "always"}
    undo = RELEASE["undo"] | {"needs": ["go"]}
    fleet.flow("release", {"first": {}, "build": build, "go": RELEASE["go"] | VALUE, "undo": undo})
    run = fleet.failed("release", "first")
    fleet.finish(f"{run}.build", "v1")
    roll_back(fleet, run, "bob")
    if change == "unknown retrier":
        fleet.backend.service.retry([f"{run}.first", f"{run}.go.1"], "cli")
    else:
        fleet.post("bob", f"workflows/{run}/retry")
    fleet.finish(f"{run}.first")
    fleet.finish(f"{run}.build", "v2" if change == "value" else "v1")
    if change == "rejected":
        fleet.settle()
        fleet.post("boss", f"tasks/{run}/reject")

    assert deciders(fleet, run) == {"": ["ann"], "unknown retrier": ["bob"]}.get(change, [])


@pytest.mark.parametrize(("old", "new"), [("machine@", "other@"), ("bob", "ann")])
def test_the_checker_finds_a_wrong_approval_in_a_new_child_run(fleet: Fleet, old: str, new: str) -> None:
    fleet.flow("machine", STEPS, approval=True)
    fleet.flow("release", RELEASE)
    roll_back(fleet, run := fleet.start("release"), "bob")
    fleet.post("bob", f"workflows/{run}/retry")
    redis, key = fleet.store.redis, fleet.store.keys.history(f"{fleet.child(f'{run}.go.0')}.a")
    fleet.post("ann", f"tasks/{run}/approve")
    entry = str(redis.lindex(key, 0))

    redis.lset(key, 0, entry.replace(old, new))
    assert "approved by api-1/ann" in str(in_store(fleet.backend))
    redis.lset(key, 0, entry)


@pytest.mark.parametrize(("adder", "other"), [("ann", "bob"), ("bob", "ann")])
def test_two_people_add_a_machine_whose_job_has_the_approval(fleet: Fleet, adder: str, other: str) -> None:
    def install(number: int, approver: str, *, ok: bool = True) -> None:
        child = fleet.child(f"{run}.go.{number}")
        assert deciders(fleet, child) == [approver]
        fleet.post(approver, f"tasks/{child}/approve")
        fleet.work(f"{child}.a", ok=ok)
        fleet.settle()

    fleet.backend.leases.release("web3", BOOT)
    fleet.flow("machine", {"a": {}}, approval=True)
    run = fleet.release(atOnce=1, stopAfter=1)
    install(0, "bob", ok=False)
    fleet.post("ann", f"workflows/{run}/retry")
    for number in range(2):
        install(number, "bob")
    fleet.connect("web3")
    fleet.post(adder, f"workflows/{run}/machines", machine="web3")
    install(2, other, ok=False)
    fleet.post(other, f"workflows/{run}/retry")
    install(2, adder)
