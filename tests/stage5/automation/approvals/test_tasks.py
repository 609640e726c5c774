"""A task with an approval starts only after a second person has approved it."""

import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import Any

import pytest

from common.domain.attempt import Attempt
from common.domain.errors import InvalidJob, InvalidTask, InvalidWorkflow
from common.domain.status import Answer
from common.domain.task import Submission
from common.features.audit.entry import AuditQuery
from common.features.workflows.workflow import Workflow
from dts_tools.doctor.history.approvals import check_approvals
from dts_tools.doctor.history.reader import TaskRecordsReader
from dts_tools.doctor.task_data import TaskInspector
from stage5_ops.access.login.identity import person_name
from stage5_ops.automation.jobs.model import Job
from tests.stage5.automation.approvals.conftest import ANN, BOB, CAT, DEPLOY, Store, steps
from tests.stage5.console.conftest import BOOT


def test_a_run_waits_without_a_place_under_its_limit_until_it_is_approved(store: Store) -> None:
    store.put("deploy", **DEPLOY | {"task": {"content": "./deploy", "limits": {"shop": 1}}})
    run = store.start()
    assert (store.state(run), store.ready(), store.waiting()) == ("PENDING waiting", [], [run])
    assert store.redis.keys("limit:*") == []
    assert store.task(run).waiting == "waits for approval by another operator"
    assert store.approve(run, comment=" fine\nby me ") == "OK"
    assert (store.ready(), store.waiting()) == ([run], [])
    store.finish(run)
    assert store.verbs(run) == "submit ask approve assign dispatched start report"
    assert store.store.history(run)[2].items() >= {"by": BOB, "comment": "fine by me"}.items()
    assert store.state(run) == "SUCCESS approved"


def test_a_rejected_run_is_cancelled_and_says_why(store: Store) -> None:
    run = store.start()
    assert store.reject(run, comment='not "today"') == "OK"
    result = store.task(run).result
    assert (store.state(run), result and result.error) == ("CANCELLED rejected", 'rejected by api-1/bob: not "today"')
    assert (store.approve(run, CAT), store.ready(), store.waiting()) == ("NOT_WAITING", [], [])
    assert (store.service.explain(run) or {})["because"] == "rejected by api-1/bob"


@pytest.mark.parametrize("scanned", [True, False])
def test_an_expired_run_fails_even_if_no_scheduler_has_seen_it_yet(store: Store, *, scanned: bool) -> None:
    run = store.start()
    store.let_expire()
    if scanned:
        assert (store.ready(), store.state(run)) == ([], "FAILED expired")
    assert (store.approve(run), store.state(run), store.waiting()) == ("APPROVAL_EXPIRED", "FAILED expired", [])
    assert (store.service.explain(run) or {})["because"] == "nobody approved it by 2020-01-01T00:00:00.000Z"


def _person(subject: str, name: str) -> str:
    return f"api-1/{person_name('https://id.example.com', subject, name)}"


@pytest.mark.parametrize(
    ("starter", "approver", "outcome"),
    [
        (ANN, ANN, "OWN_APPROVAL"),
        (ANN, "api-2/ann", "OWN_APPROVAL"),
        (_person("17", "ann"), _person("17", "renamed"), "OWN_APPROVAL"),
        (_person("17", "ann"), _person("18", "ann"), "OK"),
        (_person("17", "ann"), ANN, "OK"),
        (_person("17", "安~1"), _person("17", "a/b").replace("api-1", "api-2"), "OWN_APPROVAL"),
        (_person("17", "ann"), f"api-1/{_person('17', 'ann')[-16:]}", "OK"),
        ("schedule:ann", ANN, "OK"),
        (ANN, "api-1", "FORBIDDEN"),
        ("api-1", "cli", "FORBIDDEN"),
    ],
)
def test_only_another_known_caller_decides(store: Store, starter: str, approver: str, outcome: str) -> None:
    """The pages ask login/identity.py, and the decision is made by decide.lua. They must agree."""
    run = store.start(by=starter)
    foreseen = store.approvals.approval(run, approver, admin=True)["request"]["refusal"]
    assert (foreseen["code"] if foreseen else "OK") == outcome
    assert store.approve(run, approver, admin=True) == outcome
    if outcome != "OK":
        assert (store.reject(run, approver, admin=True), store.state(run)) == (outcome, "PENDING waiting")


def test_refusals_and_decisions_are_audited(store: Store) -> None:
    run = store.start(store.put("drop", **DEPLOY | {"approval": {"role": "admin"}}))
    outcomes = [store.approve(run, ANN, admin=True), store.approve(run), store.approve(run, CAT, admin=True)]
    assert outcomes == ["OWN_APPROVAL", "FORBIDDEN", "OK"]
    entries = store.service.audit_page(AuditQuery(), 3)[0][::-1]
    assert [(one["verb"], one["user"], one["problem"], one["ids"]) for one in entries] == [
        ("refused", "ann", "OWN_APPROVAL", [run]),
        ("refused", "bob", "FORBIDDEN", [run]),
        ("task.approve", "cat", None, [run]),
    ]


def test_a_repeated_decision_changes_nothing(store: Store) -> None:
    run = store.start()
    assert [store.approve(run), store.approve(run, "api-2/bob"), store.approve(run, CAT), store.reject(run)] == [
        *("OK", "SAME", "NOT_WAITING", "NOT_WAITING")
    ]
    assert store.verbs(run) == "submit ask approve"


def test_automatic_attempts_need_no_approval_but_a_retry_does(store: Store) -> None:
    run = store.start()
    store.approve(run)
    store.finish(run, fails=True)
    store.finish(run, fails=True)
    assert [*store.store.retry([run], BOB), *store.store.retry([run], BOB)] == [Answer.OK, Answer.SAME]
    assert (store.state(run), store.ready()) == ("PENDING waiting", [])
    assert [store.approve(run, one) for one in (BOB, CAT)] == ["OWN_APPROVAL", "OK"]
    assert store.ready() == [run]


@pytest.mark.parametrize("before", [{}, {"approval": {}}])
def test_the_retry_of_an_old_run_needs_the_approval_that_the_job_has_now(store: Store, before: dict[str, Any]) -> None:
    run = store.start(store.put("ship", task={"content": "./ship"}, **before))
    store.approve(run)
    store.finish(run, fails=True)
    store.put("ship", task={"content": "./ship"}, approval={"role": "admin"})
    store.store.retry([run], ANN)
    assert [store.ready(), store.approve(run), store.approve(run, admin=True)] == [[], "FORBIDDEN", "OK"]
    store.finish(run)
    (records,) = TaskRecordsReader(store.redis, store.keys).of([run])
    assert list(check_approvals(records)) == []


def test_a_decision_on_an_earlier_request_is_refused(store: Store) -> None:
    run = store.start()
    assert store.approve(run, asked_at="2020-01-01T00:00:00.000Z") == "NOT_WAITING"
    assert store.state(run) == "PENDING waiting"


def test_a_cancelled_run_can_not_be_approved(store: Store) -> None:
    run = store.start()
    store.store.cancel([run], ANN)
    assert (store.approve(run), store.state(run)) == ("NOT_WAITING", "CANCELLED withdrawn")
    assert not store.redis.exists("approvals:waiting")


def test_start_within_counts_from_the_approval_and_a_delay_still_holds(store: Store) -> None:
    run = store.start(store.put("late", **DEPLOY | {"task": {"content": "x", "startWithin": 60, "delay": 3600}}))
    assert store.task(run).expires_at == ""
    store.approve(run)
    assert (store.task(run).expires_at > store.task(run).due_at, store.ready()) == (True, [])


@pytest.mark.parametrize("rival", ["approve", "reject", "cancel", "expire"])
def test_of_two_at_once_exactly_one_decides(store: Store, rival: str) -> None:
    def at_once(barrier: threading.Barrier, act: Callable[[], object]) -> object:
        barrier.wait()
        return act()

    for _ in range(5):
        run = store.start()
        other: Callable[[], object] = {
            "approve": partial(store.approve, run, CAT),
            "reject": partial(store.reject, run, CAT),
            "cancel": partial(store.store.cancel, [run], CAT),
            "expire": store.ready,
        }[rival]
        if rival == "expire":
            store.let_expire()
        with ThreadPoolExecutor(2) as pool:
            mine, _ = pool.map(partial(at_once, threading.Barrier(2)), [partial(store.approve, run), other])
        first, *rest = store.store.history(run)[2:]
        assert (mine == "OK") == ((first["verb"], first["by"]) == ("approve", BOB))
        # An approved task can still be cancelled.
        assert [entry["verb"] for entry in rest] == (["cancel"] if (mine, rival) == ("OK", "cancel") else [])


def test_a_task_in_the_queue_by_mistake_is_not_assigned(store: Store) -> None:
    run = store.start()
    store.redis.zrem(store.keys.delayed, run)
    store.redis.zadd(store.keys.pending, {run: 0})
    assert (store.assign(run), store.ready(), store.verbs(run)) == (Answer.STALE_STATE, [], "submit ask")
    store.redis.zadd(store.keys.pending, {run: 0})
    assert (store.store.claim("agent-1", BOOT, 1), store.state(run)) == ([], "PENDING waiting")


def test_the_start_gate_refuses_a_task_that_was_assigned_without_approval(store: Store) -> None:
    run = store.start()
    store.approve(run)
    store.assign(run)
    store.redis.hset(store.keys.task(run), "unapproved", "1")
    assert store.store.confirm([Attempt(run, 1)], "agent-1", BOOT) == [Answer.STALE_STATE]


def test_the_end_uses_up_the_approval_so_that_an_older_retry_asks_again(store: Store) -> None:
    run = store.start()
    store.approve(run)
    store.store.cancel([run], ANN)
    # The retry of version 0.4.0 does not know the field.
    key, approval = store.keys.task(run), str(store.redis.hget(store.keys.task(run), "approval"))
    store.redis.hdel(key, "approval")
    store.store.retry([run], "cli")
    store.redis.hset(key, "approval", approval)
    store.redis.zrem(store.keys.delayed, run)
    store.redis.zadd(store.keys.pending, {run: 0})
    assert (store.assign(run), store.ready(), store.state(run)) == (Answer.STALE_STATE, [], "PENDING waiting")


def test_a_repair_brings_a_task_back_to_its_request_and_not_into_the_queue(store: Store) -> None:
    run, doctor = store.start(), TaskInspector(store.redis, store.keys)
    store.redis.delete("approvals:waiting", store.keys.delayed)
    assert doctor.mend(doctor.look([run])) == ["put into queue:delayed"]
    store.redis.zadd(store.keys.delayed, {run: 0})
    assert (store.ready(), store.waiting(), store.verbs(run)) == ([], [run], "submit ask")


def test_a_run_keeps_its_approval_when_the_job_loses_it(store: Store) -> None:
    run = store.start()
    store.put("deploy", task={"content": "./other"})
    (task,) = store.approvals.approval(run)["request"]["tasks"]
    assert (store.ready(), task["content"], task["revision"], task["attempts"]) == ([], DEPLOY["task"]["content"], 1, 2)


def test_a_scheduler_that_does_not_know_approvals_prevents_such_a_job(redis: Any) -> None:
    store = Store(redis)
    store.redis.srem(store.keys.used_features, "approval")
    store.store.announce("scheduler old", ["jobs", "onAgentLost:wait"], 600)
    with pytest.raises(InvalidJob, match=r"`approval` needs stage 5.*scheduler old"):
        store.put("other", workflow=steps(a={"approval": {}}))


@pytest.mark.parametrize(
    ("fields", "message"),
    [
        ({"approval": {"within": 4}}, "approval.within: must be a duration from 1s to 30d"),
        ({"approval": {"within": "31d"}}, "approval.within: must be a duration"),
        ({"approval": {"role": "viewer"}}, "approval.role: .*operator"),
        ({"approval": {"rol": "admin"}}, "did you mean 'role'"),
        ({"approval": "admin"}, "approval: write true"),
        ({"task": {"content": "x", "approval": {"role": "admin"}}}, "write it beside `task`"),
        ({"task": {"content": "x", "approval": {}}}, "write it at the top of a job"),
    ],
)
def test_an_invalid_approval_is_refused(fields: dict[str, Any], message: str) -> None:
    with pytest.raises(InvalidJob, match=message):
        Job.of(DEPLOY | fields)


def test_only_jobs_take_the_field() -> None:
    with pytest.raises(InvalidTask, match="Jobs need stage 5"):
        Submission.parse('{"content": "x", "approval": {}}')
    with pytest.raises(InvalidWorkflow, match="Jobs need stage 5"):
        Workflow.of(steps(a={"job": "deploy", "approval": {}}))
