"""Of all runs with the same values in the parameters of `once`, at most one is in progress or has succeeded."""

from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta
from typing import Any

import pytest

from common.domain.errors import AlreadyDone, InvalidJob
from common.domain.status import Answer
from common.features.schedules.runs import BACKFILL
from common.features.stage5.jobs.once import Obstacle, obstacle_of
from stage5_ops.automation.jobs.model import Job
from stage5_ops.automation.reruns.from_step.operations import Reruns
from tests.stage5.automation.jobs.flows.stepped import ANN, BOB, workflow
from tests.stage5.automation.open_work.nights import DAY, MONDAY, TUESDAY, Nights
from tests.support.clock import StoreClock

long = pytest.mark.long

PARAMS = DAY | {"region": {"default": "eu"}, "batch": {"type": "integer", "default": 500}}
STEPS = {"workflow": workflow({"pay": {}})}
SHAPES = pytest.mark.parametrize("shape", [{}, STEPS], ids=["task", "steps"])


def put_payout(nights: Nights, **fields: Any) -> None:
    nights.nightly("pay", **({"params": PARAMS, "once": ["day", "region"]} | fields))


def end(nights: Nights, *, ok: bool = True) -> None:
    (task_id,) = nights.ready()
    nights.finish(task_id, ok=ok)


def pay(nights: Nights, day: str = MONDAY, **params: Any) -> None:
    nights.run("pay", day=day, **params)
    end(nights)


def refusal(nights: Nights, day: str = MONDAY, **params: Any) -> Obstacle:
    with pytest.raises(AlreadyDone) as refused:
        nights.run("pay", day=day, **params)
    return obstacle_of(refused.value)


def last_outcome(nights: Nights) -> tuple[str, str]:
    entry = nights.store.schedule_history("pay")[-1]
    return entry["outcome"], entry.get("reason", "")


@SHAPES
def test_a_second_run_is_refused_whatever_its_other_parameters(nights: Nights, shape: dict[str, Any]) -> None:
    put_payout(nights, **shape)
    nights.run("pay", day=MONDAY)
    assert (refusal(nights).state, refusal(nights).run_name) == ("running", "pay#1")
    end(nights)

    assert (refusal(nights, batch=50).state, refusal(nights).run_name) == ("done", "pay#1")
    pay(nights, region="us")
    pay(nights, TUESDAY)


@long
def test_one_of_many_starts_at_the_same_moment_passes(nights: Nights) -> None:
    put_payout(nights)

    def start(batch: int) -> bool:
        try:
            return bool(nights.run("pay", day=MONDAY, batch=batch))
        except AlreadyDone:
            return False

    with ThreadPoolExecutor(8) as pool:
        assert sum(pool.map(start, range(24))) == 1


@long
@SHAPES
@pytest.mark.parametrize("how", ["", BACKFILL])
def test_a_schedule_skips_a_done_day_and_names_its_run(nights: Nights, shape: dict[str, Any], how: str) -> None:
    put_payout(nights, **shape)
    pay(nights, batch=50)
    nights.fire("pay", MONDAY, how)

    assert nights.ready() == []
    assert last_outcome(nights) == ("skipped", "pay#1 has done this work already")
    assert nights.undone() == []


@long
@pytest.mark.parametrize(("ok", "undone"), [(True, []), (False, [f"pay {MONDAY} failed"])])
def test_a_skipped_day_is_open_if_the_other_run_fails(nights: Nights, ok: bool, undone: list[str]) -> None:
    put_payout(nights)
    nights.run("pay", day=MONDAY)
    nights.fire("pay", MONDAY)
    end(nights, ok=ok)

    assert nights.undone() == undone


@long
def test_a_run_with_another_batch_settles_the_failed_day(nights: Nights) -> None:
    put_payout(nights)
    nights.fail("pay", MONDAY)
    pay(nights, batch=50)
    assert nights.undone() == []


@SHAPES
def test_no_retry_repeats_work_that_another_run_has_done(nights: Nights, shape: dict[str, Any]) -> None:
    put_payout(nights, **shape)
    failed = nights.fire("pay", MONDAY)
    end(nights, ok=False)
    pay(nights)

    ways = [lambda: nights.service.retry([f"{failed}.pay" if shape else failed], ANN)]
    if shape:
        ways += [
            lambda: nights.service.retry_workflow(failed, ANN),
            lambda: nights.service.repeat_workflow(failed, ANN),
            lambda: Reruns.on(nights.service).rerun(failed, ["pay"], ANN),
        ]
    for way in ways:
        with pytest.raises(AlreadyDone, match="pay#2 has done this work"):
            way()
    assert nights.ready() == []


@long
def test_a_bulk_retry_starts_one_run_of_each_day(nights: Nights) -> None:
    put_payout(nights)
    failed = [nights.fail("pay", MONDAY), nights.fail("pay", TUESDAY), nights.run("pay", day=MONDAY)]
    end(nights, ok=False)

    assert nights.service.retry(failed, ANN) == [Answer.OK, Answer.OK, Answer.CONFLICT]


@long
def test_run_now_is_refused(nights: Nights) -> None:
    put_payout(nights)
    pay(nights, "today")
    with pytest.raises(AlreadyDone, match="pay#1"):
        nights.service.run_schedule("pay", ANN)


@long
def test_a_repeated_request_gets_its_first_answer(nights: Nights) -> None:
    put_payout(nights)
    first = nights.jobs.run_job("pay", {"day": MONDAY}, ANN, "request-1")
    end(nights)
    again = nights.jobs.run_job("pay", {"day": MONDAY}, ANN, "request-1")
    assert (again["answer"], again["taskId"]) == (Answer.SAME, first["taskId"])


def test_insisting_lets_one_start_of_that_person_pass(nights: Nights) -> None:
    put_payout(nights)
    pay(nights)
    pay(nights, TUESDAY)
    assert nights.operations.allow_again("pay", refusal(nights).work_id, ANN)

    with pytest.raises(AlreadyDone):
        nights.jobs.run_job("pay", {"day": MONDAY}, BOB)
    assert refusal(nights, TUESDAY).state == "done"
    pay(nights)
    assert refusal(nights).run_name == "pay#3"


@long
def test_a_closed_day_counts_as_done(nights: Nights) -> None:
    put_payout(nights)
    nights.fail("pay", MONDAY)
    nights.operations.close_work("pay", None, "paid at the bank", ANN)
    assert refusal(nights).state == "closed"


@long
def test_adding_once_respects_done_open_and_running_work(nights: Nights) -> None:
    put_payout(nights, once=None)
    nights.fail("pay", MONDAY)
    pay(nights, batch=50)
    failed = nights.fail("pay", TUESDAY)
    nights.run("pay", day="2026-06-03", batch=7)

    put_payout(nights)

    assert [refusal(nights, day).state for day in (MONDAY, "2026-06-03")] == ["done", "running"]
    assert nights.undone() == [f"pay {TUESDAY} failed"]
    assert nights.state(failed)["open"]
    end(nights)
    assert refusal(nights, "2026-06-03").state == "done"
    pay(nights, TUESDAY, batch=50)
    assert nights.undone() == []
    assert not [found for found in nights.violations() if found.startswith("I52")]


@long
def test_removing_once_keeps_open_work(nights: Nights) -> None:
    put_payout(nights)
    nights.fail("pay", MONDAY)
    put_payout(nights, once=None)
    assert nights.undone() == [f"pay {MONDAY} failed"]
    pay(nights)
    assert (nights.undone(), refusal(nights).state) == ([], "done")


@long
def test_a_renamed_date_keeps_its_done_days(nights: Nights) -> None:
    put_payout(nights)
    pay(nights)
    put_payout(nights, params={"date": DAY["day"]}, once=["date"])

    with pytest.raises(AlreadyDone, match="pay#1 has done"):
        nights.run("pay", date=MONDAY)
    nights.run("pay", date=TUESDAY)


@long
@pytest.mark.parametrize("area", ["eu", "us"])
def test_a_renamed_parameter_does_not_count_as_its_default(nights: Nights, area: str) -> None:
    put_payout(nights)
    pay(nights, region="us")
    put_payout(nights, params=DAY | {"area": {"default": "eu"}}, once=["day", "area"])

    with pytest.raises(AlreadyDone, match="older than the records"):
        nights.run("pay", day=MONDAY, area=area)


@long
def test_the_days_of_many_regions_are_kept_for_400_days(nights: Nights, clock: StoreClock) -> None:
    put_payout(nights, schedule=None)
    for region in range(410):
        pay(nights, region=f"r{region}")
    assert refusal(nights, region="r0").state == "done"

    clock.advance(timedelta(402))
    nights.backend.agent()
    nights.store.announce("scheduler s1", sorted(nights.store.used_features()), 10**6)
    pay(nights, "today")

    assert refusal(nights, region="r0").state == "forgotten"
    pay(nights, TUESDAY, region="r0")


@pytest.mark.parametrize(
    ("fields", "error"),
    [
        ({"once": True}, r"like `once: \[day\]`"),
        ({"once": []}, r"like `once: \[day\]`"),
        ({"once": ["dya"]}, "'dya'.*day"),
        ({"once": ["day"], "repair": "last"}, "Remove `repair: last`"),
    ],
)
def test_a_wrong_once_is_refused(fields: dict[str, Any], error: str) -> None:
    with pytest.raises(InvalidJob, match=error):
        Job.of({"task": {"content": "./pay"}, "params": DAY, **fields})


def test_once_implies_repair_all() -> None:
    document = Job.of({"task": {"content": "./pay"}, "params": DAY, "once": "day"}).document()
    assert (document["once"], document["repair"]) == (["day"], "all")
    assert Job.of(document).document() == document
