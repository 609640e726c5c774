"""Runs that succeed with a loss: what is stored, what people see, and who gets a message."""

import json
from collections.abc import Iterator
from contextlib import closing
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from redis import Redis

from common.clock import SystemClock
from common.domain.attempt import Attempt, FinishedAttempt, LogChunk, decode_finished, encode_finished
from common.domain.ids import IdGenerator
from common.domain.result import NOT_STARTED, Reason, Result, TerminationProof, failure, success
from common.features.schedules.operations import StoreSchedules
from common.features.stage5.run_warnings import ARTIFACT_DROPPED
from common.features.workflows.operations import StoreWorkflows
from common.store.base import Limits
from common.store.tasks import TaskStore
from common.text.phrases import find_phrase
from dts_client.task import task_of
from dts_tools.cli.views.schedule import result_of
from stage5_ops.agents.secrets.results import ResultMasker
from stage5_ops.automation.notifications.delivery.formats import message_lines
from stage5_ops.automation.notifications.planner import NotificationPlanner
from stage5_ops.base.agent_api.conversion import end_from_wire, end_to_wire
from stage5_ops.history.archive.moving.mover import Mover
from stage5_ops.history.archive.opening import Archive
from stage5_ops.history.archive.reading.store import ArchivedStore
from stage5_ops.history.runs.reader import RunReader
from tests.stage5.agents.gateway.rig import Rig
from tests.stage5.automation.approvals.conftest import ANN, Store, Team, steps
from tests.stage5.history.archive.moving.world import HASH_LEAVES, STUB_LEAVES

pytestmark = pytest.mark.long

OPS, TEAM = "https://example.com/ops", "https://example.com/team"
DROPPED = success().warn(ARTIFACT_DROPPED, "<dump>.sql was not kept")
LEFT_OUT = "deploy did not run on web2, because that agent was not connected"
ADVISED = LEFT_OUT + ". When it is back, run `dts retry {} --machine web2`"
MAY_MISS = {"onEach": True, "allowFailure": True}
IDS = IdGenerator(SystemClock())


class Company(Store):
    def __init__(self, redis: Redis) -> None:
        super().__init__(redis)
        self.schedules, self._read = StoreSchedules.on(self.service), set[str]()

    def switched_off(self, name: str, **labels: str) -> None:
        assert self.leases.take(name, f"boot-{name}", 600, {"labels": json.dumps(labels)})
        self.leases.release(name, f"boot-{name}")

    def work(self, result: Result | None = None) -> None:
        while ready := self.ready():
            self.ends(self.run(ready[0]), result)

    def messages(self, workflow_id: str) -> list[str]:
        workflow = StoreWorkflows.on(self.service).workflow(workflow_id)
        assert workflow
        return [warning["message"] for warning in workflow["warnings"]]

    def sent(self) -> list[tuple[str, str]]:
        """Return the type and receiver of each new notification. `body` is that of the last one."""
        NotificationPlanner(self.store, "m1", IDS).step()
        return sorted(self._new())

    def _new(self) -> Iterator[tuple[str, str]]:
        for key in sorted(set(map(str, self.redis.keys("notification:*"))) - self._read):
            self._read.add(key)
            self.body = json.loads(str(self.redis.hget(key, "body")))
            yield self.body["type"], str(self.redis.hget(key, "url"))


@pytest.fixture
def company(redis: Redis) -> Company:
    return Company(redis)


def test_only_machines_that_should_have_run_it_are_named(company: Company) -> None:
    rig = Rig(company.redis)
    for name in ("db1", "joined", "revoked"):
        rig.agent(name)
    company.redis.delete("agent:joined", "agent:revoked")
    rig.identities.revoke("revoked", "root")
    for name, role in {"off": "db", "other": "web", "drained": "db", "forgotten": "db"}.items():
        company.switched_off(name, role=role)
    company.store.drain("drained", "root")
    for name in ("forgotten", "joined"):
        company.redis.hset(
            "agents:seen", name, json.dumps({"at": "2020-01-01T00:00:00.000Z", "labels": '{"role":"db"}'})
        )
    each = {"onEach": True, "labels": {"role": "db"}}
    company.put("release", workflow=steps(deploy=each, undo=each | {"undoes": ["deploy"], "when": "failure"}))
    run = company.start("release")
    assert company.messages(run) == [ADVISED.format(run).replace("web2", name) for name in ("joined", "off")]


def test_a_task_that_was_started_again_has_a_warning_when_it_succeeds(company: Company) -> None:
    company.run(company.submit("a", notify={"url": OPS, "on": ["failed"]}), "web2")
    company.redis.delete("agent:web2")
    company.store.requeue([company.task("a")], "AGENT_LOST", "leader", 1)
    assert not company.task("a").warnings
    company.work()
    (warning,) = company.task("a").warnings
    assert "started again after its agent web2" in warning.message
    assert company.sent() == [("task.warning", OPS)]
    assert company.body["data"]["warnings"] == [{"kind": "restarted", "message": warning.message}]


@pytest.mark.parametrize(
    ("reason", "started", "warned"),
    [("AGENT_STOPPED", True, True), ("FENCED", True, True), ("FENCED", False, False), ("EXIT_CODE", True, False)],
)
def test_only_an_interrupted_command_counts(company: Company, reason: str, started: bool, warned: bool) -> None:
    proof = TerminationProof("cgroup", certain=True) if started else NOT_STARTED
    first = replace(failure(Reason(reason), "no"), proof=proof, warnings=DROPPED.warnings)
    company.ends(company.run(company.submit("a", retries=1, retry_delay=0)), first)
    company.finish("a")
    assert [warning.kind for warning in company.task("a").warnings] == (["restarted"] if warned else [])


@pytest.mark.parametrize("scheduled", [False, True])
def test_a_row_of_runs_is_reported_once_for_each_kind(company: Company, scheduled: bool) -> None:
    company.put("dump", task={"content": "./dump"}, schedule={"cron": "0 0 29 2 *", "overlap": "allow", "notify": OPS})
    results = [success(), DROPPED, DROPPED, DROPPED.warn("new-kind", "news"), DROPPED, success(), DROPPED]
    for number, (result, count) in enumerate(zip(results, [0, 1, 0, 1, 0, 0, 1], strict=True)):
        if scheduled:
            company.schedules.run_schedule("dump", ANN, 1_700_000_000 + number)
        else:
            company.start("dump")
        company.work(result)
        assert company.sent() == [("task.warning", OPS)] * count


def test_a_clean_run_ends_a_row_whose_warning_is_not_sent_yet(company: Company) -> None:
    company.put("dump", task={"content": "./dump", "notify": OPS})
    for result in (DROPPED, success(), DROPPED):
        company.start("dump")
        company.work(result)
    assert company.sent() == [("task.warning", OPS)] * 2


def test_running_as_a_guest_sends_no_message(company: Company) -> None:
    company.put("dump", task={"content": "./dump", "notify": OPS})
    for result, count in ((success(), 0), (DROPPED, 1)):
        company.start("dump")
        company.work(result.warn("guest", "it ran as a guest"))
        assert len(company.sent()) == count


def test_each_receiver_gets_one_message_for_a_workflow(company: Company) -> None:
    company.put("load", workflow=steps(part={"shards": 12, "notify": [OPS, TEAM]}) | {"notify": OPS})
    run = company.start("load")
    company.work(DROPPED)
    assert company.sent() == [("task.warning", TEAM), ("workflow.warning", OPS)]
    assert company.messages(run)[9:] == ["part.9: <dump>.sql was not kept", "and 2 more of this kind"]


def test_the_receiver_of_a_step_learns_of_the_machine_that_it_left_out(company: Company) -> None:
    company.switched_off("web2")
    run = company.start(company.put("release", workflow=steps(deploy={"onEach": True, "notify": TEAM})))
    company.work()
    assert company.sent() == [("task.warning", TEAM)]
    assert company.body["data"]["warnings"] == [{"kind": "agent-left-out", "message": ADVISED.format(run)}]


def test_the_message_of_a_failure_names_the_machine_that_was_left_out(company: Company) -> None:
    company.switched_off("web2")
    run = company.start(company.put("release", workflow=steps(deploy={"onEach": True}) | {"notify": OPS}))
    company.work()
    assert company.sent() == [("workflow.failed", OPS)]
    assert company.body["data"]["error"] == ADVISED.format(run)


def test_a_rejected_workflow_is_reported_once(company: Company) -> None:
    receivers = [{"url": OPS, "on": ["failed"]}, {"url": TEAM, "on": ["approval"]}]
    run = company.start(company.put("release", workflow=steps(a={}, b={}) | {"notify": receivers}, approval={}))
    company.ready()
    assert company.sent() == [("task.approval", TEAM)]
    assert [company.reject(run, comment="not on a Friday") for _ in range(2)] == ["OK", "SAME"]
    assert company.sent() == [("task.rejected", OPS), ("task.rejected", TEAM)]
    assert {"job: release", "rejected by: api-1/bob", "comment: not on a Friday"} < set(message_lines(company.body))


def test_an_older_agents_warning_of_incomplete_work_becomes_a_failure_without_secrets() -> None:
    attempt = Attempt("a", 1, "web1", "boot-12345")
    end = FinishedAttempt(attempt, ResultMasker(["<dump>"]).result(DROPPED), LogChunk(attempt, 0, ""))
    result = end_from_wire(end_to_wire(decode_finished(encode_finished(end))), "web1").result
    assert (result.status, result.error, result.retryable) == ("FAILED", "***.sql was not kept", False)


def test_a_stored_error_of_a_shell_opens_and_shows_no_output_to_receivers(company: Company) -> None:
    stored = "the shell reported an error and went on: `sh: 1: https://ann:password@shop: not found`"
    company.submit("a", notify=OPS)
    company.work(success().warn("shell-error", stored))
    (warning,) = company.task("a").warnings
    assert find_phrase(warning.message, "run-warning.shell-error")
    NotificationPlanner(company.store, "m1", IDS, output=False).step()
    assert company.sent() == [("task.warning", OPS)]
    assert "@shop" not in json.dumps(company.body)


def scheduled_run(company: Company, result: Result, **job: Any) -> str:
    company.switched_off("web2")
    company.schedules.run_schedule(company.put("release", **job, schedule={"cron": "0 0 29 2 *"}), ANN)
    company.work(result)
    return RunReader(company.store).page("release", 1).runs[0].ref.id


def test_all_pages_show_it_and_runners_see_no_names(company: Company, tmp_path: Path) -> None:
    run, team = scheduled_run(company, DROPPED, workflow=steps(deploy=MAY_MISS)), Team(company, tmp_path)
    with closing(team.api):
        viewer, runner = team.browser("vera"), team.browser("rita")
        own = ["jobs", "jobs/release", "tasks", f"tasks/{run}.deploy.0", f"workflows/{run}"]
        assert viewer.get("/schedules/release").headers["Location"] == "/jobs/release"
        for path in (*own, "workflows"):
            assert "Success with warnings" in viewer.get(f"/{path}").text, path
        assert LEFT_OUT in viewer.get(f"/workflows/{run}").text
        assert "an agent was left out" in runner.get(f"/workflows/{run}").text
        assert ["&lt;dump&gt;" in browser.get("/tasks").text for browser in (viewer, runner)] == [True, False]
        assert task_of(team.call("vera", "GET", own[3])[1]).warnings == DROPPED.warnings
        for path in (*own, "jobs/release/runs"):
            assert "<dump>" in str(team.call("vera", "GET", path))
            hidden = str(team.call("rita", "GET", path))
            assert [word in hidden for word in (ARTIFACT_DROPPED, "<dump>", "web2")] == [True, False, False]


LOSSES = [
    (DROPPED, {"task": {"content": "./dump"}}, "<dump>.sql was not kept"),
    (DROPPED, {"workflow": steps(dump={})}, "dump: <dump>.sql was not kept"),
    (success(), {"workflow": steps(deploy={"onEach": True})}, ADVISED),
]


@pytest.mark.parametrize(("result", "job", "message"), LOSSES)
def test_the_archive_keeps_it(company: Company, local_archive: Archive, result: Result, job: Any, message: str) -> None:
    run, store = scheduled_run(company, result, **job), ArchivedStore(company.redis, archive=local_archive)
    company.sent()
    for timing in (HASH_LEAVES, STUB_LEAVES):
        Mover(store, local_archive, "m1", timing).settle()
        ((listed,),) = RunReader(store).newest(["release"], whole=False)
        assert [warning.message for warning in listed.warnings] == [message.format(run)]
        assert listed.status == store.run_states([run])[run].status == ("FAILED" if message == ADVISED else "SUCCESS")
        assert store.run_states([run])[run].warnings == listed.warnings
    assert not company.redis.keys("task:*")


@pytest.mark.parametrize(("result", "job"), [loss[:2] for loss in LOSSES])
def test_a_deleted_run_does_not_turn_green(company: Company, result: Result, job: Any) -> None:
    scheduled_run(company, result, **job)
    assert TaskStore(company.redis, limits=Limits(retention=-10)).purge("leader")
    assert RunReader(company.store).page("release", 1).runs[0].warnings
    cell = result_of(company.schedules.schedules(1)[0][0])
    assert cell.text == ("SUCCESS with warnings" if result.warnings else "FAILED")
