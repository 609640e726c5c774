"""The rules that depend on jobs and on trust: I29, I30, and parts of I23 and I25."""

import json
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import pytest
from redis import Redis

from common.domain.attempt import Attempt
from common.domain.result import Reason, failure
from common.domain.tracing import acting_as
from common.features.workflows.workflow import Workflow
from dts_tools.doctor.history.liveness import AvailableAgents
from dts_tools.doctor.history.records import TaskRecords
from stage5_ops.access.secrets.gate import SecretGate
from stage5_ops.access.secrets.vault import Vault
from tests.stage5.access.secrets.conftest import Manager, key_file
from tests.stage5.automation.approvals.conftest import ANN, BOB, CAT, Store, steps
from tests.stage5.console.conftest import BOOT
from tests.support.store_clock import next_millisecond
from tests.tools.doctor.history.notation import AGAIN, DONE, DONE_AGAIN, FAILED, RUN, SUBMIT, stamp, task, violations_of
from tests.tools.doctor.history.test_team_features import ASK, BY_OPERATOR, RETRIED, gated, in_store

Hashes = Mapping[str, Mapping[str, str]]
JUDGED = "0.5 judge PENDING PENDING 0"
OLD, NEW = {"createdAt": stamp(0)}, {"createdAt": stamp(500)}
TRUSTED = OLD | {"trusted": "1"}
SHIP: dict[str, Any] = {"task": {"content": "./ship", "secrets": {"KEY": "key"}}}


def found(life: TaskRecords, hashes: Hashes, **terms: Any) -> list[str]:
    def lookup(key: str, *names: str) -> list[str]:
        return [hashes.get(key, {}).get(name, "") for name in names]

    return [text.splitlines()[0] for text in violations_of(life, all_journaled=False, lookup=lookup, **terms)]


def approval_since(seconds: float, **summary: Any) -> Hashes:
    text = json.dumps({"approval": {}} | (summary or {"freeSteps": {"free": True}}))
    return {"job:j": {"updatedAt": stamp(seconds), "summary": text}, "workflow:w": OLD | {"job": "j"}}


@pytest.mark.parametrize(
    ("life", "hashes", "attempt"),
    [
        (task(SUBMIT, *RUN, DONE, job="j"), approval_since(0.5), 1),
        (task(SUBMIT, *RUN, DONE, task_id="w.a", workflow="w", job="other"), approval_since(0.5), 1),
        (task(SUBMIT, *RUN, *RETRIED, *AGAIN, DONE_AGAIN, job="j"), approval_since(8), 2),
        (task(SUBMIT, *RUN, DONE, job="j"), approval_since(4), 0),
        (task(SUBMIT, *RUN, FAILED, *AGAIN, DONE_AGAIN, job="j", retries=1), approval_since(8), 0),
        (task(SUBMIT, *RUN, DONE, task_id="w.free.0", workflow="w", job="j"), approval_since(0.5), 0),
        (task(SUBMIT, *RUN, DONE, job="j"), approval_since(0.5, kind="task"), 0),
    ],
    ids=["a run", "a step", "a retry", "started before", "an automatic retry", "a free step", "a job of 0.5.0"],
)
def test_a_run_needs_the_approval_that_its_job_has_got(life: TaskRecords, hashes: Hashes, attempt: int) -> None:
    seen = f"I25 {life.task_id}: attempt {attempt} was assigned without the approval that the job j has got"
    assert found(life, hashes) == ([seen] if attempt else [])


def test_an_assigned_task_needs_the_approval_that_its_job_has_got_before_its_start() -> None:
    seen = "I25 t: attempt 1 was started without the approval that the job j has got"
    assert found(task(SUBMIT, *RUN, DONE, job="j"), approval_since(1.5)) == [seen]


IN_CHILD: dict[str, Any] = {"task_id": "c.a", "workflow": "c", "job": "inner"}


@pytest.mark.parametrize(
    ("life", "role", "seen"),
    [
        (task(SUBMIT, *RUN, DONE, **IN_CHILD), "", "attempt 1 was assigned without the approval that the job j has"),
        (task(SUBMIT, *RUN, *RETRIED, *AGAIN, DONE_AGAIN, **IN_CHILD), "admin", ""),
        (task(SUBMIT, *RUN, RETRIED[0], f"{RETRIED[1]} alone=1", *AGAIN, DONE_AGAIN, **IN_CHILD), "admin", "retried"),
        (gated(ASK, BY_OPERATOR, *RUN, DONE, **IN_CHILD), "admin", "the step w.go around it needs an admin"),
        (gated(ASK, BY_OPERATOR, *RUN, DONE, **IN_CHILD), "operator", ""),
    ],
    ids=["a new approval", "a retry with its step", "a retry alone", "a lower role", "the same role"],
)
def test_a_child_run_needs_the_approval_of_the_run_around_it(life: TaskRecords, role: str, seen: str) -> None:
    step = OLD | {"workflow": "w", "startedAt": stamp(0), "approval": role and json.dumps({"role": role})}
    hashes = {**approval_since(0.5), "workflow:c": OLD | {"job": "inner", "parent": "w.go"}, "task:w.go": step}
    assert [seen in text for text in found(life, hashes)] == ([True] if seen else [])


@pytest.mark.parametrize(
    ("stored", "job", "workflow", "build", "seen"),
    [
        ({}, SHIP, TRUSTED, OLD, "gets the results of w.build, which is not"),
        ({"job": ""}, None, TRUSTED, OLD, "gets the results of w.build, which is not"),
        ({"input": "trusted"}, SHIP, OLD, TRUSTED, "in a workflow that no admin wrote"),
        ({"input": "trusted"}, {"task": {}, "approval": {}}, OLD, TRUSTED, "in a workflow that no admin wrote"),
        ({"input": "trusted"}, {"task": {}}, OLD, TRUSTED, ""),
        ({"input": "trusted"}, SHIP, TRUSTED, OLD, ""),
        ({"input": "none"}, SHIP, OLD, OLD, ""),
        ({}, SHIP | {"anyInput": True}, OLD, OLD, ""),
        ({}, SHIP, TRUSTED, TRUSTED, ""),
        ({"trusted": False}, SHIP, OLD, OLD, ""),
        ({}, None, OLD, OLD, ""),
        ({}, SHIP, {}, {}, ""),
        ({}, SHIP, NEW, NEW, ""),
    ],
)
def test_a_trusted_task_gets_only_results_that_an_admin_has_chosen(
    stored: dict[str, Any], job: Any, workflow: dict[str, str], build: dict[str, str], seen: str
) -> None:
    fields = {"task_id": "w.ship", "workflow": "w", "needs": ("w.build",), "job": "j", "revision": 1, "trusted": True}
    hashes = {"job:j:revisions": {"1": json.dumps(job) if job else ""}, "workflow:w": workflow, "task:w.build": build}
    violations = found(task(SUBMIT, JUDGED, *RUN, DONE, **fields | stored), hashes)
    assert [text.startswith("I29") and text.endswith(seen) for text in violations] == [True] * bool(seen)


@pytest.mark.parametrize(
    ("life", "boot", "ran"),
    [
        (task(SUBMIT, *RUN, DONE), "b1", True),
        (task(SUBMIT, *RUN, "5 report RUNNING FAILED 1 reason=EXIT_CODE"), "b1", True),
        (task(SUBMIT, *RUN, journal=["2.1 start 1"]), "b1", True),
        (task(SUBMIT, *RUN, "5 report RUNNING FAILED 1 reason=SPAWN_ERROR"), "b1", False),
        (task(SUBMIT, *RUN, DONE, trusted=True), "b1", False),
        (task(SUBMIT, *RUN, DONE), "b2", False),
    ],
)
def test_an_untrusted_task_must_not_run_where_it_is_refused(life: TaskRecords, boot: str, ran: bool) -> None:
    violations = found(life, {}, agents=AvailableAgents({"agent-1": ""}, refusing={("agent-1", boot)}))
    assert violations == ["I30 t: attempt 1 ran on agent-1, which refuses untrusted tasks"] * ran


@pytest.fixture
def store(redis: Redis, tmp_path: Path) -> Store:
    """It has the job `ship` with a secret."""
    manager = Manager(redis, key_file(tmp_path / "keys"))
    manager.put("key", jobs=["ship"])
    made = Store(redis)
    made.store.secret_gate = manager.store.secret_gate
    made.put("ship", **SHIP)
    return made


def change(store: Store, job_id: str, **fields: Any) -> None:
    next_millisecond(store.redis)
    store.put(job_id, **fields)
    next_millisecond(store.redis)


def submit_as_operator(store: Store, **tasks: dict[str, Any]) -> None:
    with acting_as(admin=False):
        store.service.submit_workflow("w", Workflow.of(steps(**tasks)), ANN)


def test_a_run_that_gets_an_approval_after_an_assignment_is_correct(store: Store) -> None:
    run = store.start(store.put("plain", task={"content": "x"}))
    store.assign(run)
    store.store.release_unstarted([Attempt(run, 1, "agent-1", BOOT)], "agent-1")
    change(store, "plain", task={"content": "x"}, approval={"role": "operator"})
    for approver, role in ((BOB, "admin"), (CAT, "")):
        store.assign(run)
        store.ready()
        assert store.approve(run, approver, admin=not role) == "OK"
        if role:
            change(store, "plain", task={"content": "x"}, approval={"role": role})
    store.finish(run)
    assert store.verbs(run) == "submit assign requeue ask approve ask approve assign dispatched start report"
    assert in_store(store) == []


def test_a_stored_run_that_misses_its_jobs_new_approval_is_found(store: Store) -> None:
    run = store.start(store.put("plain", task={"content": "x"}))
    change(store, "plain", task={"content": "x"}, approval={})
    store.redis.srem("features:used", "approval")
    store.finish(run)
    assert in_store(store) == ["I25 attempt 1 was assigned without the approval that the job plain has got"]


def test_a_stored_approval_by_an_operator_who_wrote_the_step_is_found(store: Store) -> None:
    run = store.start(store.put("gated", task={"content": "x"}, approval={"role": "operator"}))
    assert (store.approve(run), in_store(store)) == ("OK", [])
    store.redis.hset(store.keys.task(run), "approval", json.dumps({"within": 60, "writtenBy": [BOB]}))
    assert in_store(store) == [f"I25 it was approved by {BOB}, who wrote a part of it"]


def test_a_stored_step_that_gets_an_operators_results_is_found(store: Store) -> None:
    submit_as_operator(store, build={}, ship={"job": "ship", "needs": ["build"]})
    assert in_store(store) == []
    store.redis.hset(store.keys.task("w.ship"), "input", "trusted")
    assert in_store(store) == ["I29 it runs the protected job ship, and gets results in a workflow that no admin wrote"]


def test_a_stored_task_on_an_agent_that_refuses_it_is_found(store: Store) -> None:
    submit_as_operator(store, build={})
    store.finish("w.build")
    store.redis.hset(store.keys.agent("agent-1"), "untrusted", "refuse")
    assert in_store(store) == ["I30 attempt 1 ran on agent-1, which refuses untrusted tasks"]


def test_a_copy_of_a_jobs_run_and_the_use_of_a_receiver_are_correct(store: Store) -> None:
    run = store.start(store.put("all", workflow=steps(a={})))
    store.finish(f"{run}.a")
    change(store, "all", workflow=steps(a={"content": "new"}, b={"job": "ship"}))
    store.service.repeat_workflow(run, ANN)
    # The audit entry of a receiver begins like that of a task with the id "notify".
    store.submit("notify")
    store.redis.xadd(store.keys.audit, {"verb": "secret.use", "ids": "notify 1 key", "by": "m1"})
    assert Vault(store.store).receivers(["key"], "ship", by="m1")
    assert in_store(store) == []


@pytest.mark.parametrize("gate_works", [True, False])
@pytest.mark.parametrize("way", ["retried", "kept waiting", "named by an admin", "in an admin's workflow"])
def test_a_secret_for_an_outdated_revision_is_found(
    store: Store, monkeypatch: pytest.MonkeyPatch, way: str, gate_works: bool
) -> None:
    by_operator = way in ("retried", "kept waiting")
    with acting_as(admin=not by_operator):
        if way in ("retried", "named by an admin"):
            run = store.start("ship")
            store.ends(store.run(run), failure(Reason.EXIT_CODE, "exit code 1", exit_code=1))
            store.service.retry([run], ANN)
        else:
            run = "w.ship"
            store.service.submit_workflow("w", Workflow.of(steps(ship={"job": "ship"})), ANN)
    change(store, "ship", **SHIP, params={"mended": {"optional": True}})
    if not gate_works:
        monkeypatch.setattr(SecretGate, "_may_be_outdated", lambda *_: True)
    store.run(run)
    seen = f"I23 it got the secret key, although its job had changed, and it was {way} without an admin naming it"
    assert in_store(store) == [seen] * (by_operator and not gate_works)
