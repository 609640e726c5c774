"""A run takes its machines and revisions when it begins, and uses one revision of each job."""

import json
from typing import Any

import pytest

from common.domain.status import Answer
from common.features.stage5.jobs.revisions import older_revision_notes, retried_runs
from stage5_ops.automation.jobs.flows.beginning import begin_run
from stage5_ops.automation.jobs.flows.followers import Followers
from stage5_ops.automation.jobs.flows.store import StepStore
from tests.stage5.automation.jobs.flows.stepped import ANN, BOB, Flows, workflow
from tests.stage5.automation.jobs.flows.test_retried_rollouts import warnings
from tests.stage5.automation.jobs.flows.test_rollbacks import UNDO, play
from tests.stage5.automation.jobs.flows.test_run_order import put_ordered

pytestmark = pytest.mark.long

DEPLOY: dict[str, Any] = {"onEach": True, "labels": {"role": "web"}}


@pytest.fixture(autouse=True)
def _machines(flows: Flows) -> None:
    label(flows, "web", "web2", "web3")


def label(flows: Flows, role: str, *machines: str) -> None:
    for name in machines:
        flows.backend.agent(name)
        flows.redis.hset(flows.keys.agent(name), "labels", json.dumps({"role": role}))


def in_line(flows: Flows, steps: dict[str, Any]) -> tuple[str, str]:
    """Return the task that has the turn, and a run with these steps that waits for it."""
    put_ordered(flows, {"a": {}})
    first = flows.run("release")
    put_ordered(flows, steps)
    run = flows.run("release")
    flows.settle()
    return f"{first}.a", run


def rounds(flows: Flows) -> list[str]:
    """Run all tasks, and return the machines of those that were ready together."""
    found = []
    while ready := flows.ready():
        specs = [flows.task(task_id).spec for task_id in ready]
        assert all(spec.env.get("TASK_MACHINE") in (None, spec.labels.get("dts.agent")) for spec in specs)
        found.append(" ".join(sorted(spec.labels.get("dts.agent", spec.name) for spec in specs)))
        for task_id in ready:
            flows.finish(task_id)
    assert flows.violations() == []
    return found


@pytest.mark.parametrize("work", [{"startWithin": 600, "lateAfter": 600}, {"job": "steps"}, {"job": "command"}])
@pytest.mark.parametrize(
    ("joining", "expected"), [((), ["web3"]), (("web1", "web4", "web5"), ["web1", "web3 web4", "web5"])]
)
def test_a_run_gets_the_machines_of_its_turn(
    flows: Flows, work: dict[str, Any], joining: tuple[str, ...], expected: list[str]
) -> None:
    flows.put_flow("steps", {"a": {}})
    flows.put_job({"jobId": "command", "task": {"content": "true"}})
    deploy = DEPLOY | work | {"needs": "build", "atOnce": [1, "50%"]}
    first, run = in_line(flows, {"build": {}, "deploy": deploy, "check": {"needs": "deploy"}, "undo": UNDO})
    label(flows, "db", "web2")
    label(flows, "web", *joining)
    flows.finish(first)
    assert rounds(flows) == ["build", *expected, "check"]
    assert (flows.store.workflow_status(run), warnings(flows, run)) == ("SUCCESS", [])
    assert not flows.redis.keys("*group:*") + flows.redis.keys("*:needed") + flows.redis.keys("*:line")


def test_a_new_machine_passes_its_value_on_and_is_rolled_back(flows: Flows) -> None:
    check = {"params": {"all": {"task": "deploy"}}}
    steps = {"deploy": DEPLOY | {"returns": "json"}, "check": check, "undo": UNDO | {"needs": "check"}}
    first, run = in_line(flows, steps)
    label(flows, "web", "web4")
    flows.finish(first)
    for number in range(3):
        flows.finish(f"{run}.deploy.{number}", number)
    assert flows.task(f"{run}.check").spec.env["PARAM_ALL"] == "[0,1,2]"
    flows.finish(f"{run}.check", ok=False)
    assert rounds(flows) == ["web2 web3 web4"]


def test_the_warning_names_the_machine_that_is_off_at_the_turn(flows: Flows) -> None:
    def switch_off(name: str) -> None:
        seen = {"at": "2999-01-01T00:00:00.000Z", "labels": '{"role": "web"}', "stopped": True}
        flows.redis.hset(flows.keys.seen_agents, name, json.dumps(seen))
        flows.redis.delete(flows.keys.agent(name))

    switch_off("web2")
    first, run = in_line(flows, {"deploy": DEPLOY})
    label(flows, "web", "web2")
    switch_off("web3")
    flows.finish(first)
    assert rounds(flows) == ["web2"]
    (warning,) = warnings(flows, run)
    assert warning.endswith(f"`dts retry {run} --machine web3`")
    label(flows, "web", "web3")
    flows.service.retry_on_machine(run, "web3", ANN)
    assert rounds(flows) == ["web3"]


def test_an_approval_and_a_retry_are_for_the_machines_of_the_turn(flows: Flows) -> None:
    first, run = in_line(flows, {"a": {}, "deploy": DEPLOY | {"approval": True}})
    label(flows, "web", "web4")
    flows.finish(first)
    assert play(flows) == "a"
    label(flows, "web", "web5")
    begin_run(flows.store, run, "a-late-manager")
    flows.service.cancel_workflow(run, ANN)
    flows.service.retry_workflow(run, ANN)
    flows.settle()
    flows.approvals.approve_task(f"{run}.deploy.0", BOB)
    assert rounds(flows) == ["web2 web3 web4"]


@pytest.mark.parametrize("machines", [True, ["web3", "web2"]])
def test_a_run_without_its_machines_fails_and_can_be_retried(flows: Flows, machines: Any) -> None:
    deploy = DEPLOY | {"onEach": machines, "needs": "build"}
    first, run = in_line(flows, {"build": {}, "deploy": deploy, "tidy": {"needs": "deploy", "when": "always"}})
    label(flows, "db", "web2", "web3")
    flows.finish(first)
    assert (rounds(flows), flows.store.workflow_status(run), flows.redis.keys("*:line")) == ([], "FAILED", [])
    assert "web2: has no label role=web" in flows.error(f"{run}.deploy.0")
    label(flows, "web", "web2", "web3")
    flows.service.retry_workflow(run, ANN)
    assert rounds(flows) == ["build", "web2 web3", "tidy"]


@pytest.mark.parametrize("when", ["always", "success"])
def test_the_retry_of_a_later_step_alone_does_not_begin_a_run(flows: Flows, when: str) -> None:
    first, run = in_line(flows, {"deploy": DEPLOY, "after": {"needs": "deploy", "when": when}})
    flows.service.cancel_workflow(run, ANN)
    flows.finish(first)
    flows.service.retry([f"{run}.after"], ANN)
    assert rounds(flows) == []
    label(flows, "web", "web4")
    flows.service.retry_workflow(run, ANN)
    assert rounds(flows) == ["web2 web3 web4", "after"]


def test_a_machine_whose_task_was_cancelled_in_line_stays_out(flows: Flows) -> None:
    first, run = in_line(flows, {"deploy": DEPLOY})
    flows.service.cancel([f"{run}.deploy.0"], ANN)
    label(flows, "web", "web1")
    flows.finish(first)
    assert rounds(flows) == ["web1 web3"]


def test_an_ended_task_is_not_removed_with_a_machine(flows: Flows) -> None:
    label(flows, "web", "web1")
    first, run = in_line(flows, {"deploy": DEPLOY})
    flows.service.cancel([f"{run}.deploy.2"], ANN)
    label(flows, "db", "web1")
    flows.finish(first)
    assert flows.error(f"{run}.deploy.0") == "deploy: web1 can't run it any more; start a new run"


def test_a_waiting_child_run_begins_although_a_task_manager_dies(flows: Flows) -> None:
    first, run = in_line(flows, {"deploy": DEPLOY})
    flows.service.cancel_workflow(run, ANN)
    flows.submit({"go": {"job": "release"}})
    flows.finish(first, settle=False)
    assert StepStore(flows.store).take(10).beginning
    label(flows, "web", "web4")
    flows.let_time_pass()
    assert rounds(flows) == ["web2 web3 web4"]


@pytest.mark.parametrize("staging", [{"job": "ship"}, {"job": "middle"}, {"job": "ship", "forEach": ["eu"]}])
def test_all_steps_get_the_revision_of_the_turn(flows: Flows, staging: dict[str, Any]) -> None:
    flows.put_flow("ship", {"old": {}}, item={"default": ""})
    flows.put_flow("middle", {"go": {"job": "ship"}})
    production = {"job": "ship", "needs": "staging", "approval": True}
    first, run = in_line(flows, {"a": {}, "staging": staging | {"needs": "a"}, "production": production})
    flows.put_flow("ship", {"new": {}}, item={"default": ""})
    flows.finish(first)
    flows.put_flow("ship", {"too_late": {}}, item={"default": ""})
    assert rounds(flows) == ["a", "new"]
    flows.approvals.approve_task(f"{run}.production", BOB)
    assert rounds(flows) == ["new"]


@pytest.mark.parametrize("old", [{"task": {"content": "./old"}}, {"workflow": workflow({"old": {}})}])
@pytest.mark.parametrize("many", [DEPLOY | {"atOnce": 1}, {"forEach": ["a", "b", "c"]}])
def test_a_named_command_has_the_revision_and_the_trust_of_the_turn(flows: Flows, old: Any, many: Any) -> None:
    job = {"jobId": "ship", "params": {"item": {"default": ""}}}
    flows.put_job(job | old)
    first, run = in_line(flows, {"go": {"job": "ship", **many}, "check": {"needs": "go"}})
    flows.put_job(job | {"task": {"content": "./new"}}, admin=False)
    label(flows, "web", "web4")
    flows.finish(first)
    assert play(flows) == "go.0 go.1 go.2 check"
    assert {flows.task(f"{run}.go.{number}").spec.content for number in range(3)} == {"./new"}
    assert not any(flows.task(f"{run}.{name}").trust.trusted for name in ("go.0", "check"))


def test_a_run_keeps_its_revisions_if_the_new_ones_do_not_fit(flows: Flows) -> None:
    flows.put_flow("ship", {"old": {}})
    first, run = in_line(flows, {"go": {"job": "ship"}})
    put_ordered(flows, {"a": {}})
    flows.put_flow("ship", {"new": {}}, required={})
    flows.finish(first)
    assert rounds(flows) == ["old"]
    assert warnings(flows, run)[0].startswith("go kept an older revision")


def test_a_run_with_a_cancelled_task_keeps_its_revisions_with_a_warning(flows: Flows) -> None:
    flows.put_flow("ship", {"old": {}})
    first, run = in_line(flows, {"eu": {"job": "ship"}, "us": {"job": "ship"}})
    flows.service.cancel([f"{run}.us"], ANN)
    flows.put_flow("ship", {"new": {}})
    flows.finish(first)
    assert rounds(flows) == ["old"]
    flows.service.retry_workflow(run, ANN)
    assert rounds(flows) == ["old"]
    assert warnings(flows, run)[0].startswith("eu, us kept an older revision")


@pytest.mark.parametrize("new", [{"task": {"content": "./new"}}, {"workflow": workflow({"new": {}})}])
@pytest.mark.parametrize("place", [{}, DEPLOY | {"atOnce": 1, "stopAfter": 1}, {"forEach": ["a"]}])
def test_a_retry_of_a_run_that_never_began_gets_the_newest_revisions(flows: Flows, new: Any, place: Any) -> None:
    flows.put_flow("ship", {"old": {}}, item={"default": ""})
    first, run = in_line(flows, {"go": {"job": "ship", **place}})
    flows.service.cancel_workflow(run, ANN)
    flows.put_job({"jobId": "ship", "params": {"item": {"default": ""}}} | new)
    label(flows, "web", "web4")
    flows.finish(first)
    flows.service.retry_workflow(run, ANN)
    assert [flows.task(task_id).spec.content for task_id in flows.ready()] == ["./new"]
    rounds(flows)
    assert (flows.store.workflow_status(run), warnings(flows, run)) == ("SUCCESS", [])


@pytest.mark.parametrize(("old", "new"), [({"approval": True}, {}), ({}, {"approval": True})])
def test_a_retry_with_a_new_revision_keeps_its_history_and_needs_another_person(
    flows: Flows, old: Any, new: Any
) -> None:
    flows.put_job({"jobId": "ship", "task": {"content": "./old"}} | old)
    first, run = in_line(flows, {"go": {"job": "ship"}})
    flows.service.cancel_workflow(run, ANN)
    flows.service.retry_workflow(run, BOB)
    flows.put_job({"jobId": "ship", "task": {"content": "./new"}} | new)
    flows.finish(first)
    step = f"{run}.go"
    assert [entry["verb"] for entry in flows.store.history(step)] == ["submit", "cancel", "retry", "ask"]
    assert flows.approvals.approve_task(step, BOB)["answer"] is Answer.CONFLICT
    flows.approvals.approve_task(step, "api-1/eve")
    assert (rounds(flows), flows.task(step).spec.content) == (["ship"], "./new")


@pytest.mark.parametrize("after", ["build", "test"])
def test_a_follower_that_ships_an_older_build_gets_a_warning(flows: Flows, after: str) -> None:
    flows.put_job({"jobId": "build", "task": {"content": "true"}})
    flows.put_job({"jobId": "test", "task": {"content": "true"}, "after": {"job": "build"}})
    flows.put_job({"jobId": "ship", "workflow": workflow({"deploy": DEPLOY}), "after": {"job": after}})
    slow, fast = (flows.backend.run(flows.run("build")) for _ in range(2))
    for build in (fast, slow):
        flows.backend.ends(build)
        for _ in range(2):
            Followers(flows.store, "manager-1").step()
            rounds(flows)
    late, early = flows.store.workflow_ids(2)
    (warning,) = warnings(flows, late)
    assert "it ran on web2, web3 after the newer run build#2" in warning
    assert warnings(flows, early) == []
    flows.redis.hdel(flows.keys.workflow(late), "warnings")
    assert {violation[:3] for violation in flows.violations()} == {"I46"}


def test_one_decision_covers_the_retry_of_an_older_revision(flows: Flows) -> None:
    steps = {"deploy": DEPLOY | {"approval": True}, "check": {"needs": "deploy"}, "undo": UNDO | {"needs": "check"}}
    flows.put_flow("release", steps)
    run = flows.run("release")
    flows.approvals.approve_task(f"{run}.deploy.0", BOB)
    play(flows, "deploy.0")
    flows.put_flow("release", steps | {"more": {}})
    assert flows.service.retry_workflow(run, ANN) is Answer.OK
    assert flows.ready() == []
    flows.approvals.approve_task(f"{run}.deploy.0", BOB)
    assert play(flows, "check", "undo.1") == "deploy.0 deploy.1 check undo.0 undo.1"
    flows.service.retry([f"{run}.undo.1"], ANN)
    assert flows.ready() == []
    flows.approvals.approve_task(f"{run}.undo.1", BOB)
    assert play(flows) == "undo.1"
    flows.service.retry_workflow(run, ANN)
    assert flows.ready() == []
    flows.approvals.approve_task(f"{run}.deploy.0", BOB)
    assert play(flows, "check", "undo.1") == "deploy.0 deploy.1 check undo.0 undo.1"
    flows.service.retry([f"{run}.undo.1"], ANN)
    assert flows.ready() == []
    assert flows.violations() == []


def test_the_approval_of_a_step_covers_a_child_run_in_which_a_task_was_retried_alone(flows: Flows) -> None:
    flows.put_flow("ship", {"a": {}, "b": {}})
    flows.put_flow("release", {"go": {"job": "ship", "approval": True}})
    run = flows.run("release")
    flows.settle()
    flows.approvals.approve_task(f"{run}.go", BOB)
    alone, other = flows.ready()
    flows.finish(alone, ok=False)
    flows.service.retry([alone], ANN)
    flows.approvals.approve_task(alone, BOB)
    flows.finish(alone)
    flows.finish(other, ok=False)
    flows.service.retry_workflow(run, ANN)
    assert flows.ready() == []
    flows.approvals.approve_task(f"{run}.go", BOB)
    assert rounds(flows) == ["b"]


@pytest.mark.parametrize("had_turn", [False, True])
def test_a_retry_announces_an_older_revision_only_if_its_run_has_begun(flows: Flows, had_turn: bool) -> None:
    flows.put_job({"jobId": "ship", "task": {"content": "./old"}})
    first, run = in_line(flows, {"build": {}, "go": {"job": "ship", "needs": ["build"]}})
    if had_turn:
        flows.finish(first)
        flows.settle()
        flows.finish(f"{run}.build")
    flows.service.cancel_workflow(run, ANN)
    flows.put_job({"jobId": "ship", "task": {"content": "./new"}})
    service: Any = flows.service
    parts = retried_runs(service.workflow_steps(run), service.document, service.workflow_steps)
    assert len(older_revision_notes(parts, service.job)) == had_turn


def test_a_run_whose_rollback_was_cancelled_in_line_does_not_ignore_a_new_machine(flows: Flows) -> None:
    first, run = in_line(flows, {"deploy": DEPLOY, "undo": UNDO})
    flows.store.cancel([f"{run}.undo.0", f"{run}.undo.1"], ANN)
    label(flows, "web", "web1")
    flows.finish(first)
    assert rounds(flows) == []
    assert "web1 can't be added; start a new run" in flows.error(f"{run}.deploy.0")
