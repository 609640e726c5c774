"""An older run of a job never silently undoes a newer one."""

import json
from typing import Any

import pytest

from common.clock import SystemClock
from common.domain.errors import Rejected
from common.domain.result import Reason, failure
from common.domain.status import Answer
from dts_tools.cli.approval_notes import ApprovalNotes
from dts_tools.cli.connection import TaskConnection
from dts_tools.doctor.history.reader import TaskRecordsReader
from dts_tools.doctor.history.run_order import RunOrderCheck
from stage5_ops.automation.jobs.flows.followers import Followers
from stage5_ops.automation.jobs.mistakes import mistakes_in
from stage5_ops.automation.jobs.model import Job
from stage5_ops.hosting.backup.store.hold import HoldControl
from tests.stage5.automation.jobs.flows.stepped import ANN, BOB, ROOT, Flows, workflow
from tests.stage5.automation.jobs.flows.test_retried_rollouts import warnings
from tests.stage5.automation.jobs.flows.test_rollbacks import UNDO, play
from tests.support.store_clock import next_millisecond

pytestmark = pytest.mark.long

DEPLOY: dict[str, Any] = {"onEach": ["web1", "web2"], "atOnce": 1, "stopAfter": 1}
RELEASE: dict[str, Any] = {"build": {}, "deploy": DEPLOY | {"needs": "build"}, "undo": UNDO}
NO_CWD = failure(Reason.SPAWN_ERROR, "cwd: it does not exist")


@pytest.fixture(autouse=True)
def _machines(flows: Flows) -> None:
    for name in DEPLOY["onEach"]:
        flows.backend.agent(name)


def put_ordered(flows: Flows, tasks: dict[str, Any], job_id: str = "release", **fields: Any) -> None:
    flows.put_job({"jobId": job_id, "oneAtATime": True, "workflow": workflow(tasks), **fields})


def order(flows: Flows, *failing: str) -> str:
    """Run all tasks, those of newer runs first, and return the numbers of their runs."""
    numbers = ""
    while ready := [(job.number, task_id) for task_id in flows.ready() if (job := flows.task(task_id).job)]:
        number, task_id = max(ready)
        flows.finish(task_id, ok=task_id not in failing)
        numbers += str(number)
    assert flows.violations() == []
    return numbers


def test_runs_wait_in_order_for_the_rollback_and_name_the_run_before_them(flows: Flows) -> None:
    put_ordered(flows, RELEASE)
    first, second, _ = (flows.run("release") for _ in range(3))
    assert "waits for the run release#1" in flows.store.waiting(f"{second}.build")
    assert (flows.service.workflow(second) or {})["tasks"][0]["behind"] == "release#1"
    assert order(flows, f"{first}.deploy.1") == "11111222333"
    assert not flows.redis.keys("*:line")


def test_a_retry_waits_and_goes_before_newer_runs(flows: Flows, capsys: pytest.CaptureFixture[str]) -> None:
    put_ordered(flows, {"a": {}})
    first, *_ = (flows.run("release") for _ in range(3))
    flows.finish(f"{first}.a", ok=False)
    flows.service.retry([f"{first}.a"], ANN)
    ApprovalNotes(TaskConnection(flows.service, SystemClock())).of_retry(first)
    assert "It waits for release#2" in capsys.readouterr().err
    assert order(flows) == "213"


def test_deleting_a_job_cancels_its_waiting_runs_and_a_retry_still_waits_for_its_turn(flows: Flows) -> None:
    put_ordered(flows, {"a": {}, "b": {"needs": "a"}, "tidy": {"needs": "b", "when": "always"}})
    first, second, _ = (flows.run("release") for _ in range(3))
    flows.finish(f"{first}.a")
    flows.jobs.delete_job("release", ROOT)
    flows.service.retry_workflow(second, ANN)
    assert order(flows) == "11222"


@pytest.mark.parametrize("deploy", [DEPLOY, DEPLOY | {"job": "machine"}, {"job": "rollout"}])
def test_a_retry_that_waited_for_a_newer_run_warns_its_approver(flows: Flows, deploy: dict[str, Any]) -> None:
    flows.put_flow("machine", {"a": {}})
    flows.put_flow("rollout", {"a": DEPLOY})
    put_ordered(flows, {"deploy": deploy | {"approval": True}})
    first, second = (flows.run("release") for _ in range(2))
    step = "deploy.0" if "onEach" in deploy else "deploy"
    flows.settle()
    flows.approvals.approve_task(f"{first}.{step}", BOB)
    while ready := flows.ready():
        flows.finish(ready[0], ok=False)
    flows.service.retry_workflow(first, ANN)
    flows.approvals.approve_task(f"{second}.{step}", BOB)
    flows.finish_all()
    assert "the newer run release#2 has reached its machines" in warnings(flows, first)[0]
    assert warnings(flows, second) == []


def test_a_machine_that_is_added_later_waits(flows: Flows) -> None:
    put_ordered(flows, {"deploy": {"onEach": True}})
    flows.redis.sadd(flows.keys.drained, "web2")
    first = flows.run("release")
    flows.finish_all()
    flows.redis.srem(flows.keys.drained, "web2")
    second = flows.run("release")
    flows.service.retry_on_machine(first, "web2", ANN)
    assert {flows.task(task_id).workflow for task_id in flows.ready()} == {second}
    assert order(flows) == "2221"
    assert "it ran on web2 after" in warnings(flows, first)[0]


def test_a_cancelled_run_keeps_the_turn_until_the_command_of_its_child_has_ended(flows: Flows) -> None:
    flows.put_flow("machine", {"a": {}})
    put_ordered(flows, {"inner": {"job": "machine"}})
    first, second, third = (flows.run("release") for _ in range(3))
    running = flows.backend.run(flows.ready()[0])
    for run in (second, first):
        flows.service.cancel_workflow(run, ANN)
    assert flows.ready() == []
    flows.backend.ends(running)
    flows.finish_all()
    assert flows.store.workflow_status(third) == "SUCCESS"
    flows.service.retry_workflow(second, ANN)
    assert order(flows) == "3"


def test_a_run_asks_for_its_approval_when_it_has_the_turn(flows: Flows) -> None:
    put_ordered(flows, {"a": {}, "b": {}}, approval=True)
    runs = [flows.run("release") for _ in range(2)]
    for run in runs:
        flows.settle()
        assert [other for other in runs if (flows.service.workflow(other) or {})["waitsForApproval"]] == [run]
        flows.approvals.approve_task(f"{run}.a", BOB)
        assert play(flows) == "a b"


def test_a_run_from_before_the_field_is_waited_for(flows: Flows) -> None:
    flows.put_flow("release", {"a": {}})
    flows.run("release")
    put_ordered(flows, {"a": {}})
    flows.run("release")
    numbers = order(flows)
    flows.let_time_pass()
    assert numbers + order(flows) == "12"


def test_followers_take_turns(flows: Flows) -> None:
    flows.put_flow("build", {"a": {}})
    put_ordered(flows, {"a": {}, "b": {"needs": "a"}}, after={"job": "build"})
    for _ in range(2):
        flows.finish(f"{flows.run('build')}.a")
        Followers(flows.store, "manager-1").step()
    assert order(flows) == "1122"


def test_child_runs_take_turns(flows: Flows) -> None:
    put_ordered(flows, {"a": {}, "b": {"needs": "a"}})
    flows.submit({"deploy": {"onEach": ["web1", "web2"], "job": "release"}})
    assert order(flows) == "1122"


def test_the_runs_of_a_single_command_take_turns(flows: Flows) -> None:
    job = {"jobId": "backup", "task": {"content": "true"}}
    flows.put_job(job)
    first = flows.run("backup")
    flows.put_job(job | {"oneAtATime": True})
    second, third, _ = (flows.run("backup") for _ in range(3))
    assert "waits for the run backup#1" in flows.store.waiting(second)
    flows.service.cancel([third], ANN)
    flows.finish(first, ok=False)
    flows.service.retry([first], ANN)
    assert order(flows) == "214"
    assert not flows.redis.keys("*:line")


@pytest.mark.parametrize("many", [{"forEach": ["a", "b"]}, {"onEach": ["web1", "web2"], "atOnce": 2}])
def test_a_single_command_takes_turns_as_a_step_once_it_could_start(flows: Flows, many: dict[str, Any]) -> None:
    job = {"jobId": "backup", "params": {"item": {"default": ""}}, "task": {"content": "true"}, "oneAtATime": True}
    flows.put_job(job)
    put_ordered(flows, {"a": {}, "b": {"job": "backup", "needs": "a", **many}})
    run, alone = flows.run("release"), flows.run("backup")
    flows.finish(f"{run}.a")
    for task_id in (alone, f"{run}.b.0", f"{run}.b.1"):
        assert flows.ready() == [task_id]
        flows.finish(task_id)
    assert (flows.store.workflow_status(run), flows.violations()) == ("SUCCESS", [])


def test_the_checker_finds_single_commands_that_overlap(flows: Flows) -> None:
    flows.put_job({"jobId": "backup", "task": {"content": "true"}})
    for run in [flows.run("backup") for _ in range(2)]:
        flows.backend.run(run)
        flows.redis.hset(flows.keys.task(run), "inLineSince", "2000-01-01T00:00:00.000Z")
    next_millisecond(flows.redis)
    assert {violation[:3] for violation in flows.violations()} == {"I45"}


def test_the_checker_puts_no_runs_in_one_line_that_leave_the_store_during_the_check(flows: Flows) -> None:
    job = {"jobId": "pay", "params": {"region": {"default": "eu"}}, "task": {"content": "true"}}
    flows.put_job(job | {"schedule": {"cron": "0 2 1 1 *"}})
    runs = [flows.run("pay", region=region) for region in ("eu", "us")]
    for run in runs:
        flows.backend.run(run)
    next_millisecond(flows.redis)
    reader = TaskRecordsReader(flows.redis, flows.keys)
    check = RunOrderCheck(reader.fields, reader.now())
    for life in reader.all():
        check.note(life)
    for run in runs:
        # The stub that the archive leaves has the job and the number of a run, but not its line.
        assert flows.redis.hdel(flows.keys.task(run), "inLine", "inLineSince", "jobParams") == 3
    assert list(check.violations()) == []


def test_runs_that_would_wait_for_each_other_end(flows: Flows) -> None:
    put_ordered(flows, {"a": {}}, "two")
    put_ordered(flows, {"a": {}, "b": {"job": "two", "needs": "a"}}, "one")
    runs = [flows.run("one")]
    put_ordered(flows, {"a": {}}, "one")
    put_ordered(flows, {"b": {"job": "one"}}, "two")
    runs.append(flows.run("two"))
    flows.finish_all()
    assert [flows.store.workflow_status(run) for run in runs] == ["FAILED", "SUCCESS"]


@pytest.mark.parametrize("deploy", [DEPLOY, DEPLOY | {"job": "machine"}, {"job": "rollout"}])
def test_with_overlap_the_slower_release_gets_a_warning(flows: Flows, deploy: dict[str, Any]) -> None:
    flows.put_flow("machine", {"a": {}})
    flows.put_flow("rollout", {"a": DEPLOY})
    put_ordered(flows, {"build": {}, "deploy": deploy | {"needs": "build"}}, oneAtATime=False)
    first = flows.run("release")
    build, second = flows.backend.run(f"{first}.build"), flows.run("release")
    flows.finish_all()
    flows.backend.ends(build)
    play(flows)
    (warning,) = warnings(flows, first)
    assert "it ran on web1, web2 after the newer run release#2" in warning
    assert warnings(flows, second) == []
    flows.redis.hdel(flows.keys.workflow(first), "warnings")
    assert {violation[:3] for violation in flows.violations()} == {"I46"}


def test_a_command_that_a_newer_run_overtakes_gets_the_warning(flows: Flows) -> None:
    put_ordered(flows, {"deploy": {"onEach": ["web1"]}}, oneAtATime=False)
    runs = [flows.run("release") for _ in range(2)]
    slow = flows.backend.run(f"{runs[0]}.deploy.0", "web1")
    next_millisecond(flows.redis)
    flows.finish_all()
    next_millisecond(flows.redis)
    flows.backend.ends(slow)
    assert "it ran on web1 after" in warnings(flows, runs[0])[0]
    for run in runs:
        flows.redis.hset(flows.keys.workflow(run), "inLineSince", "2000-01-01T00:00:00.000Z")
    assert {violation[:3] for violation in flows.violations()} == {"I45"}


@pytest.mark.parametrize("undo", [UNDO, UNDO | {"onEach": ["web1"], "needs": "deploy"}])
@pytest.mark.parametrize("failing", ["", "undo.0"])
def test_an_expired_retry_rolls_nothing_back(flows: Flows, undo: dict[str, Any], failing: str) -> None:
    flows.put_flow("release", {"deploy": DEPLOY | {"approval": True}, "undo": undo})
    run = flows.run("release")
    flows.settle()
    flows.approvals.approve_task(f"{run}.deploy.0", BOB)
    assert play(flows, "deploy.0", failing) == "deploy.0 undo.0"
    flows.service.retry_workflow(run, ANN)
    flows.settle()
    key = flows.keys.task(f"{run}.deploy.0")
    request = json.loads(str(flows.redis.hget(key, "approval")))
    flows.redis.hset(key, "approval", json.dumps(request | {"until": request["askedAt"]}))
    flows.let_time_pass()
    assert (flows.ready(), flows.store.workflow_status(run)) == ([], "FAILED")


@pytest.mark.parametrize(("ran_before", "undone"), [(False, "undo.0"), (True, "undo.0 undo.1")])
def test_a_command_that_could_not_start_is_not_rolled_back(flows: Flows, ran_before: bool, undone: str) -> None:
    flows.submit({"deploy": DEPLOY | {"retries": 1, "retryDelay": 0}, "undo": UNDO})
    flows.finish("w.deploy.0")
    for result in (failure(Reason.EXIT_CODE, "exit code 1", exit_code=1) if ran_before else NO_CWD, NO_CWD):
        flows.backend.ends(flows.backend.run(flows.ready()[0], "web2"), result)
    assert play(flows) == undone


def test_only_an_unfinished_rollout_gets_a_warning_from_a_restore(flows: Flows) -> None:
    flows.put_flow("release", RELEASE)
    ended = flows.run("release")
    flows.finish_all()
    unfinished, plain, hold = flows.run("release"), flows.submit({"a": {}}), HoldControl(flows.store)
    hold.begin_restore("r", "2026-01-01T00:00:00.000Z")
    assert (hold.end_restore("r", led=True), hold.resume()) == (Answer.OK, Answer.OK)
    flows.finish_all()
    assert "unfinished in a restored backup" in warnings(flows, unfinished)[0]
    assert warnings(flows, ended) == warnings(flows, plain) == []


@pytest.mark.parametrize("field", [{}, {"oneAtATime": True}, {"oneAtATime": False}])
@pytest.mark.parametrize("steps", [RELEASE, {"deploy": {"onEach": True, "limits": {"release": 1}}}])
def test_a_rollout_needs_no_advice_and_is_stored_as_written(field: dict[str, bool], steps: dict[str, Any]) -> None:
    job = Job.of(Job.of({"workflow": workflow(steps), **field}).document())
    assert list(mistakes_in(job)) == []
    assert job.document().keys() == {"workflow", *field}


def test_the_field_inside_the_workflow_is_refused_with_its_place() -> None:
    with pytest.raises(Rejected, match="write 'oneAtATime' at the top level"):
        Job.of({"workflow": workflow(RELEASE) | {"oneAtATime": True}})
