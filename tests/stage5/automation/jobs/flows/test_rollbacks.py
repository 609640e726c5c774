"""`onEach: {reached: STEP}`, and the retry of a run that was rolled back."""

from typing import Any

import pytest

from common.domain.errors import InvalidTask, InvalidWorkflow
from common.domain.status import Answer
from dts_tools.cli.workflows import print_agents
from tests.stage5.automation.jobs.flows.stepped import ANN, BOB, Flows

pytestmark = pytest.mark.long

MACHINES = ["web3", "web1", "web2"]
DEPLOY = {"onEach": MACHINES, "atOnce": 1, "stopAfter": 1}
WAVES = {"atOnce": [1, 2], "stopAfter": None}
UNDO = {"onEach": {"reached": "deploy"}, "when": "failure", "undoes": "deploy"}


@pytest.fixture(autouse=True)
def _machines(flows: Flows) -> None:
    for name in MACHINES:
        flows.backend.agent(name)


def play(flows: Flows, *failing: str) -> str:
    """Run all tasks, and return their names in order. A task of a child run has a name like deploy.0/install."""
    names = []
    while ready := flows.ready():
        run = flows.task(ready[0]).workflow
        parent = flows.redis.hget(flows.keys.workflow(run), "parent")
        name = ready[0].removeprefix(f"{run}.")
        names.append(f"{parent!s}/{name}".removeprefix("w.") if parent else name)
        flows.finish(ready[0], ok=names[-1] not in failing)
    assert flows.violations() == []
    return " ".join(names)


def retry(flows: Flows, *failing: str) -> str:
    assert flows.service.retry_workflow("w", ANN) is Answer.OK
    return play(flows, *failing)


@pytest.mark.parametrize("turns", [{}, {"atOnce": "50%"}])
def test_each_retry_redoes_the_machines_that_were_rolled_back(flows: Flows, turns: dict[str, Any]) -> None:
    flows.submit({"undo": UNDO | turns, "deploy": DEPLOY})
    assert play(flows, "deploy.1") == "deploy.0 deploy.1 undo.0 undo.1"
    assert [flows.task(f"w.undo.{number}").spec.labels["dts.agent"] for number in range(3)] == MACHINES
    assert flows.error("w.undo.2") == "skipped: w.deploy.2 never began"
    assert retry(flows, "deploy.0", "undo.0") == "deploy.0 undo.0"
    assert retry(flows) == "deploy.0 deploy.1 deploy.2"
    assert flows.store.workflow_status("w") == "SUCCESS"


def test_child_runs_begin_at_their_first_step_after_a_rollback(flows: Flows) -> None:
    flows.put_flow("two", {"a": {}, "b": {"needs": "a"}})
    flows.submit({"deploy": DEPLOY | {"job": "two", "atOnce": [1, 2]}, "undo": UNDO | {"job": "two"}})
    assert play(flows, "deploy.0/b", "undo.0/b") == "deploy.0/a deploy.0/b undo.0/a undo.0/b"
    assert retry(flows, "deploy.0/b") == "deploy.0/a deploy.0/b undo.0/a undo.0/b"
    assert len(retry(flows, "deploy.2/b").split()) == 12
    assert sorted(retry(flows).split()) == [f"deploy.{number}/{step}" for number in range(3) for step in "ab"]
    assert flows.store.workflow_status("w") == "SUCCESS"


@pytest.mark.parametrize("starts", [True, False])
def test_a_machine_is_reached_when_a_task_at_any_depth_starts(flows: Flows, starts: bool) -> None:
    flows.put_flow("inner", {"a": {"forEach": [1]}})
    flows.put_flow("outer", {"inner": {"job": "inner"}})
    flows.submit({"deploy": DEPLOY | {"job": "outer"}, "undo": UNDO})
    (task_id,) = flows.ready()
    if starts:
        flows.finish(task_id, ok=False)
    else:
        flows.store.abandon([(task_id, "web3")], "leader", 1)
    assert (play(flows), flows.store.workflow_status("w")) == ("undo.0" if starts else "", "FAILED")


def test_the_rollback_waits_for_the_machines_that_still_run(flows: Flows) -> None:
    flows.submit({"deploy": DEPLOY | {"atOnce": 2}, "undo": UNDO})
    flows.settle()
    running = flows.backend.run("w.deploy.1", "web1")
    assert play(flows, "deploy.0") == "deploy.0"
    flows.backend.ends(running)
    assert play(flows) == "undo.0 undo.1"


@pytest.mark.parametrize("deploy", [DEPLOY, {"forEach": [1, 2, 3], "atOnce": 1, "stopAfter": 1}, DEPLOY | WAVES])
def test_a_task_that_would_be_skipped_again_is_not_retried(flows: Flows, deploy: dict[str, Any]) -> None:
    flows.submit({"deploy": deploy})
    assert play(flows, "deploy.0") == "deploy.0"
    with pytest.raises(InvalidTask, match=r"`dts retry w\.deploy\.0`"):
        flows.service.retry(["w.deploy.2"], ANN)
    assert flows.service.retry(["w.deploy.1", "w.deploy.2"], ANN) == [Answer.STALE_STATE] * 2
    assert flows.service.retry(["w.deploy.2", "w.deploy.0"], ANN) == [Answer.OK] * 2
    assert play(flows) == "deploy.0 deploy.1 deploy.2"


def test_the_command_names_no_machines_for_a_rollback(flows: Flows, capsys: pytest.CaptureFixture[str]) -> None:
    (run,) = flows.store.workflows([flows.submit({"deploy": DEPLOY, "undo": UNDO})])
    assert run
    print_agents(run.each)
    assert capsys.readouterr().err.splitlines()[-1] == "undo runs only on agents that deploy reaches"


def test_nothing_is_rolled_back_after_a_failed_build(flows: Flows) -> None:
    flows.submit({"build": {}, "deploy": DEPLOY | {"needs": "build"}, "undo": UNDO})
    assert play(flows, "build") == "build"


def test_the_steps_between_a_rollout_and_a_failed_check_run_again(flows: Flows) -> None:
    later: dict[str, Any] = {"warm": {"needs": "deploy", "forEach": [1]}, "check": {"needs": "warm"}}
    flows.submit(
        {"build": {}, "deploy": {"onEach": ["web1"], "needs": "build"}, **later, "undo": UNDO | {"needs": "check"}}
    )
    assert play(flows, "check") == "build deploy.0 warm.0 check undo.0"
    assert retry(flows) == "deploy.0 warm.0 check"


def test_a_retry_of_the_rollback_releases_nothing_and_one_of_a_machine_redoes_all(flows: Flows) -> None:
    flows.submit({"deploy": DEPLOY, "undo": UNDO})
    play(flows, "deploy.1", "undo.0")
    flows.service.retry(["w.undo.0"], ANN)
    assert flows.ready() == ["w.undo.0"]
    assert flows.service.retry(["w.deploy.1"], ANN) == [Answer.STALE_STATE]
    flows.service.cancel(["w.undo.0"], ANN)
    flows.service.retry(["w.deploy.1"], ANN)
    assert play(flows) == "deploy.0 deploy.1 deploy.2"


def test_a_machine_whose_last_rollback_never_began_is_not_redone(flows: Flows) -> None:
    flows.submit({"deploy": DEPLOY, "undo": UNDO})
    play(flows, "deploy.1")
    flows.service.retry_workflow("w", ANN)
    flows.service.cancel(["w.undo.0"], ANN)
    assert play(flows, "deploy.1") == "deploy.0 deploy.1 undo.1"
    assert retry(flows) == "deploy.1 deploy.2"


@pytest.mark.parametrize(
    ("fields", "first", "second"),
    [({"onEach": MACHINES}, " undo.2", ""), ({}, "", ""), ({"when": "always"}, "", " undo.0 undo.1 undo.2")],
)
def test_other_clean_ups_undo_nothing(flows: Flows, fields: dict[str, Any], first: str, second: str) -> None:
    flows.submit({"deploy": DEPLOY, "undo": UNDO | {"needs": "deploy", "undoes": []} | fields})
    assert play(flows, "deploy.1") == "deploy.0 deploy.1 undo.0 undo.1" + first
    assert retry(flows) == "deploy.1 deploy.2" + second


def test_the_machines_that_are_redone_need_a_new_approval(flows: Flows) -> None:
    flows.put_flow("release", {"deploy": DEPLOY | {"approval": {"within": "1h"}}, "undo": UNDO})
    run = flows.run("release")
    for _ in range(2):
        assert flows.ready() == []
        flows.approvals.approve_task(f"{run}.deploy.0", BOB)
        assert play(flows, "deploy.1") == "deploy.0 deploy.1 undo.0 undo.1"
        flows.service.retry_workflow(run, ANN)


@pytest.mark.parametrize(
    ("fields", "error"),
    [
        ({"onEach": {"reached": "delpoy"}}, "onEach.reached: there is no task 'delpoy'"),
        ({"onEach": {"reached": "build"}}, "onEach.reached: build does not choose machines"),
        ({"onEach": {"reached": "deploy", "at": "/a"}}, "onEach.at"),
        ({"when": "success"}, "write `when: failure`"),
        ({"atOnce": [1, 2]}, "atOnce: can't be a list"),
        ({"labels": {"role": "db"}}, "web3: has no label role=db"),
    ],
)
def test_a_rollback_that_could_not_run_is_refused(flows: Flows, fields: dict[str, Any], error: str) -> None:
    with pytest.raises(InvalidWorkflow, match=error):
        flows.submit({"build": {}, "deploy": DEPLOY, "undo": UNDO | {"undoes": None} | fields})
