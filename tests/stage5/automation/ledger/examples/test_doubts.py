"""A person's start is refused if its work may be done under another name, or by a command that was stopped."""

import pytest

from tests.stage5.automation.ledger.examples.lab import MAIL, ONCE, OTHER_PARAMS, PAY, YESTERDAY, Lab, daily, job, steps

pytestmark = pytest.mark.long


def with_batch(default: int) -> dict[str, object]:
    return PAY | {"params": YESTERDAY | OTHER_PARAMS | {"batch": {"type": "integer", "default": default}}}


def test_the_old_default_is_the_same_work_if_somebody_types_it(lab: Lab) -> None:
    lab.put(with_batch(100))
    lab.until("03-02T12")
    lab.put(with_batch(200))

    assert lab.hand("pay", "03-01", batch=100) == "done"


def test_a_typed_value_is_the_same_work_once_it_is_the_default(lab: Lab) -> None:
    lab.put(with_batch(100))
    lab.hand("pay", "02-20", batch=200)
    lab.put(with_batch(200))

    assert lab.hand("pay", "02-20") == "done"


def test_the_defaults_may_be_the_work_that_a_schedule_has_done_with_its_own_values(lab: Lab) -> None:
    lab.put(PAY | {"schedule": daily(2, params={"batch": 10})})
    lab.until("03-02T12")

    assert lab.hand("pay", "03-01") == "unknown"
    assert lab.open() == {}
    assert lab.hand("pay", "03-01", region="us") == "started"
    assert lab.hand("pay", "03-01", again=True) == "started"


def test_the_order_of_a_list_makes_no_other_work(lab: Lab) -> None:
    lab.put(job("pay", params=YESTERDAY | {"regions": {"type": "list"}}, once=["day", "regions"]))
    lab.hand("pay", regions=["eu", "us"])

    assert lab.hand("pay", regions=["us", "eu"]) == "done"


@pytest.mark.parametrize(("has_begun", "answer"), [(True, "unknown"), (False, "started")])
def test_a_payout_that_is_cancelled_at_work_may_have_paid(lab: Lab, has_begun: bool, answer: str) -> None:
    lab.put(PAY | ONCE)
    lab.start("pay", "02-20")
    (task_id,) = lab.system.let_services_work()
    attempt = lab.system.begin(task_id) if has_begun else 0
    lab.system.cancel(task_id)
    if has_begun:
        lab.system.stop(task_id, attempt, "CANCELLED")

    assert lab.hand("pay", "02-20") == answer


def test_after_a_restore_the_job_of_a_step_may_have_done_the_unknown_days_of_its_workflow(lab: Lab) -> None:
    night = job("night", workflow=steps(pay={"job": "pay"}), schedule=daily(2))
    lab.put(job("pay", params=YESTERDAY | OTHER_PARAMS, **ONCE), night)
    lab.until("03-02T12", broken="pay")
    lab.system.back_up()
    lab.jump("03-03T12")
    lab.system.restore()

    assert [lab.hand("pay", day) for day in ("02-20", "03-01", "03-02")] == ["started", "unknown", "unknown"]

    lab.repair("unknown")
    assert lab.did("pay") == ["02-20", "03-01", "03-02"]


def test_a_closed_day_of_a_workflow_is_closed_for_its_step_but_that_of_a_follower_is_not(lab: Lab) -> None:
    night = job("night", workflow=steps(pay={"job": "pay"}), schedule=daily(2))
    lab.put(PAY | ONCE | {"schedule": daily(20)}, night, MAIL)
    lab.until("03-02T12", broken="pay")
    assert lab.close("night", "03-01")
    assert lab.close("mail", "03-05")

    assert [lab.hand("pay", day) for day in ("03-01", "03-05")] == ["closed", "started"]
