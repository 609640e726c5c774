"""Which tasks become guests, and what follows from that."""

from typing import Any

import pytest

from common.clock import SystemClock
from common.domain.term import Term
from common.features.upgrades.versions import FEATURES, STAGE_5_FEATURES
from common.store.scripts import Scripts
from common.strategies.pool import fits, requirements_of
from dts_tools.doctor.history.checker import CheckSettings
from dts_tools.doctor.history.store_scan import RecordPaths, check_all_histories
from stage2_zk.scheduler.scans.pinned import PinnedTaskScan
from stage5_ops.agents.enrollment.operations import Enrollment
from stage5_ops.agents.ownership.operations import MachineOwners
from stage5_ops.automation.jobs.flows.resolver import StepResolver
from stage5_ops.automation.jobs.flows.services import create_kinds
from stage5_ops.automation.jobs.model import Job
from stage5_ops.automation.jobs.operations import StoreJobs
from stage5_ops.automation.jobs.store import JobStore, Writer
from tests.stage5.agents.gateway.rig import Agent
from tests.stage5.agents.ownership.conftest import Teams, start
from tests.stage5.automation.jobs.flows.stepped import workflow

THERE = {"labels": {"dts.agent": "build1"}}


def put(teams: Teams, name: str, steps: dict[str, Any], **fields: Any) -> None:
    teams.store.announce("scheduler s1", [*STAGE_5_FEATURES, *FEATURES], 10**8)
    JobStore(teams.store).put(name, Job.of({"workflow": workflow(steps), **fields}), Writer("test", admin=True))


def run(teams: Teams, steps: dict[str, Any], **fields: Any) -> str:
    put(teams, "shop-job", steps, **fields)
    return str(StoreJobs.on(teams.service).run_job("shop-job", {}, "test")["workflowId"])


def ready(teams: Teams) -> str:
    resolver = StepResolver(teams.store, "m1", create_kinds(teams.store, "m1"))
    while teams.store.promote("leader") or resolver.resolve_due():
        pass
    return "".join(task.task_id for task in teams.store.ready_tasks(1))


def finish(teams: Teams, agent: Agent, **result: Any) -> None:
    task_id = ready(teams)
    assert (teams.assign(task_id, agent), start(agent, task_id)["answer"]) == ("OK", "OK")
    assert agent.end({"taskId": task_id, "attempt": 1, "boot": agent.boot}, **result) == "OK"


@pytest.mark.parametrize("state", ["full", "drained", "quarantined", "off", "drained and off"])
def test_a_task_waits_for_its_own_machine_unless_it_asks_for_a_sandbox_or_fits_none(teams: Teams, state: str) -> None:
    teams.machine("build1", "billing", "shop")
    own = teams.machine("own", "shop", slots=1)
    if state == "full":
        own.running("long", project="shop")
    if state == "quarantined":
        teams.redis.zadd(teams.store.keys.quarantined, {"own": 10**14})
    if "drained" in state:
        teams.service.drain("own", "test")
    if "off" in state:
        teams.redis.delete(teams.store.keys.agent("own"))
    teams.submit("clean", "shop")
    assert "waits for its project's own machine own" in teams.placed()["clean"]
    # Work stealing asks the same question.
    assert not fits(min(teams.live(), key=lambda agent: agent.agent), requirements_of(teams.task("clean")))
    teams.submit("boxed", "shop", sandbox=True)
    teams.submit("pinned", "shop", **THERE)
    assert [task for task, where in teams.placed().items() if where == "build1"] == ["boxed", "pinned"]
    Enrollment.on(teams.service).revoke_agent("own", "test")
    assert teams.placed()["clean"] == "build1"


def test_a_run_says_that_it_was_a_guest_and_the_loan_counts_it(teams: Teams) -> None:
    build1 = teams.machine("build1", "billing", "shop", "web")
    good, bad = (build1.running(name, project="shop") for name in ("good", "bad"))
    assert [loan["tasks"] for loan in MachineOwners.on(teams.admin("billing")).list_loans()] == [2, 0]
    build1.end(good)
    build1.end(bad, status="FAILED", reason="EXIT_CODE", error="exit code 1")
    build1.end(build1.running("own", project="billing"))
    assert [warning.kind for name in ("good", "own") for warning in teams.task(name).warnings] == ["guest"]
    assert "exit code 1; it ran as a guest in a sandbox on build1" in str(teams.task("bad").result)


@pytest.mark.parametrize("source", [{"returns": "json"}, {"returns": "json", "forEach": [1]}, {"job": "shop-child"}])
@pytest.mark.parametrize(
    ("job", "outcome"),
    [
        ({}, ("PENDING", False)),
        ({"hook": {"secret": "shop-hook"}}, ("FAILED", True)),
        ({"hook": {"secret": "shop-hook"}, "anyInput": True}, ("PENDING", True)),
    ],
)
def test_the_value_of_a_guest_is_untrusted(
    teams: Teams, source: dict[str, Any], job: dict[str, Any], outcome: tuple[str, bool]
) -> None:
    build1 = teams.machine("build1", "billing", "shop")
    put(teams, "shop-child", {"inner": {"returns": "json"}})
    run_id = run(teams, {"a": source, "b": {"needs": ["a"], "params": {"tag": {"task": "a"}}}}, **job)
    finish(teams, build1, returnedJson="7")
    ready(teams)
    user = teams.task(f"{run_id}.b")
    assert (user.status, user.trusted) == outcome
    assert [warning.kind for warning in teams.task(f"{run_id}.a" + ".0" * ("forEach" in source)).warnings] == ["guest"]
    report = check_all_histories((teams.redis, teams.store.keys), CheckSettings(0), RecordPaths())
    found = {violation.invariant.name for outcome in report.outcomes for violation in outcome.violations}
    assert not found & {"I29", "I30", "I42"}


@pytest.mark.parametrize("more", [{}, {"sandbox": True}, {"forEach": [1]}])
def test_a_step_of_a_rollouts_child_uses_no_borrowed_machine(teams: Teams, more: dict[str, Any]) -> None:
    teams.machine("build1", "billing", "shop")
    teams.machine("own", "shop")
    put(teams, "shop-child", {"inner": THERE | more})
    run(teams, {"a": {"job": "shop-child", "onEach": True}})
    task_id = ready(teams)
    assert "a rollout needs machines of its own project" in teams.placed()[task_id]


def test_a_rollout_fails_on_a_machine_that_was_given_away_and_lent_back(teams: Teams) -> None:
    teams.machine("own", "shop")
    run(teams, {"a": {"onEach": True}})
    teams.machines.give("own", "billing", "test")
    teams.machines.change("own", "offer", "shop", "test")
    teams.machines.change("own", "accept", "shop", "test")
    task_id = ready(teams)
    teams._placement.refresh()
    teams.store.defer(teams._placement.choose_agents(teams.store.ready_tasks(1))[1], "test", 1)
    scan = PinnedTaskScan(teams.store, Term("test", 1), agents=teams.live, clock=SystemClock(), grace_period=1e-6)
    for _ in range(2):
        scan.step()
    assert teams.task(task_id).status == "FAILED"


def test_only_admins_change_the_files_of_their_step_after_it_was_a_guest(teams: Teams) -> None:
    task_id = run(teams, {"a": {}}) + ".a"
    finish(teams, teams.machine("build1", "billing", "shop"), status="FAILED", reason="EXIT_CODE")
    created_at = teams.task(task_id).created_at
    teams.redis.hset(teams.store.keys.task(task_id), "files", "old")
    scripts = Scripts(teams.redis, teams.store.keys, "stage5_ops.history.bundles.scripts")
    answers = [scripts.call("replace", "test", [], ["new", created_at, admin, task_id]) for admin in "01"]
    assert answers == [["FENCED"], ["OK"]]
