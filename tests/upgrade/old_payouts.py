"""A program that plays stories with the code of release 0.25.0, each in its own database of one Redis.

Its clock begins at noon on Monday, 1 March 2027. test_work_records.py upgrades these stores.
"""

import sys
from collections.abc import Callable
from datetime import date, timedelta
from functools import partial
from importlib import import_module
from typing import Any

from redis import Redis

from common.domain.result import Reason, failure
from common.features.schedules.schedule import Schedule
from stage5_ops.automation.open_work.operations import StoreOpenWork
from stage5_ops.automation.pauses.operations import StorePauses
from stage5_ops.automation.repairs.services import Repairer

DAY = {"day": {"type": "date", "default": "today"}}
NIGHTLY = {"cron": "0 23 * * *", "timezone": "UTC"}
ONCE = {"once": ["day", "region"]}
LOOPBACK = "127.0.0.1"
ANN = "api-1/ann"
Old = Any
"""The class Payouts of that release."""


def pauses(old: Old) -> Any:
    return StorePauses.on(old.service)


def close(old: Old, day: str) -> None:
    operations = StoreOpenWork.on(old.service)
    work_ids = [work["workId"] for work in old.open_work() if work["days"] == [day]]
    operations.close_work("pay", work_ids, "holiday", ANN)


def regions(old: Old, **fields: Any) -> None:
    """The 1st is paid, the 2nd fails, the 3rd is closed, the 4th is missed, and the 5th is paid."""
    old.define(**fields)
    old.schedule("eu")
    old.schedule("us")
    for exit_code in (0, 1, 1):
        old.night(exit_code)
    close(old, "2027-03-03")
    old.pass_hours(48)
    old.pay()


def listed_regions(old: Old, **fields: Any) -> None:
    regions(old, **fields)
    old.open_work()


def changed_default(old: Old) -> None:
    """The 1st is paid, and the 2nd and 3rd fail. Then the 3rd is paid manually, with a new default."""
    old.define(params=DAY | {"region": {"default": "eu"}, "batch": {"type": "integer", "default": 100}})
    old.schedule("eu")
    for exit_code in (0, 1, 1):
        old.night(exit_code)
    old.define(params=DAY | {"region": {"default": "eu"}, "batch": {"type": "integer", "default": 200}})
    old.run("pay", day="2027-03-03")
    old.pay()


def removed_region(old: Old) -> None:
    old.define(schedule=NIGHTLY)
    old.schedule("us")
    old.pass_hours(24)
    for task_id in old.ready():
        old.finish(task_id, ok=task_id.startswith("pay."))
    old.service.delete_schedule("us", ANN)


def paused_job(old: Old) -> None:
    old.define()
    old.schedule("eu")
    old.night()
    pauses(old).pause_jobs(["pay"], "audit", ANN)
    old.night()
    old.night()
    old.open_work()


def paused_schedule(old: Old) -> None:
    old.define()
    old.schedule("eu")
    old.night()
    old.service.pause_schedule("eu", ANN)
    old.night()
    old.open_work()
    old.night()


def moved_schedule(old: Old) -> None:
    old.define()
    old.schedule("eu")
    old.night()
    old.schedule("eu", "0 1 * * *")


def hourly(old: Old) -> None:
    """The last hour of the 1st fails, and the first hour of the 2nd succeeds."""
    old.define()
    old.schedule("eu", "0 * * * *")
    for hour in range(13, 25):
        old.pass_hours(1)
        old.pay(int(hour == 23))


def trial(old: Old) -> None:
    old.define()
    old.schedule("eu")
    old.run("pay")
    old.pay()


def timed(old: Old, cron: str) -> None:
    old.put_job({"jobId": "pay", "task": {"content": './pay "$TASK_SCHEDULED_AT"'}, "schedule": {"cron": cron}})
    for ok in (True, False, True):
        old.pass_hours(24 if cron.startswith("0 23") else 1)
        old.finish(old.ready()[0], ok=ok)


def in_progress(old: Old, **fields: Any) -> None:
    old.define(**fields)
    old.schedule("eu")
    old.schedule("us")
    old.pass_hours(24)


def steps(old: Old, **fields: Any) -> None:
    """On the 1st all succeeds, on the 2nd only the payout, and on the 3rd nothing. The 4th has just begun."""
    old.define(**fields)
    tasks = {"check": {"content": "./check"}, "pay": {"job": "pay", "needs": ["check"]}}
    tasks |= {"mail": {"content": "./mail", "needs": ["pay"]}}
    old.put_job({"jobId": "night", "workflow": {"tasks": tasks}, "schedule": NIGHTLY})
    for failing in ("", "mail", "check"):
        old.pass_hours(24)
        while ready := old.ready():
            old.finish(ready[0], ok=ready[0].rpartition(".")[2] != failing)
    old.pass_hours(24)


def refunded(old: Old, **fields: Any) -> None:
    """The payout of the 1st is refunded, because the step after it fails."""
    old.define(**fields)
    tasks = {"pay": {"job": "pay"}, "book": {"content": "./book", "needs": ["pay"]}}
    tasks |= {"refund": {"content": "./refund", "needs": ["book"], "when": "failure", "undoes": ["pay"]}}
    old.put_job({"jobId": "night", "workflow": {"tasks": tasks}, "schedule": NIGHTLY})
    old.pass_hours(24)
    while ready := old.ready():
        old.finish(ready[0], ok=not ready[0].endswith(".book"))


def timed_out(old: Old) -> None:
    old.define(**ONCE)
    old.schedule("eu")
    old.pass_hours(24)
    old.backend.ends(old.backend.run(old.ready()[0], "agent-1"), failure(Reason.TIMEOUT, "it took too long"))


def followers(old: Old) -> None:
    """The receipt of the 1st is sent, that of the 2nd fails, and that of the 3rd is left out by a pause."""
    old.define()
    old.schedule("eu")
    after = {"job": "pay", "params": {"day": {"from": "day"}}}
    params = DAY | {"region": {"default": "receipt"}}
    old.put_job({"jobId": "receipt", "params": params, "task": {"content": "./send"}, "after": after})
    for exit_code in (0, 1):
        old.night()
        old.pay(exit_code)
    pauses(old).pause_jobs(["receipt"], "audit", ANN)
    old.night()
    old.settle()


def running_repair(old: Old) -> None:
    old.define(**ONCE)
    old.schedule("eu")
    for _ in range(3):
        old.night(1)
    old.start_repair()
    Repairer(old.store).step()


def restored(old: Old) -> None:
    old.define()
    old.schedule("eu")
    old.night(1)
    old.restore()


def long_history(old: Old) -> None:
    """It has paid 410 days in one afternoon, so it has dropped the records of the first ten."""
    old.define()
    old.schedule("eu")
    for number in range(410):
        old.run("pay", day=str(date(2026, 1, 1) + timedelta(number)))
        old.pay()


def undated(old: Old) -> None:
    old.put_job({"jobId": "sync", "task": {"content": "./sync"}, "schedule": NIGHTLY})
    schedule = Schedule.of(NIGHTLY | {"task": {"content": "./tidy"}})
    old.service.put_schedule("tidy", schedule, ANN)
    for ok in (True, False):
        old.pass_hours(24)
        for task_id in old.ready():
            old.finish(task_id, ok=ok)
    old.pass_hours(24)


STORIES: dict[str, Callable[[Old], None]] = {
    **{story.__name__: story for story in (regions, listed_regions, changed_default, removed_region, paused_job)},
    **{story.__name__: story for story in (paused_schedule, moved_schedule, hourly, trial, in_progress, steps)},
    **{story.__name__: story for story in (followers, running_repair, restored, long_history, undated)},
    **{story.__name__: story for story in (refunded, timed_out)},
    **{
        f"{story.__name__} once": partial(story, **ONCE)
        for story in (regions, listed_regions, in_progress, steps, refunded)
    },
    "timed daily": partial(timed, cron="0 23 * * *"),
    "timed hourly": partial(timed, cron="0 * * * *"),
}


def main(port: str) -> None:
    for number, story in enumerate(STORIES.values()):
        redis = Redis(LOOPBACK, int(port), number, decode_responses=True)
        story(import_module("tests.stage5.automation.gaps.payouts").Payouts(redis))


if __name__ == "__main__":
    main(*sys.argv[1:])
