"""`onEach` on a step that names a job. The history checker runs after each story."""

import json
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

import pytest
from redis import Redis

from common.domain.attempt import Attempt, FinishedAttempt, LogChunk
from common.domain.result import Reason, failure
from common.domain.status import Answer
from common.features.upgrades.versions import FEATURES
from common.store.assign import Assignment
from common.store.leases import Leases
from stage5_ops.automation.jobs.store import JobStore, Writer
from tests.stage5.access.trust.office import MENDED, PLAIN, SHIP
from tests.stage5.automation.jobs.flows.nesting import RETURNS, TAG, Nesting
from tests.stage5.automation.jobs.flows.stepped import returning, workflow
from tests.stage5.console.conftest import BOOT
from tests.support.store_invariants import assert_consistent
from tests.tools.doctor.history.test_team_features import in_store

WEB = {"role": "web"}
EACH = {"job": "machine", "onEach": True, "labels": WEB}


class Fleet(Nesting):
    violations: Sequence[str] = ()
    """What the history checker must find at the end."""

    def connect(self, name: str, labels: dict[str, str] = WEB, **lease: str) -> None:
        Leases(self.store.redis, self.store.keys).take(name, BOOT, 600, {"labels": json.dumps(labels), **lease})

    def release(self, **fields: Any) -> str:
        self.flow("release", {"go": EACH | fields})
        return self.start("release")

    def child(self, step: str) -> str:
        self.settle()
        return str(self.store.redis.hget(self.store.keys.task(step), "child") or "")

    def place(self, task_id: str) -> tuple[str | None, str | None]:
        """Return the only agent that may run a task, and its TASK_MACHINE."""
        self.settle()
        spec = self.backend.task(task_id).spec
        return spec.labels.get("dts.agent"), spec.env.get("TASK_MACHINE")

    def work(self, task_id: str, *, ok: bool = True, on: str = "") -> None:
        self.settle()
        agent = on or str(self.place(task_id)[0])
        assert self.store.assign([Assignment(task_id, agent, BOOT)], "leader", 1)[0][0] is Answer.OK
        attempt = Attempt(task_id, self.backend.task(task_id).attempt, agent, BOOT)
        assert self.store.start([attempt], agent, BOOT)[0][0] is Answer.OK
        result = returning(None) if ok else failure(Reason.EXIT_CODE, "failed", exit_code=1)
        self.store.report([FinishedAttempt(attempt, result, LogChunk(attempt, 0, ""))], "m1")

    def statuses(self, run: str) -> str:
        return " ".join(self.now(f"{run}.go.{number}")["status"] for number in range(3))


@pytest.fixture
def fleet(redis: Redis, tmp_path: Path) -> Iterator[Fleet]:
    found = Fleet(redis, tmp_path)
    for name in ("web1", "web2", "web3"):
        found.connect(name)
    found.flow("machine", {"a": PLAIN})
    yield found
    found.api.close()
    assert_consistent(redis, found.backend.keys)
    assert sorted(in_store(found.backend)) == list(found.violations)


@pytest.mark.long
def test_steps_stay_on_their_machine_at_any_depth_unless_they_choose_others(fleet: Fleet) -> None:
    fleet.connect("lb", {"role": "balancer"})
    fleet.put("root", "jobs/single", task=PLAIN, params=TAG)
    fleet.flow("deep", {"a": PLAIN}, params=TAG)
    items, balancer = {"forEach": ["x"], "params": {"tag": {"from": "item"}}}, {"labels": {"role": "balancer"}}
    steps: dict[str, Any] = {"plain": PLAIN, "web": PLAIN | {"labels": WEB}, "shard": PLAIN | {"shards": 2}}
    steps |= {"item": PLAIN | items, "single": {"job": "single", **items}, "deep": {"job": "deep", **items}}
    fleet.flow("machine", steps | {"away": PLAIN | balancer, "all": PLAIN | balancer | {"onEach": True}})
    child = fleet.child(f"{fleet.release()}.go.1")
    for name in ("plain", "web", "shard.1", "item.0", "single.0"):
        assert fleet.place(f"{child}.{name}") == ("web2", "web2"), name
    assert fleet.place(fleet.child(f"{child}.deep.0") + ".a") == ("web2", "web2")
    assert (fleet.place(f"{child}.away"), fleet.place(f"{child}.all.0")) == ((None, "web2"), ("lb", "web2"))


@pytest.mark.long
@pytest.mark.parametrize("deep", [False, True])
def test_a_step_that_fits_only_other_machines_of_the_rollout_gives_a_warning(fleet: Fleet, deep: bool) -> None:
    fleet.connect("fast", WEB | {"disk": "ssd"})
    fleet.connect("lb", {"role": "balancer"})
    labels = {"install": WEB | {"disk": "ssd"}, "drain": {"role": "balancer"}, "note": {"dts.agent": "fast"}}
    fleet.flow("steps", {name: PLAIN | {"labels": wanted} for name, wanted in labels.items()})
    fleet.flow("machine", {"in": {"job": "steps"}})
    run = fleet.release(job="machine" if deep else "steps", onEach=["fast", "web2"])
    for number in (0, 1):
        child = fleet.child(f"{run}.go.{number}")
        child = fleet.child(f"{child}.in") if deep else child
        for name in labels:
            fleet.work(f"{child}.{name}", on="lb" if name == "drain" else "fast")
    fleet.settle()
    (warning,) = fleet.get(f"workflows/{run}")["warnings"]
    assert warning["kind"] == "other-machine"
    assert "install does not run on web2, which lacks disk=ssd" in warning["message"]


@pytest.mark.long
def test_a_child_run_keeps_that_warning_beside_one_about_a_left_out_machine(fleet: Fleet) -> None:
    fleet.connect("fast", WEB | {"disk": "ssd"})
    for name in ("lb1", "lb2"):
        fleet.connect(name, balancer := {"role": "balancer"})
    fleet.store.redis.delete(fleet.store.keys.agent("lb2"))
    fleet.flow("machine", {"a": {"labels": {"disk": "ssd"}}, "all": {"onEach": True, "labels": balancer}})
    child = fleet.child(fleet.release(onEach=["fast", "web2"]) + ".go.1")
    kinds = [warning["kind"] for warning in fleet.get(f"workflows/{child}")["warnings"]]
    assert kinds == ["other-machine", "agent-left-out"]


@pytest.mark.long
def test_a_machine_that_is_gone_or_relabelled_does_not_pass_its_steps_on(fleet: Fleet) -> None:
    fleet.flow("machine", {"a": PLAIN | {"labels": WEB, "onAgentLost": "requeue"}})
    run = fleet.release(onEach=["web3", "web1"], labels={})
    fleet.store.redis.delete(fleet.store.keys.agent("web3"))
    fleet.store.redis.hset(fleet.store.keys.agent("web1"), "labels", "{}")
    tasks = [fleet.child(f"{run}.go.{number}") + ".a" for number in (0, 1)]
    assert [fleet.place(task)[0] for task in tasks] == ["web3", "web1"]
    assert fleet.backend.task(tasks[0]).spec.on_agent_lost == "fail"


@pytest.mark.long
def test_turns_stops_and_retries_count_machines_and_all_get_the_same_revisions(fleet: Fleet) -> None:
    fleet.put("root", "jobs/single", task=PLAIN)
    fleet.flow("machine", {"a": PLAIN, "b": {"job": "single", "needs": ["a"]}})
    run = fleet.release(atOnce=1, stopAfter=1)
    fleet.work((first := fleet.child(f"{run}.go.0")) + ".a")
    fleet.put("bob", "jobs/single", task={"content": "./new"})
    fleet.put("bob", "jobs/machine", task={"content": "./new"})
    assert not fleet.child(f"{run}.go.1")
    fleet.work(f"{first}.b")
    fleet.work((second := fleet.child(f"{run}.go.1")) + ".a", ok=False)
    assert fleet.statuses(run) == "SUCCESS FAILED CANCELLED"
    assert "retry the outer run" in fleet.refused("ann", "POST", f"workflows/{second}/retry", all=True)
    fleet.post("ann", f"workflows/{run}/retry")
    for number in (1, 2):
        for name in "ab":
            fleet.work(task := fleet.child(f"{run}.go.{number}") + f".{name}")
            assert (fleet.now(task)["content"], fleet.trusted(task)) == ("./plain", True)
    assert fleet.statuses(run) == "SUCCESS SUCCESS SUCCESS"


@pytest.mark.long
def test_one_approval_is_for_all_machines_and_a_cancel_ends_all(fleet: Fleet) -> None:
    run = fleet.release(atOnce=1, approval=True)
    assert not fleet.child(f"{run}.go.0")
    fleet.post("bob", f"tasks/{run}.go.0/approve")
    fleet.work(fleet.child(f"{run}.go.0") + ".a")
    second = fleet.child(f"{run}.go.1")
    fleet.do("ann", "DELETE", f"workflows/{run}")
    assert (fleet.statuses(run), fleet.now(f"{second}.a")["status"]) == ("SUCCESS CANCELLED CANCELLED", "CANCELLED")
    assert not fleet.child(f"{run}.go.2")


@pytest.mark.long
def test_a_single_task_runs_on_the_machines_that_fit_both_its_labels_and_those_of_the_step(fleet: Fleet) -> None:
    fleet.connect("web4", WEB | {"disk": "ssd"})
    fleet.put("root", "jobs/machine", task=PLAIN | {"labels": {"disk": "ssd"}}, params=TAG)
    fleet.flow("release", {"build": RETURNS, "go": EACH | {"params": {"tag": {"task": "build"}}}})
    fleet.finish(f"{(run := fleet.start('release'))}.build", "v2")
    assert fleet.place(f"{run}.go.0") == ("web4", "web4")
    assert fleet.backend.task(f"{run}.go.0").spec.env["PARAM_TAG"] == "v2"
    other = EACH | {"labels": {"disk": "hdd"}, "params": {"tag": "v1"}}
    assert "only on machines with disk=ssd" in fleet.refused("root", "POST", "workflows", tasks={"go": other})


@pytest.mark.long
def test_labels_beside_a_job_need_on_each_and_must_be_known_in_time(fleet: Fleet) -> None:
    assert "add `onEach: true`" in fleet.refused("root", "POST", "workflows", tasks={"go": EACH | {"onEach": False}})
    zone = {"zone": {"type": "choice", "choices": ["a", "b"]}}
    fleet.put("root", "jobs/zoned", task=PLAIN | {"labels": {"zone": {"from": "zone"}}}, params=zone)
    late = {"job": "zoned", "params": {"zone": {"task": "pick"}}}
    assert "pass a constant" in fleet.refused("root", "POST", "workflows", tasks={"pick": RETURNS, "go": EACH | late})
    fleet.flow("machine", {"pick": RETURNS, "go": late})
    assert "pass a constant" in fleet.now(f"{fleet.release()}.go.0")["error"]


@pytest.mark.long
def test_machines_that_could_not_run_the_job_are_left_out(fleet: Fleet) -> None:
    fleet.connect("strict", untrusted="refuse")
    fleet.connect("shell", types="SHELL")
    fleet.store.drain("web3", "root")
    fleet.put("bob", "jobs/single", task={"type": "PYTHON", "content": "pass"})
    fleet.flow("machine", {"a": {"job": "single"}})
    assert fleet.get(f"workflows/{fleet.release()}")["each"]["go"]["agents"] == ["web1", "web2"]


def test_only_admins_choose_the_machines_of_a_protected_job(fleet: Fleet) -> None:
    fleet.flow("early", {"go": EACH}, who="bob")
    fleet.flow("machine", {"a": {"job": "ship"}}, who="bob")
    fleet.flow("release", {"go": EACH})
    refusals = [fleet.refused("ann", "POST", f"jobs/{job}/runs") for job in ("early", "release")]
    for job in ("ship", "machine"):
        flow = workflow({"go": EACH | {"job": job}})
        refusals.append(fleet.refused("bob", "POST", "workflows", **flow))
        refusals.append(fleet.refused("bob", "PUT", "jobs/mine", workflow=flow))
        refusals.append(fleet.refused("bob", "PUT", "schedules/mine", cron="0 * * * *", workflow=flow))
    assert all("the job 'ship' is protected" in refusal for refusal in refusals), refusals
    fleet.flow("machine", {"a": {"job": "ship"}})
    fleet.work(fleet.child(f"{fleet.start('release')}.go.0") + ".a")


@pytest.mark.long
def test_a_retry_does_not_bring_back_an_old_revision_with_secrets(fleet: Fleet) -> None:
    fleet.flow("ship", {"a": SHIP})
    run = fleet.release(job="ship", atOnce=1)
    fleet.flow("ship", {"a": MENDED})
    fleet.work(fleet.child(f"{run}.go.0") + ".a")
    fleet.do("ann", "DELETE", f"workflows/{run}")
    fleet.settle()
    fleet.post("ann", f"workflows/{run}/retry")
    assert "has secrets, and was changed" in fleet.now(f"{run}.go.2")["error"]


@pytest.mark.long
def test_an_old_revision_needs_the_approval_that_its_job_has_now(fleet: Fleet) -> None:
    run = fleet.release()
    fleet.flow("machine", {"a": PLAIN}, approval=True)
    task = fleet.child(f"{run}.go.0") + ".a"
    assert fleet.store.assign([Assignment(task, "web1", BOOT)], "leader", 1)[0][0] is not Answer.OK
    assert fleet.store.redis.hget(fleet.store.keys.task(task), "unapproved")


@pytest.mark.long
def test_a_job_that_was_removed_and_written_again_fails_the_remaining_machines(fleet: Fleet) -> None:
    run = fleet.post("ann", "workflows", tasks={"go": EACH})
    assert "still needs the job machine" in fleet.refused("root", "DELETE", "jobs/machine")
    # A run can be created between the check of a removal and the deletion.
    JobStore(fleet.store).delete("machine", Writer("root", admin=True, seen=""))
    fleet.flow("machine", {"b": PLAIN})
    assert "revision 1 of the job 'machine', which is no longer stored" in fleet.now(f"{run}.go.0")["error"]


@pytest.mark.long
def test_the_approver_sees_the_revision_that_will_run(fleet: Fleet) -> None:
    run = fleet.release(approval=True)
    fleet.flow("machine", {"a": {"content": "./new"}})
    fleet.settle()
    step, inner = fleet.get(f"tasks/{run}/approval")["tasks"]
    assert (step["agents"], inner["content"], inner["revision"]) == (["web1", "web2", "web3"], "./plain", 1)


@pytest.mark.long
def test_the_request_for_a_retry_shows_only_what_is_left(fleet: Fleet) -> None:
    fleet.flow("machine", {"a": PLAIN, "b": PLAIN})
    run = fleet.release(onEach=["web2"], approval=True)
    fleet.settle()
    fleet.post("bob", f"tasks/{run}/approve")
    for name in "ab":
        fleet.work(fleet.child(f"{run}.go.0") + f".{name}", ok=name == "a")
    fleet.settle()
    fleet.post("ann", f"workflows/{run}/retry")
    fleet.settle()
    assert [task["name"] for task in fleet.get(f"tasks/{run}/approval")["tasks"]] == ["go", "go/b"]


@pytest.mark.long
def test_a_step_does_not_wait_for_a_secret_that_its_machine_may_not_have(fleet: Fleet) -> None:
    fleet.put("root", "secrets/key", value="the-new-value", jobs=["ship"], labels={"role": "balancer"})
    fleet.flow("machine", {"a": {"job": "ship"}})
    assert "web1 lacks the labels of the secret key" in fleet.now(f"{fleet.release()}.go.0")["error"]


@pytest.mark.long
@pytest.mark.parametrize("job", ["machine", "ship"])
def test_it_is_refused_while_a_manager_of_stage_4_runs(fleet: Fleet, job: str) -> None:
    fleet.store.announce("manager-4", FEATURES, 600)
    flow = workflow({"go": EACH | {"job": job}})
    assert "manager-4" in fleet.refused("root", "POST", "workflows", **flow)
    assert "manager-4" in fleet.refused("root", "PUT", "jobs/release", workflow=flow)


@pytest.mark.long
def test_the_checker_finds_a_task_on_another_machine_or_with_another_revision(fleet: Fleet) -> None:
    fleet.put("root", "jobs/single", task=PLAIN)
    fleet.flow("machine", {"a": PLAIN | {"labels": WEB}, "away": PLAIN | {"labels": {"dts.agent": "web3"}}})
    fleet.flow("outer", {"deep": {"job": "machine"}})
    step, redis, key = f"{fleet.release(job='outer')}.go.0", fleet.store.redis, fleet.store.keys.task
    child = fleet.child(fleet.child(step) + ".deep")
    fleet.work(f"{child}.away")
    redis.hset(key(f"{child}.a"), "labels", json.dumps(WEB))
    fleet.work(f"{child}.a", on="web2")
    fleet.put("root", "jobs/other", workflow=workflow({"go": EACH | {"job": "single"}}))
    fleet.work(f"{fleet.start('other')}.go.1", on="web3")
    redis.hset(key(step), "step", str(redis.hget(key(step), "step")).replace('"number":1', '"number":7'))
    fleet.violations = [
        "I40 attempt 1 was given to web2, but its machine is web1",
        "I40 attempt 1 was given to web3, but its machine is web2",
        f"I40 it has revision 1, but {step} began with 7",
        f"I48 it has revision 1, but {step} has recorded 7",
    ]


@pytest.mark.long
def test_a_rollback_with_a_job_stays_on_its_machine_too(fleet: Fleet) -> None:
    fleet.flow("undo", {"a": PLAIN | {"labels": WEB}})
    back = {"job": "undo", "onEach": {"reached": "go"}, "undoes": "go", "when": "failure"}
    fleet.flow("release", {"go": EACH | {"atOnce": 1, "stopAfter": 1}, "back": back})
    run = fleet.start("release")
    fleet.work(fleet.child(f"{run}.go.0") + ".a", ok=False)
    assert fleet.place(fleet.child(f"{run}.back.0") + ".a") == ("web1", "web1")
    assert not fleet.child(f"{run}.back.1")


@pytest.mark.long
def test_the_retry_of_one_machine_does_not_hide_the_commands_of_the_others(fleet: Fleet) -> None:
    fleet.flow("ship", {"a": SHIP})
    run = fleet.release(job="ship", approval=True)
    fleet.flow("ship", {"a": MENDED})
    fleet.do("ann", "DELETE", f"tasks/{run}.go.0")
    fleet.post("ann", f"tasks/{run}.go.0/retry")
    fleet.settle()
    assert fleet.get(f"tasks/{run}/approval")["tasks"][-1]["content"] == "./ship"


@pytest.mark.long
@pytest.mark.parametrize("each", [{"onEach": True, "requireAll": True}, {"onEach": ["web1", "web2"]}], ids=str)
def test_a_job_with_its_own_on_each_stays_on_the_machine_with_its_rollback(fleet: Fleet, each: Any) -> None:
    undo = {"onEach": {"reached": "a"}, "undoes": "a", "when": "failure"}
    fleet.flow("restart", {"a": each | {"labels": WEB, "atOnce": [1, "25%"]}, "undo": undo})
    fleet.flow("machine", {"in": EACH | {"job": "restart"}})
    child = fleet.child(fleet.child(f"{fleet.release(onEach=['web2'])}.go.0") + ".in.0")
    assert fleet.runs_of("restart") == [child]
    assert [step["agents"] for step in fleet.get(f"workflows/{child}")["each"].values()] == [["web2"]] * 2


@pytest.mark.long
def test_the_checker_finds_an_inner_on_each_that_leaves_its_machine(fleet: Fleet, monkeypatch: Any) -> None:
    monkeypatch.setattr("stage5_ops.automation.jobs.machines.Machine._placed", lambda _, __, step: step)
    fleet.flow("machine", {"a": {"onEach": True, "labels": WEB}})
    fleet.work(fleet.child(f"{fleet.release(onEach=['web2'])}.go.0") + ".a.0")
    fleet.violations = ["I40 attempt 1 was given to web1, but its machine is web2"]
