"""A retry never leaves a machine on an old release."""

from typing import Any

import pytest
from click.testing import CliRunner

from common.clock import SystemClock
from common.domain.errors import Rejected
from common.domain.status import Answer
from dts_tools.cli.commands.retry import retry as retry_tasks
from dts_tools.cli.connection import Connection
from tests.stage5.automation.jobs.flows.stepped import ANN, BOB, Flows
from tests.stage5.automation.jobs.flows.test_rollbacks import DEPLOY, MACHINES, UNDO, play, retry

pytestmark = pytest.mark.long

CHECKED: dict[str, Any] = {"check": {}, "undo": {"needs": "check", "when": "failure"}}
INSTALL = {"install": {}, **CHECKED, "check": {"needs": "install"}}
PLAIN = {"onEach": MACHINES, "when": "failure", "undoes": "deploy"}
BOTH_COMMANDS = pytest.mark.parametrize("step", ["", ".deploy.1"])


@pytest.fixture(autouse=True)
def _machines(flows: Flows) -> None:
    for name in MACHINES:
        flows.backend.agent(name)


def warnings(flows: Flows, run: str = "w") -> list[str]:
    return [warning["message"] for warning in (flows.service.workflow(run) or {})["warnings"]]


def retry_command(flows: Flows, run: str, step: str = "") -> str:
    place = Connection(flows.service, SystemClock())
    return CliRunner().invoke(retry_tasks, [run + step], obj=place).output


@pytest.mark.parametrize(("each", "again"), [({"onEach": ["web1"]}, "deploy.0/install "), ({"forEach": [1]}, "")])
def test_only_a_machine_starts_afresh_after_its_own_rollback(flows: Flows, each: dict[str, Any], again: str) -> None:
    flows.put_flow("machine", INSTALL, item={"type": "integer", "default": 1})
    flows.submit({"deploy": each | {"job": "machine"}})
    play(flows, "deploy.0/check")
    assert retry(flows) == again + "deploy.0/check"


def test_a_deeper_rollback_restarts_the_whole_machine(flows: Flows) -> None:
    flows.put_flow("inner", CHECKED)
    flows.put_flow("machine", {"install": {}, "inner": {"job": "inner", "needs": "install"}})
    flows.submit({"deploy": {"onEach": ["web1"], "job": "machine"}})
    for ok in (True, False, True):
        flows.finish(flows.ready()[0], ok=ok)
    assert retry(flows).startswith("deploy.0/install ")


def test_a_child_run_that_is_still_open_does_not_go_on_after_its_rollback(flows: Flows) -> None:
    flows.put_flow("machine", CHECKED | {"wait": {}})
    flows.submit({"deploy": {"onEach": ["web1"], "job": "machine"}})
    flows.finish(check := flows.ready()[0], ok=False)
    flows.finish(undo := flows.ready()[0], ok=False)
    with pytest.raises(Rejected, match="has begun for web1"):
        flows.service.retry([check], ANN)
    assert flows.service.retry([check, undo], ANN) == [Answer.STALE_STATE, Answer.OK]


def test_the_failed_machine_gets_a_new_child_run_after_a_rollback_on_all_machines(flows: Flows) -> None:
    flows.put_flow("two", {"a": {}, "b": {"needs": "a"}})
    flows.submit({"deploy": {"onEach": ["web1"], "job": "two"}, "undo": PLAIN})
    play(flows, "deploy.0/b")
    assert (retry(flows), warnings(flows)) == ("deploy.0/a deploy.0/b", [])


@BOTH_COMMANDS
@pytest.mark.parametrize(
    ("deploy", "failing", "count"), [(DEPLOY, "", 1), (DEPLOY, "deploy.0", 0), ({"shards": 2}, "", 0)]
)
def test_only_a_rollout_warns_of_a_newer_run_on_its_machines(
    flows: Flows, step: str, deploy: dict[str, Any], failing: str, count: int
) -> None:
    flows.put_flow("release", {"deploy": deploy})
    run = flows.run("release")
    play(flows, "deploy.1")
    flows.run("release")
    play(flows, failing)
    for _ in range(2):
        assert retry_command(flows, run, step).count("the newer run release#2") == count
        play(flows, "deploy.1")
    assert sum("the newer run" in warning for warning in warnings(flows, run)) == count


@BOTH_COMMANDS
def test_the_refusal_names_the_rollback_that_awaits_approval(flows: Flows, step: str) -> None:
    flows.put_flow("release", {"deploy": DEPLOY, "undo": UNDO | {"approval": True}})
    run = flows.run("release")
    play(flows, "deploy.1")
    assert "undo waits for an approval" in retry_command(flows, run, step)
    flows.approvals.reject_task(f"{run}.undo.0", BOB)
    flows.settle()
    assert flows.service.retry_workflow(run, ANN) is Answer.OK


def test_a_task_of_a_child_run_is_not_retried_while_that_run_is_being_cancelled(flows: Flows) -> None:
    flows.put_flow("machine", {"install": {}, "serve": {}})
    flows.submit({"deploy": {"job": "machine"}})
    install, serve = flows.ready()
    flows.backend.run(install)
    flows.service.cancel_workflow("w", ANN)
    flows.settle()
    assert flows.store.retry([serve], ANN) == [Answer.STALE_STATE]
