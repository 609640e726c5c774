"""Steps that run a job with `once`: as a single task, as a child run, and as items."""

import json
from collections.abc import Iterator
from typing import Any

import pytest
from redis import Redis

from common.domain.errors import InvalidJob, InvalidWorkflow
from common.domain.status import Answer, Status
from common.features.workflows.operations import StoreWorkflows, retry_failed
from stage5_ops.automation.repairs.operations import StoreRepairs
from tests.stage5.automation.jobs.flows.stepped import ANN, BOB, set_limits, workflow
from tests.stage5.automation.open_work.nights import DAY, MONDAY, NIGHTLY, TUESDAY, Nights
from tests.support.store_clock import next_millisecond
from tests.support.store_invariants import assert_consistent

PAY: dict[str, Any] = {"job": "pay", "params": {"day": MONDAY}}
SEND = {"content": "./pay", "returns": "json"}


class Payouts(Nights):
    """The job `pay` has a single task, or the one step `send`."""

    def __init__(self, redis: Redis, *, has_steps: bool) -> None:
        super().__init__(redis)
        self.has_steps = has_steps
        self.value = {"task": "pay", "at": "/send"} if has_steps else {"task": "pay"}
        self.put_pay()

    def put_pay(self, *, admin: bool = True, **fields: Any) -> None:
        work = {"workflow": workflow({"send": SEND})} if self.has_steps else {"task": SEND}
        self.put_job({"jobId": "pay", "params": DAY, "once": ["day"], **work, **fields}, admin=admin)

    def pay(self, value: Any = 7, *, ok: bool = True) -> None:
        """End the only ready task, which must belong to `pay`."""
        (task_id,) = self.ready()
        assert self.task(task_id).spec.content == "./pay"
        self.finish(task_id, value, ok=ok)

    def paid(self) -> str:
        run = self.run("pay", day=MONDAY)
        self.pay()
        return run

    def look_again(self) -> list[str]:
        self.let_time_pass()
        return self.ready()

    def retry(self) -> None:
        next_millisecond(self.redis)
        (stored,) = self.store.workflows(["w"])
        assert stored
        retry_failed(self.store, stored, ANN)
        self.settle()

    def end(self, task_id: str) -> tuple[Status, str]:
        self.settle()
        return self.task(task_id).status, self.error(task_id)


@pytest.fixture(params=["task", "child run"])
def pay(redis: Redis, request: pytest.FixtureRequest) -> Iterator[Payouts]:
    found = Payouts(redis, has_steps=request.param == "child run")
    yield found
    assert_consistent(redis, found.keys)
    # I16 is about the times of schedules, which `Nights` fires out of order.
    assert [seen for seen in found.violations() if not seen.startswith("I16")] == []


ADVICE = f". To do it again, use `dts run pay -p day={MONDAY} --again`"
DONE = Status.SUCCESS, "already done by pay#1" + ADVICE


def test_later_steps_go_on_with_the_value_of_the_earlier_run(pay: Payouts) -> None:
    pay.paid()
    pay.submit({"pay": PAY, "mail": {"params": {"sum": pay.value}}})
    assert pay.ready() == ["w.mail"]
    assert pay.end("w.pay") == DONE
    assert pay.task("w.mail").spec.env["PARAM_SUM"] == "7"


def test_a_step_holds_its_work_only_when_its_needs_are_met(pay: Payouts) -> None:
    pay.submit({"first": {}, "pay": PAY | {"needs": ["first"]}})
    by_hand = pay.run("pay", day=MONDAY)
    pay.finish(f"{by_hand}.send" if pay.has_steps else by_hand)
    pay.finish("w.first")
    assert pay.ready() == []
    assert pay.end("w.pay")[0] is Status.SUCCESS


@pytest.mark.parametrize("ok", [True, False])
def test_a_step_waits_for_a_run_in_progress(pay: Payouts, ok: bool) -> None:
    pay.run("pay", day=MONDAY)
    pay.submit({"pay": PAY})
    pay.settle()
    assert "waits for pay#1" in str(pay.redis.hget(pay.keys.task("w.pay"), "waiting"))
    pay.pay(ok=ok)
    assert len(pay.look_again()) == (0 if ok else 1)
    pay.finish_all()
    assert pay.end("w.pay") == (DONE if ok else (Status.SUCCESS, ""))


def test_a_waiting_step_can_be_cancelled(pay: Payouts) -> None:
    pay.run("pay", day=MONDAY)
    pay.submit({"pay": PAY})
    pay.settle()
    pay.store.cancel_workflow("w", ANN)
    assert pay.end("w.pay")[0] is Status.CANCELLED
    pay.pay()


def test_a_later_step_finds_the_output_of_the_earlier_run(redis: Redis) -> None:
    pay = Payouts(redis, has_steps=False)
    redis.set(pay.keys.log(pay.paid(), 1), "7 payments")
    pay.submit({"pay": PAY})
    assert pay.end("w.pay") == DONE
    assert pay.store.read_log("w.pay", pay.task("w.pay").attempt).data == b"7 payments"


def test_the_same_work_twice_in_a_list_runs_once(pay: Payouts) -> None:
    pay.paid()
    items = {"job": "pay", "forEach": [MONDAY, TUESDAY, TUESDAY], "params": {"day": {"from": "item"}}}
    pay.submit({"pay": items, "mail": {"params": {"sums": {"task": "pay"}}}})
    pay.pay(8)
    assert pay.look_again() == ["w.mail"]
    sums = '[{"send":7},{"send":8},{"send":8}]' if pay.has_steps else "[7,8,8]"
    assert pay.task("w.mail").spec.env["PARAM_SUMS"] == sums


def test_a_retry_checks_again(pay: Payouts) -> None:
    pay.submit({"pay": PAY})
    pay.pay(ok=False)
    pay.paid()
    pay.retry()
    assert pay.ready() == []
    assert pay.end("w.pay") == (Status.SUCCESS, "already done by pay#2" + ADVICE)
    assert [json.loads(text)["times"] for text in pay.redis.hvals("work:pay:records")] == [1]


def test_without_the_earlier_result_only_a_step_that_needs_it_fails(pay: Payouts) -> None:
    run = pay.paid()
    set_limits(pay.store, retention=-60)
    pay.store.purge("leader")
    assert pay.store.get(f"{run}.send" if pay.has_steps else run) is None
    pay.submit({"pay": PAY, "mail": {"needs": ["pay"]}})
    assert pay.end("w.pay") == DONE
    pay.submit({"pay": PAY, "mail": {"params": {"sum": pay.value}}}, "v")
    status, error = pay.end("v.pay")
    assert status is Status.FAILED
    assert "already done by pay#1, but v.mail uses its value" in error
    if not pay.has_steps:
        pay.submit({"pay": PAY, "mail": {"content": 'cat "$TASK_NEEDS"/pay/output', "needs": ["pay"]}}, "u")
        assert "u.mail reads its output or artifacts" in pay.end("u.pay")[1]


def test_the_value_of_an_untrusted_run_stays_untrusted(pay: Payouts) -> None:
    pay.put_pay(admin=False, description="changed")
    pay.paid()
    pay.put_pay(description="reviewed")
    pay.put_flow("outer", {"pay": PAY, "mail": {"params": {"sum": pay.value}}})
    run = pay.run("outer")
    assert pay.task(f"{run}.pay").trust.trusted
    assert pay.end(f"{run}.pay") == DONE
    assert not pay.task(f"{run}.pay").trust.trusted
    assert "that step is not trusted" in pay.error(f"{run}.mail")


def test_done_work_is_no_way_around_an_approval(pay: Payouts) -> None:
    pay.paid()
    pay.put_flow("outer", {"pay": PAY | {"approval": True}, "mail": {"needs": ["pay"]}})
    run = pay.run("outer")
    assert pay.ready() == []
    assert pay.approvals.approve_task(f"{run}.pay", BOB)["answer"] is Answer.OK
    assert pay.ready() == [f"{run}.mail"]


ROLLED_BACK: dict[str, dict[str, Any]] = {
    "pay": PAY,
    "check": {"needs": ["pay"]},
    "refund": {"needs": ["pay", "check"], "when": "failure", "undoes": ["pay"]},
}


def test_a_rollback_leaves_the_work_of_another_run_alone(pay: Payouts) -> None:
    pay.paid()
    pay.submit(ROLLED_BACK)
    pay.finish("w.check", ok=False)
    assert pay.end("w.refund")[0] is Status.CANCELLED
    found = StoreWorkflows(pay.store).workflow("w")
    assert found
    assert not found.get("warnings")


@pytest.mark.parametrize("when", ["failure", "always"])
def test_work_that_was_undone_is_done_again_by_a_retry(pay: Payouts, when: str) -> None:
    pay.submit(ROLLED_BACK | {"refund": ROLLED_BACK["refund"] | {"when": when}})
    pay.pay()
    pay.finish("w.check", ok=False)
    pay.finish("w.refund")
    pay.retry()
    pay.pay()
    assert pay.end("w.pay") == (Status.SUCCESS, "")
    assert pay.undone() == []


def test_a_step_gives_its_turn_to_the_run_that_it_waits_for(pay: Payouts) -> None:
    pay.put_pay(oneAtATime=True)
    pay.run("pay", day=TUESDAY)
    pay.submit({"first": {}, "pay": PAY | {"needs": ["first"]}})
    pay.finish("w.first", settle=False)
    pay.store.promote("leader")
    pay.run("pay", day=MONDAY)
    pay.pay()
    pay.pay(ok=False)
    pay.run("pay", day="2026-06-03")
    pay.look_again()
    pay.pay()
    pay.pay()
    assert pay.end("w.pay") == (Status.SUCCESS, "")


def test_on_each_is_refused_when_it_is_stored(pay: Payouts) -> None:
    steps = {"pay": PAY | {"onEach": True}}
    with pytest.raises(InvalidWorkflow, match="only one machine could run it"):
        pay.submit(steps)
    with pytest.raises(InvalidJob, match="only one machine could run it"):
        pay.put_flow("outer", steps)
    pay.put_pay(once=None)
    pay.put_flow("outer", steps)
    with pytest.raises(InvalidJob, match="only one machine could run it"):
        pay.put_pay()


def test_a_closed_day_counts_as_done(pay: Payouts) -> None:
    pay.put_pay(schedule=NIGHTLY)
    pay.fire("pay", MONDAY)
    pay.pay(ok=False)
    pay.operations.close_work("pay", None, "paid in cash", ANN)
    pay.submit({"pay": PAY, "mail": {"needs": ["pay"]}})
    assert pay.ready() == ["w.mail"]
    assert pay.end("w.pay") == (Status.SUCCESS, "somebody has closed this work" + ADVICE)


def test_a_day_older_than_the_records_fails_the_step_with_advice(pay: Payouts) -> None:
    pay.redis.hset(f"{pay.keys.namespace}work:pay", "horizon", TUESDAY)
    pay.submit({"pay": PAY})
    status, error = pay.end("w.pay")
    assert status is Status.FAILED
    assert f"`dts run pay -p day={MONDAY} --again`" in error


def test_a_schedule_that_meets_a_step_has_its_day_opened_by_its_failure(pay: Payouts) -> None:
    pay.put_pay(schedule=NIGHTLY)
    pay.submit({"pay": PAY})
    pay.settle()
    pay.fire("pay", MONDAY)
    pay.pay(ok=False)
    assert pay.owed() == [f"pay {MONDAY}"]
    plan = StoreRepairs.on(pay.service).plan_repair([], [])
    assert [work["jobId"] for work in plan["runs"]] == ["pay"]
