"""A machine that a run has left out gets the same release later."""

import json
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest
from redis import Redis

from common.clock import SystemClock
from common.domain.errors import InvalidWorkflow
from common.domain.ids import IdGenerator
from common.domain.status import Answer, Status
from common.features.audit.entry import AuditQuery
from common.service.store_service import StoreService
from dts_client import Client
from dts_tools.lab.until import until
from stage5_ops.automation.jobs.flows.operations import LeftOutMachines
from stage5_ops.history.archive.moving.mover import Mover
from stage5_ops.history.archive.opening import Archive
from stage5_ops.history.archive.reading.needs import NeedsRestorer
from stage5_ops.history.archive.reading.store import ArchivedStore
from stage5_ops.history.runs.reader import RunReader
from tests.stage5.access.trust.office import MENDED, SHIP
from tests.stage5.agents.joined.servers import Site
from tests.stage5.automation.approvals.conftest import Store, Team
from tests.stage5.automation.jobs.flows.stepped import ANN, BOB, Flows, workflow
from tests.stage5.automation.jobs.rollouts.test_job_on_each import Fleet
from tests.stage5.console.conftest import BOOT
from tests.stage5.history.archive.moving.world import HASH_LEAVES, STUB_LEAVES

WEB: dict[str, Any] = {"onEach": True, "labels": {"role": "web"}}
RELEASE: dict[str, dict[str, Any]] = {
    "build": {"returns": "json"},
    "install": WEB | {"params": {"version": {"task": "build"}}, "atOnce": 1, "stopAfter": 1},
    "migrate": {"needs": ["install"]},
    "restart": WEB | {"needs": ["migrate"]},
    "undo": {"onEach": {"reached": "install"}, "when": "failure", "undoes": "install"},
}


def switch_on(flows: Flows, name: str, role: str = "web") -> None:
    assert flows.backend.leases.take(name, BOOT, 600, {"labels": json.dumps({"role": role})})


def start(flows: Flows, tasks: dict[str, dict[str, Any]] = RELEASE) -> str:
    """Start a run while web2 and web3 are off."""
    for name in ("web1", "web2", "web3"):
        switch_on(flows, name)
    for name in ("web2", "web3"):
        flows.backend.leases.release(name, BOOT)
    flows.put_flow("release", tasks)
    return flows.run("release")


def released(flows: Flows, tasks: dict[str, dict[str, Any]] = RELEASE) -> str:
    run = start(flows, tasks)
    flows.finish_all("1.4")
    switch_on(flows, "web2")
    return run


def add(flows: Flows, run: str, machine: str = "web2", by: str = ANN) -> dict[str, Any]:
    added = LeftOutMachines.on(flows.service).retry_on_machine(run, machine, by)
    assert added
    return added


def statuses(flows: Flows, run: str) -> set[Status | None]:
    """Return the status of a run, as each kind of reader computes it."""
    listed = RunReader(flows.store).page("release", 1).runs[0]
    return {flows.store.workflow_status(run), flows.store.run_states([run])[run].status, listed.status}


def warned_of(flows: Flows, run: str) -> list[str]:
    warnings = flows.store.run_states([run])[run].warnings
    return [warning.message.partition(f"`dts retry {run} --machine ")[2][:-1] for warning in warnings]


@pytest.mark.long
def test_each_machine_gets_the_old_steps_in_order_and_only_once(flows: Flows) -> None:
    run = released(flows)
    flows.put_flow("release", {"other": {}})
    for number, machine in enumerate(("web2", "web3"), 1):
        switch_on(flows, machine)
        assert [add(flows, run, machine)["existed"] for _ in range(2)] == [False, True]
        for step in ("install", "restart"):
            task_id = f"{run}.{step}.{number}"
            assert flows.ready() == [task_id]
            assert flows.task(task_id).spec.labels["dts.agent"] == machine
            assert machine not in warned_of(flows, run)
            flows.finish(task_id)
        assert flows.task(f"{run}.install.{number}").spec.env["PARAM_VERSION"] == "1.4"
    assert add(flows, run)["existed"]
    assert flows.ready() == warned_of(flows, run) == flows.violations() == []
    assert flows.store.workflow_status(run) is Status.SUCCESS


@pytest.mark.long
def test_the_run_fails_everywhere_until_it_has_all_machines_and_then_starts_its_follower(flows: Flows) -> None:
    flows.put_flow("release", RELEASE)
    flows.put_job({"jobId": "announce", "task": {"content": "x"}, "after": {"job": "release"}})
    run = released(flows)
    with pytest.raises(InvalidWorkflow, match=f"dts retry {run} --machine web2"):
        flows.service.retry_workflow(run, ANN)
    assert flows.task(f"{run}.undo.0").attempt == 0
    for machine in ("web2", "web3"):
        assert statuses(flows, run) == {Status.FAILED}
        assert not flows.redis.exists("after:due")
        switch_on(flows, machine)
        add(flows, run, machine)
        flows.finish_all()
    assert statuses(flows, run) == {Status.SUCCESS}
    assert flows.redis.exists("after:due")
    assert not flows.violations()


@pytest.mark.long
@pytest.mark.parametrize("more", [{"allowFailure": True}, {"onlyIf": {"task": "changed"}}], ids=str)
def test_a_machine_is_not_missed_in_a_step_that_may_fail_or_is_skipped(flows: Flows, more: dict[str, Any]) -> None:
    run = start(flows, {"changed": {"returns": "json"}, "deploy": WEB | more})
    flows.finish_all(False)
    assert statuses(flows, run) == {Status.SUCCESS}


@pytest.mark.long
def test_a_drained_machine_is_not_expected(flows: Flows) -> None:
    for name in ("web2", "web3"):
        switch_on(flows, name)
        flows.store.drain(name, ANN)
    run = released(flows)
    assert (statuses(flows, run), warned_of(flows, run)) == ({Status.SUCCESS}, [])


@pytest.mark.long
def test_the_retry_of_a_step_reaches_the_machines_that_its_child_run_has_missed(flows: Flows) -> None:
    flows.put_flow("inner", {"deploy": WEB})
    run = released(flows, {"all": {"job": "inner"}})
    switch_on(flows, "web3")
    assert flows.service.retry_workflow(run, ANN) is Answer.OK
    flows.finish_all()
    assert statuses(flows, run) == {Status.SUCCESS}


@pytest.mark.long
def test_a_failure_rolls_back_only_that_machine_and_starts_no_follower(flows: Flows) -> None:
    flows.put_flow("release", RELEASE)
    for when in ("success", "failure"):
        flows.put_job({"jobId": when, "task": {"content": "x"}, "after": {"job": "release", "when": when}})
    run = released(flows)
    assert flows.redis.delete("after:due", "after:ends")
    add(flows, run)
    flows.finish(f"{run}.install.1", ok=False)
    assert flows.ready() == [f"{run}.undo.1"]
    flows.finish_all()
    assert warned_of(flows, run) == ["web3"]
    with pytest.raises(InvalidWorkflow, match="retry it first"):
        add(flows, run)
    assert flows.service.retry_workflow(run, ANN) is Answer.OK
    assert flows.ready() == [f"{run}.install.1"]
    flows.finish_all()
    assert warned_of(flows, run) == ["web3"]
    assert not flows.redis.exists("after:due")
    assert not flows.violations()


@pytest.mark.long
@pytest.mark.parametrize("job", [{"workflow": workflow({"a": {}})}, {"task": {"content": "./a"}}], ids=["flow", "task"])
def test_a_named_job_keeps_its_revision(flows: Flows, job: dict[str, Any]) -> None:
    flows.put_job({"jobId": "machine", **job})
    run = released(flows, {"deploy": WEB | {"job": "machine"}})
    flows.put_flow("machine", {"newer": {}})
    add(flows, run)
    (spec,) = (flows.task(task_id).spec for task_id in flows.ready())
    assert (spec.content, spec.labels["dts.agent"], spec.env["TASK_MACHINE"]) == ("./a", "web2", "web2")
    flows.finish_all()
    assert warned_of(flows, run) == ["web3"]
    assert not flows.violations()


@pytest.mark.long
@pytest.mark.parametrize(("asker", "approver"), [(ANN, BOB), (BOB, ANN)])
@pytest.mark.parametrize("more", [{}, {"needs": ["build"], "atOnce": 1}, {"job": "machine"}], ids=str)
def test_the_other_person_approves_again(flows: Flows, asker: str, approver: str, more: dict[str, Any]) -> None:
    flows.put_flow("machine", {"a": {}})
    run = start(flows, {"build": {}, "deploy": WEB | {"approval": {}, **more}})
    flows.finish_all()
    flows.approvals.approve_task(f"{run}.deploy.0", BOB)
    flows.finish_all()
    switch_on(flows, "web2")
    add(flows, run, by=asker)
    assert not flows.ready()
    assert "refusal" in flows.approvals.approve_task(f"{run}.deploy.1", asker)
    assert "refusal" not in flows.approvals.approve_task(f"{run}.deploy.1", approver)
    flows.finish_all()
    assert warned_of(flows, run) == ["web3"]
    assert not flows.violations()


def approve_all(flows: Flows) -> None:
    flows.finish_all("1.4")
    while waiting := flows.redis.zrange("approvals:waiting", 0, 0):
        assert "refusal" not in flows.approvals.approve_task(str(waiting[0]), BOB, admin=True)
        flows.finish_all("1.4")


@pytest.mark.long
@pytest.mark.parametrize(("asker", "approver"), [(ANN, BOB), (BOB, ANN)])
@pytest.mark.parametrize("gate", [{"approval": {}}, {"approval": {}, "shards": 2}, {"job": "ask"}], ids=str)
def test_a_gate_asks_once_and_again_after_a_rejection(flows: Flows, asker: str, approver: str, gate: Any) -> None:
    flows.put_flow("ask", {"a": {"approval": {}}})
    run = start(flows, RELEASE | {"gate": gate, "build": {"returns": "json", "needs": ["gate"]}})
    approve_all(flows)
    switch_on(flows, "web2")
    add(flows, run, by=asker)
    assert not flows.ready()
    assert "refusal" not in flows.approvals.reject_task(run, approver)
    assert not flows.ready()
    assert flows.store.workflow_status(run) is Status.CANCELLED
    assert flows.service.retry_workflow(run, asker) is Answer.OK
    assert not flows.ready()
    assert "refusal" in flows.approvals.approve_task(run, asker)
    assert "refusal" not in flows.approvals.approve_task(run, approver)
    flows.finish_all()
    assert flows.task(f"{run}.restart.1").status is Status.SUCCESS
    assert not flows.violations()


@pytest.mark.long
@pytest.mark.parametrize("more", [{}, {"approval": {}}, {"job": "machine"}], ids=str)
def test_the_strictest_gate_counts_but_only_for_steps_behind_it(flows: Flows, more: dict[str, Any]) -> None:
    flows.put_flow("machine", {"a": {}})
    gates: dict[str, Any] = {"a": {"approval": {"role": "admin"}, "needs": ["copy"]}, "b": {"approval": {}}}
    run = start(flows, gates | {"copy": WEB, "deploy": WEB | {"needs": ["a", "b"], **more}})
    approve_all(flows)
    switch_on(flows, "web2")
    add(flows, run)
    flows.finish(f"{run}.copy.1")
    assert not flows.ready()
    assert "refusal" in flows.approvals.approve_task(run, BOB)
    approve_all(flows)
    assert flows.task(f"{run}.deploy.1").status is Status.SUCCESS
    assert not flows.violations()


@pytest.mark.long
def test_refusals_name_their_reason(flows: Flows) -> None:
    run = start(flows)
    with pytest.raises(InvalidWorkflow, match="has not ended"):
        add(flows, run)
    flows.finish_all("1.4")
    switch_on(flows, "web3", role="db")
    reasons = dict.fromkeys(("web1", "agent-1", "web1:tasks"), "not a machine that")
    for machine, why in (reasons | {"web2": "still not connected", "web3": "has no label role=web"}).items():
        with pytest.raises(InvalidWorkflow, match=why):
            add(flows, run, machine)
    assert not flows.ready()


@pytest.mark.long
def test_a_child_run_neither_offers_nor_takes_a_machine(flows: Flows) -> None:
    flows.put_flow("inner", {"deploy": WEB})
    run = released(flows, {"all": {"job": "inner"}})
    assert "deploy did not run on web2" in flows.task(f"{run}.all").result.error
    with pytest.raises(InvalidWorkflow, match="retry it first"):
        add(flows, run)
    with pytest.raises(InvalidWorkflow, match="is a child run"):
        add(flows, str(flows.redis.hget(f"task:{run}.all", "child")))


@pytest.mark.long
def test_a_child_run_that_could_not_start_adds_no_machine(flows: Flows) -> None:
    flows.put_flow("machine", {"a": {}})
    run = released(flows, {"deploy": WEB | {"job": "machine"}})
    flows.put_flow("machine", {"newer": {}})
    flows.redis.hdel("job:machine:revisions", "1", "1:about")
    with pytest.raises(InvalidWorkflow, match="no longer stored"):
        add(flows, run)
    assert warned_of(flows, run) == ["web2", "web3"]


@pytest.mark.long
def test_a_machine_that_has_a_newer_release_does_not_get_the_older_one(flows: Flows) -> None:
    old, new = released(flows), released(flows)
    add(flows, new)
    flows.finish_all()
    with pytest.raises(InvalidWorkflow, match="has got the newer run release#2"):
        add(flows, old)


@pytest.mark.long
def test_a_newer_success_is_named(flows: Flows) -> None:
    old, new = released(flows), released(flows)
    assert "release#2 has succeeded" in add(flows, old)["warnings"][0]
    assert not add(flows, new)["warnings"]


@pytest.mark.long
@pytest.mark.parametrize("stubs_leave", [False, True])
def test_the_run_comes_back_from_the_archive(flows: Flows, local_archive: Archive, stubs_leave: bool) -> None:
    run = released(flows)
    flows.store = store = ArchivedStore(flows.redis, archive=local_archive)
    flows.service = StoreService(store, IdGenerator(SystemClock()))
    mover = Mover(store, local_archive, "m1", STUB_LEAVES if stubs_leave else HASH_LEAVES)
    mover.settle()
    assert not flows.redis.hexists(f"task:{run}.build", "content")
    add(flows, run)
    assert [listed.ref.id for listed in RunReader(store).page("release", 10).runs] == [run]
    for _ in range(4):
        mover.settle()
        NeedsRestorer(store, local_archive).step()
        flows.let_time_pass()
        flows.finish_all()
    Mover(store, local_archive, "m1", STUB_LEAVES).settle()
    assert not flows.redis.hexists(f"task:{run}.install.1", "content")
    assert flows.task(f"{run}.install.1").spec.env["PARAM_VERSION"] == "1.4"
    assert warned_of(flows, run) == ["web3"]


@pytest.mark.long
def test_the_button_and_the_route_need_an_operator_and_are_audited(flows: Flows, redis: Redis, tmp_path: Path) -> None:
    run, team = released(flows), Team(Store(redis), tmp_path)
    with closing(team.api):
        path = f"workflows/{run}/machines"
        assert "Run on web2" not in team.browser("vera").get(f"/workflows/{run}").text
        assert team.call("vera", "POST", path, {"machine": "web2"})[0] == 403
        browser = team.browser("bob")
        assert "Run on web2" in browser.get(f"/workflows/{run}").text
        for machine, text in {"web3": "web3 is still not connected", "web2": "web2 is added"}.items():
            browser.post(f"/{path}", machine=machine)
            assert text in browser.get(f"/workflows/{run}").text
        assert team.call("bob", "POST", path, {"machine": "web2"})[1]["existed"]
        assert team.call("bob", "POST", "workflows/none/machines", {"machine": "web2"})[0] == 404
    assert json.dumps(flows.store.audit_page(AuditQuery())[0]).count("workflow.retry") == 1


def test_only_an_admin_brings_back_an_old_revision_with_secrets(redis: Redis, tmp_path: Path) -> None:
    fleet = Fleet(redis, tmp_path)
    with closing(fleet.api):
        fleet.connect("web1")
        fleet.connect("web2")
        redis.delete("agent:web2")
        fleet.flow("ship", {"go": SHIP | WEB})
        run = fleet.start("ship")
        fleet.work(f"{run}.go.0")
        fleet.flow("ship", {"go": MENDED | WEB})
        fleet.connect("web2")
        assert "ask an admin" in fleet.refused("ann", "POST", f"workflows/{run}/machines", machine="web2")
        fleet.post("root", f"workflows/{run}/machines", machine="web2")
        assert redis.hget(f"task:{run}.go.1", "vouched") == "1"


@pytest.mark.long
def test_the_command_in_the_warning_delivers_the_old_artifact(tmp_path: Path) -> None:
    build = {"content": 'echo "package $$" | tee "$TASK_ARTIFACTS/package"'}
    install = WEB | {"content": 'find -L "$TASK_NEEDS" -name package | xargs cat', "needs": ["build"]}
    with Site(tmp_path) as site, site.start().client() as client:
        site.join("web1", "role=web")
        (late := site.join("web2", "role=web")).stop()
        site.request("POST", "/api/v1/workflows", {"workflowId": "w", "tasks": {"build": build, "install": install}})
        command = client.wait_for_workflow("w", 60)["warnings"][0]["message"].split("`")[1].split()[1:]
        assert site.dts(*command).returncode == 4
        site.wait_for(late.run())
        site.dts(*command).check_returncode()
        assert not client.wait_for_workflow("w", 60)["warnings"]
        assert site.dts("logs", "w.install.1").stdout == site.dts("logs", "w.build").stdout != ""
        assert client.retry_on_machine("w", "web2")["existed"]


@pytest.mark.long
def test_the_commands_name_a_drained_machine_and_its_approval(tmp_path: Path) -> None:
    tasks = {"gate": {"job": "ask"}, "go": WEB | {"content": "true", "needs": ["gate"]}}
    jobs = {"ask": {"a": {"content": "true", "approval": True}}, "r": tasks}
    documents = (json.dumps({"jobId": name, "workflow": {"tasks": steps}}) for name, steps in jobs.items())
    (job := tmp_path / "jobs.yaml").write_text("---\n" + "\n---\n".join(documents))
    with Site(tmp_path) as site:
        site.start().dts("apply", job).check_returncode()
        for name in ("web1", "web2", "db1"):
            site.join(name, f"role={name[:-1]}")
        for name in ("web2", "db1"):
            site.dts("agent", "drain", name).check_returncode()
        token = site.dts("token", "new", "bob", "--role", "operator").stdout.strip()
        started = site.dts("run", "r")
        assert "1 agent without its labels\ngo does not run on web2: drained\n" in started.stderr
        with Client(site.url, token, ca=site.ca or "") as bob:
            run = started.stdout.strip()
            bob.approve(until(lambda: site.dts("workflow", "show", run).stderr.partition("dts approve")[2]).strip())
            assert "were drained: web2\n" in site.dts("workflow", "wait", run).stderr
            site.dts("agent", "resume", "web2").check_returncode()
            assert "only once" in site.dts("workflow", "retry", run, "--machine", "a", "--machine", "web2").stderr
            for command, decide in (
                (["workflow", "retry", run, "--machine", "web2"], bob.reject),
                (["retry", f"{run}.go.1"], bob.reject),
                (["workflow", "retry", run], bob.approve),
            ):
                assert "An approval is needed for go." in site.dts(*command).stderr
                until(lambda: site.request("GET", f"/api/v1/workflows/{run}").json()["waitsForApproval"])
                decide(run)
            assert bob.wait_for_workflow(run, 60)["status"] == "SUCCESS"
        assert "drained" not in site.dts("workflow", "show", run).stderr
