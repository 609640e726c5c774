"""After an upgrade from 0.25.0, each done or closed day is refused, and each open day is listed and paid once."""

from collections.abc import Iterator
from itertools import count
from typing import Any

import pytest
from redis import Redis

from common.domain.errors import AlreadyDone
from common.store.scripts import Scripts
from stage5_ops.automation.open_work.restore import doubt_undone_work
from stage5_ops.automation.pauses.operations import StorePauses
from stage5_ops.automation.repairs.services import Repairer
from stage5_ops.migrations.store.work_records.migration import INDEXES, PARTS
from tests.stage5.automation.gaps.payouts import Payouts
from tests.stage5.automation.jobs.random_runs.clock import HOUR
from tests.support.migrations import migrate
from tests.upgrade.old_payouts import ANN, STORIES
from tests.upgrade.story_stores import Load
from tests.upgrade.story_stores import old_store as old_store  # noqa: PLC0414
from tests.upgrade.story_stores import old_stores as old_stores  # noqa: PLC0414
from tests.upgrade.story_stores import upgraded as upgraded  # noqa: PLC0414

pytestmark = pytest.mark.long

WITH_AND_WITHOUT_ONCE = pytest.mark.parametrize("once", ["", " once"])
SAFE_REASONS = ("missed", "schedule-paused", "schedule-changed", "not-started", "cancelled")


class Killed(BaseException):
    pass


def is_refused(payouts: Payouts, day: int, job_id: str = "pay", **params: Any) -> bool:
    try:
        payouts.run(job_id, day=f"2027-03-{day:02}", **params)
    except AlreadyDone:
        return True
    return False


def undone(payouts: Payouts) -> list[str]:
    return [" ".join([work["jobId"], *work["days"], work["reason"]]) for work in payouts.open_work()]


def repair(payouts: Payouts) -> list[str]:
    """Repair all but unknown work, and return what has been paid since the upgrade."""
    payouts.start_repair(*SAFE_REASONS)
    for _ in range(3):
        payouts.let_repairs_work()
    return sorted(payouts.paid)


def finish_all(payouts: Payouts) -> list[str]:
    """Let all tasks succeed, and return their ids."""
    finished = []
    while ready := payouts.ready():
        payouts.finish(ready[0])
        finished.append(ready[0])
    return finished


@WITH_AND_WITHOUT_ONCE
@pytest.mark.parametrize("story", ["regions", "listed_regions"])
def test_each_day_of_each_region_is_paid_once(upgraded: Load, story: str, once: str) -> None:
    payouts = upgraded(story + once)
    assert sorted(payouts.listed()) == ["eu 03-02 failed", "eu 03-04 missed", "us 03-02 failed", "us 03-04 missed"]
    assert all(is_refused(payouts, day, region=region) for day in (1, 3, 5) for region in ("eu", "us"))
    assert repair(payouts) == ["eu 03-02", "eu 03-04", "us 03-02", "us 03-04"]
    assert payouts.listed() == []
    assert all(is_refused(payouts, day, region=region) for day in (2, 4) for region in ("eu", "us"))


def test_the_days_between_the_old_server_and_the_new_one_are_started_or_listed(old_store: Load) -> None:
    payouts = old_store("listed_regions")
    payouts.clock.advance(48 * HOUR)
    migrate(payouts.store)
    payouts.pass_hours(0)
    payouts.pay()
    assert sorted(payouts.paid) == ["eu 03-07", "us 03-07"]
    assert {"eu 03-06 missed", "us 03-06 missed"} < set(payouts.listed())


def test_a_changed_default_leaves_the_days_done(upgraded: Load) -> None:
    payouts = upgraded("changed_default")
    assert payouts.listed() == ["eu 03-02 failed"]
    assert is_refused(payouts, 1)
    with pytest.raises(AlreadyDone):
        payouts.retry("eu.20270303T230000Z")
    assert repair(payouts) == ["eu 03-02"]
    assert payouts.listed() == []
    assert is_refused(payouts, 2)


def test_the_region_of_a_removed_schedule_stays_work_of_its_own(upgraded: Load) -> None:
    payouts = upgraded("removed_region")
    assert payouts.listed() == ["us 03-01 failed"]
    assert is_refused(payouts, 1)
    assert repair(payouts) == ["us 03-01"]


def test_the_days_of_a_pause_that_goes_on_are_listed(upgraded: Load) -> None:
    payouts = upgraded("paused_job")
    payouts.night()
    assert payouts.listed() == ["eu 03-02 paused", "eu 03-03 paused", "eu 03-04 paused"]
    assert {work["pauseReason"] for work in payouts.open_work()} == {"audit"}
    StorePauses.on(payouts.service).resume_jobs(["pay"], "", ANN)
    assert repair(payouts) == ["eu 03-02", "eu 03-03", "eu 03-04"]


def test_the_days_of_a_paused_schedule_are_listed(upgraded: Load) -> None:
    payouts = upgraded("paused_schedule")
    payouts.night()
    assert payouts.listed() == [f"eu 03-0{day} schedule-paused" for day in (2, 3, 4)]


def test_the_day_that_a_change_has_skipped_is_listed(upgraded: Load) -> None:
    payouts = upgraded("moved_schedule")
    payouts.night()
    assert payouts.listed() == ["eu 03-02 schedule-changed"]
    assert repair(payouts) == ["eu 03-02", "eu 03-03"]


def test_an_hourly_job_keeps_its_failed_last_hour_and_goes_on_with_today(upgraded: Load) -> None:
    payouts = upgraded("hourly")
    assert payouts.listed() == ["eu 03-01 failed"]
    payouts.pass_hours(1)
    payouts.pay()
    assert repair(payouts) == ["eu 03-01", "eu 03-02"]


def test_a_trial_at_noon_does_not_stop_the_run_of_the_evening(upgraded: Load) -> None:
    payouts = upgraded("trial")
    payouts.night()
    assert payouts.paid == ["eu 03-01"]


@pytest.mark.parametrize(
    ("story", "times", "failed"),
    [
        ("timed daily", ("2027-03-01T23:00Z", "2027-03-03T23:00Z"), "pay.20270302T230000Z"),
        ("timed hourly", ("2027-03-01T13:00Z", "2027-03-01T15:00Z"), "pay.20270301T140000Z"),
    ],
)
def test_a_job_that_reads_its_time_keeps_its_times(
    upgraded: Load, story: str, times: tuple[str, str], failed: str
) -> None:
    payouts = upgraded(story)
    assert [work["run"]["taskId"] for work in payouts.open_work() if work["run"]] == [failed]
    assert payouts.redis.zcard("work:pay:list:settled") == len(times)
    payouts.retry(failed)
    assert finish_all(payouts) == [failed]
    assert undone(payouts) == []


@WITH_AND_WITHOUT_ONCE
def test_runs_in_progress_hold_their_days_and_record_their_ends(upgraded: Load, once: str) -> None:
    payouts = upgraded("in_progress" + once)
    assert is_refused(payouts, 1, region="us")
    payouts.finish("eu.20270301T230000Z")
    payouts.finish("us.20270301T230000Z", ok=False)
    assert payouts.listed() == ["us 03-01 failed"]
    assert is_refused(payouts, 1)
    assert not payouts.redis.exists("works:unfinished")


@WITH_AND_WITHOUT_ONCE
def test_the_steps_of_workflows_pay_each_day_once(upgraded: Load, once: str) -> None:
    payouts = upgraded("steps" + once)
    assert undone(payouts) == ["night 2027-03-02 failed", "night 2027-03-03 failed"]
    finished = finish_all(payouts)
    for day in (2, 3):
        payouts.retry(f"night.2027030{day}T230000Z")
        finished += finish_all(payouts)
    assert [task_id[6:14] for task_id in finished if task_id.endswith(".pay")] == ["20270304", "20270303"]
    assert undone(payouts) == []
    assert all(is_refused(payouts, day) for day in (1, 2, 3, 4))


@WITH_AND_WITHOUT_ONCE
def test_an_old_step_counts_as_done_if_somebody_has_paid_its_day_since(upgraded: Load, once: str) -> None:
    payouts = upgraded("steps" + once)
    finish_all(payouts)
    assert not is_refused(payouts, 3)
    finish_all(payouts)

    payouts.retry("night.20270303T230000Z")

    assert [task_id.rpartition(".")[2] for task_id in finish_all(payouts)] == ["check", "mail"]


@WITH_AND_WITHOUT_ONCE
def test_a_day_that_was_refunded_is_paid_by_the_repair(upgraded: Load, once: str) -> None:
    payouts = upgraded("refunded" + once)
    assert undone(payouts) == ["night 2027-03-01 failed"]
    payouts.start_repair()
    Repairer(payouts.store).step()
    assert [task_id.rpartition(".")[2] for task_id in finish_all(payouts)] == ["pay", "book"]
    assert undone(payouts) == []
    assert is_refused(payouts, 1)


def test_a_payout_that_was_ended_by_its_time_limit_is_unknown(upgraded: Load) -> None:
    payouts = upgraded("timed_out")
    assert payouts.listed() == ["eu 03-01 unknown"]
    assert is_refused(payouts, 1)


def test_followers_keep_their_days(upgraded: Load) -> None:
    payouts = upgraded("followers")
    assert undone(payouts) == ["receipt 2027-03-02 failed", "receipt 2027-03-03 paused"]
    assert is_refused(payouts, 1, "receipt")
    StorePauses.on(payouts.service).resume_jobs(["receipt"], "", ANN)
    assert repair(payouts) == ["receipt 03-02", "receipt 03-03"]
    assert undone(payouts) == []


def test_a_running_repair_goes_on(upgraded: Load) -> None:
    payouts = upgraded("running_repair")
    payouts.let_repairs_work()
    payouts.let_repairs_work()
    assert payouts.paid == ["eu 03-01", "eu 03-02", "eu 03-03"]
    assert payouts.listed() == []


def test_work_that_a_restore_has_doubted_is_unknown(upgraded: Load) -> None:
    payouts = upgraded("restored")
    assert payouts.listed() == ["eu 03-01 unknown"]
    assert is_refused(payouts, 1)


def test_a_day_whose_record_was_dropped_is_refused(upgraded: Load) -> None:
    payouts = upgraded("long_history")
    for day in ("2026-01-01", "2026-01-10", "2026-01-11", "2027-02-14"):
        with pytest.raises(AlreadyDone):
            payouts.run("pay", day=day)
    assert not is_refused(payouts, 1)


def test_the_next_success_of_a_job_without_a_date_makes_up_for_its_failure(upgraded: Load) -> None:
    payouts = upgraded("undated")
    assert undone(payouts) == ["sync failed", "tidy failed"]
    finish_all(payouts)
    assert undone(payouts) == []


@pytest.mark.parametrize(
    ("story", "unknown"),
    [
        ("regions", ["eu 03-02", "eu 03-04", "us 03-02", "us 03-04"]),
        ("in_progress once", ["eu 03-01", "us 03-01"]),
        ("paused_job", ["eu 03-02", "eu 03-03"]),
    ],
)
def test_the_restore_of_an_old_backup_doubts_all_that_was_not_done(
    old_store: Load, story: str, unknown: list[str]
) -> None:
    payouts = old_store(story)
    payouts.hold(1)
    migrate(payouts.store)
    doubt_undone_work(payouts.store, ANN)
    payouts.resume()
    assert sorted(payouts.listed()) == [f"{work} unknown" for work in unknown]
    assert payouts.ready() == []


def state_of(payouts: Payouts) -> dict[str, Any]:
    """Return what decides about a repeat or a repair."""
    redis = payouts.redis
    listed = undone(payouts)
    return {
        "listed": sorted(listed),
        "lists": {key: sorted(redis.zrange(key, 0, -1)) for key in redis.scan_iter("work:*:list:*")},
        "unfinished": redis.zrange("works:unfinished", 0, -1),
        "items": [redis.hmget(key, "item:0", "item:1") for key in redis.scan_iter("repair:*")],
    }


@pytest.mark.parametrize("story", ["regions", "steps", "followers", "running_repair", "undated"])
def test_a_migration_that_dies_after_any_script_ends_with_the_same_records(
    old_store: Load, story: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    whole = old_store(story)
    migrate(whole.store)
    expected = state_of(whole)
    real_call = Scripts.call
    calls_left: Iterator[int] = iter(())

    def call(*args: Any, **kwargs: Any) -> Any:
        answer = real_call(*args, **kwargs)
        if next(calls_left, None) == 0:
            raise Killed
        return answer

    monkeypatch.setattr(Scripts, "call", call)
    for survived in count():
        payouts = old_store(story)
        payouts.redis.hset("store:format", "number", 8)
        calls_left = iter(range(survived, -1, -1))
        try:
            migrate(payouts.store)
            return
        except Killed:
            payouts.redis.delete("store:migration")
        migrate(payouts.store)
        assert state_of(payouts) == expected, survived


@pytest.mark.parametrize("story", STORIES)
def test_a_full_store_is_migrated_and_keeps_no_old_key(old_store: Load, story: str) -> None:
    payouts = old_store(story)
    redis = payouts.redis
    # The clock of the test writes with each script, which a full store refuses.
    full = type(payouts.store)(Redis(connection_pool=redis.connection_pool))
    redis.config_set("maxmemory", 1)
    migrate(full)
    assert not redis.exists(*INDEXES)
    assert not [key for key in redis.keys("work:*") if key.split(":", 2)[-1] in PARTS]
    assert not [name for key in ("work:pay", "work:tidy") for name in redis.hkeys(key) if ":" in name]
    assert not [key for key in redis.keys("schedule:*") if redis.type(key) == "hash" and redis.hexists(key, "account")]
