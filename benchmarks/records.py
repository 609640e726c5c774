"""Measures the slowest script of a job with `once` that has records for 400 days of 50 regions.

No script may take over 100 ms, because Redis does nothing else meanwhile. Its SLOWLOG also counts the time that other
programs take from it, so this prints the best of several rounds. It also counts the scripts of work without a date. To
compare those with an earlier version, copy this file into its checkout, and use `--rounds 0`.

Last, it measures backfills and a plan by the processor time of this process and of Redis.

python -m benchmarks.records [--days 400] [--regions 50] [--rounds 3]
"""

import logging
import time
from collections import defaultdict
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from datetime import UTC, date, datetime, timedelta
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, NamedTuple
from unittest.mock import patch

import click
from redis import Redis

from common.features.schedules.schedule import Schedule
from common.features.upgrades.versions import FEATURES, STAGE_5_FEATURES
from common.store.scripts import Scripts
from common.text.timestamps import from_seconds
from dts_tools.lab.profile import Profile
from dts_tools.lab.servers.redis import redis_binary
from dts_tools.output.console import print_table
from stage2_zk.scheduler.scans.schedules import ScheduleScan
from stage5_ops.automation.open_work.days.operations import StoreDays
from stage5_ops.automation.open_work.store import OpenWorkStore
from stage5_ops.automation.repairs.closing import StoreClosing
from stage5_ops.automation.repairs.operations import StoreRepairs
from tests.stage5.automation.jobs.flows.stepped import ANN
from tests.stage5.automation.jobs.random_runs.clock import DAY, MovedClock
from tests.stage5.automation.jobs.random_runs.cluster import TERM
from tests.stage5.automation.open_work.nights import NIGHTLY, Nights
from tests.support.servers import RedisProcess

JOB = "pay"
PARAMS = {"day": {"type": "date", "default": "today"}, "region": {}, "currency": {"default": "EUR"}}
BACKFILLED_DAYS = 1000
MISSED_DAYS = 14
LOGGED_FROM = 20
"""Faster commands are not logged, in microseconds. No script is that fast."""


class Slowest(NamedTuple):
    """The slowest script of one action."""

    ms: float
    script: str
    records: int
    """How many records the job had before the action."""


class Payout(Nights):
    """A job with a schedule for each region, and a clock that moves by whole days."""

    def __init__(self, redis: Redis, regions: int) -> None:
        self.clock = MovedClock(redis)
        super().__init__(redis)
        self.store.announce("scheduler s1", [*STAGE_5_FEATURES, *FEATURES], 10_000 * DAY)
        self.define(once=["day", "region"])
        for region in (f"region-{number}" for number in range(regions)):
            self.service.put_schedule(region, Schedule.of(NIGHTLY | {"job": JOB, "params": {"region": region}}), ANN)

    def define(self, once: list[str]) -> None:
        self.put_job({"jobId": JOB, "params": PARAMS, "once": once, "task": {"content": "./pay"}})
        self.list_open_work()

    def settle_days(self, days: int) -> None:
        """Let days pass, and close their work. Such records are kept like done ones, and are much faster to make."""
        # An earlier version, whose scripts `count_scripts` can count, lacks this module.
        from stage5_ops.automation.open_work.rules.pieces import scheduled_piece

        works = OpenWorkStore(self.store)
        rule = works.rule(JOB)
        for _ in range(days):
            self.clock.advance(DAY)
            yesterday = self.clock.time() - DAY / 2
            works.close_pieces(JOB, [scheduled_piece(rule, each, yesterday) for each in rule.schedules], "paid", ANN)
        self.run_scheduler()
        self.list_open_work()

    @property
    def today(self) -> date:
        return datetime.fromtimestamp(self.clock.time(), UTC).date()

    def miss_and_run_manually(self, regions: int) -> None:
        """Let all regions miss some days, and do half of them with values that no schedule has."""
        self.put_job({"jobId": JOB, "params": PARAMS, "task": {"content": "./pay"}})
        self.list_open_work()
        self.pause_for(MISSED_DAYS)
        self.resume()
        for days_ago in range(MISSED_DAYS):
            for number in range(regions // 2):
                self.run(JOB, day=str(self.today - timedelta(days_ago)), region=f"region-{number}", currency="USD")
            self.finish_all()

    def pause_for(self, days: int) -> None:
        self.pauses.pause_jobs([JOB], "an audit", ANN)
        self.clock.advance(days * DAY)
        self.run_scheduler()

    def resume(self) -> None:
        self.list_open_work()
        self.pauses.resume_jobs([JOB], "", ANN)

    def restore(self) -> None:
        from stage5_ops.automation.open_work.restore import mark_unknown_days

        now = from_seconds(self.clock.time())
        self.redis.hset(self.keys.restore_hold, mapping={"since": now, "backupAt": now})
        mark_unknown_days(self.store, ANN)
        self.redis.delete(self.keys.restore_hold)

    def run_scheduler(self) -> None:
        while not ScheduleScan(self.store, TERM, self.clock).step():
            pass

    def list_open_work(self) -> None:
        self.operations.open_work(JOB, per_job=1000, all_reasons=True)

    def close_open_work(self) -> None:
        while rows := self.operations.open_work(JOB, per_job=1000, all_reasons=True)["jobs"]:
            StoreClosing.on(self.service).close_work(JOB, [work["workId"] for work in rows[0]["work"]], "paid", ANN)


@contextmanager
def own_redis() -> Iterator[Redis]:
    with TemporaryDirectory() as folder:
        server = RedisProcess("embedded", redis_binary(Profile.EMBEDDED), Path(folder))
        server.start()
        try:
            yield server.client()
        finally:
            server.kill()


@contextmanager
def script_names() -> Iterator[dict[str, str]]:
    """Collect the names of the scripts that are called, by their digests."""
    names = {}
    get_script = Scripts._get_script

    def get_and_note(scripts: Scripts, name: str) -> Any:
        script = get_script(scripts, name)
        names[script.sha] = name
        return script

    with patch.object(Scripts, "_get_script", get_and_note):
        yield names


def logged_scripts(redis: Redis, action: Callable[[], object]) -> list[tuple[float, str]]:
    """Return the milliseconds and the name of each script that an action runs."""
    redis.config_set("slowlog-log-slower-than", LOGGED_FROM)
    redis.config_set("slowlog-max-len", 1_000_000)
    redis.slowlog_reset()
    with script_names() as names:
        action()
    found = []
    for _, _, microseconds, (command, *args), *_ in redis.execute_command("SLOWLOG", "GET", -1):  # type: ignore[no-untyped-call]
        if command.upper() == "EVALSHA":
            found.append((microseconds / 1000, names[args[0]]))
    return found


def measure(redis: Redis, days: int, regions: int) -> dict[str, Slowest]:
    """Return the slowest script of each action."""
    payout = Payout(redis, regions)
    payout.settle_days(days)
    actions: dict[str, Callable[[], object]] = {
        "a run": lambda: payout.run(JOB, region="region-0"),
        "its end": payout.finish_all,
        "a change of `once`": lambda: payout.define(once=["day", "region", "currency"]),
        f"a pause of {days} days without a scheduler": lambda: payout.pause_for(days),
        "the update after it": payout.resume,
        "a list of open work": payout.list_open_work,
        "the table of days": StoreDays.on(payout.service).day_table,
        "a repair plan": StoreRepairs.on(payout.service).plan_repair,
        "a restore": payout.restore,
        "closing": payout.close_open_work,
    }
    slowest = {}
    for name, action in actions.items():
        records = redis.hlen(f"{payout.keys.namespace}work:{JOB}:records")
        slowest[name] = Slowest(*max(logged_scripts(redis, action)), records)
    return slowest


def measure_plans(redis: Redis, regions: int) -> dict[str, tuple[float, float]]:
    """Return for each action its processor time, and the time of its slowest script, in ms."""
    # An earlier version, whose scripts `count_scripts` can count, lacks this module.
    from stage5_ops.automation.repairs.backfills.operations import StoreBackfills

    payout = Payout(redis, regions)
    payout.miss_and_run_manually(regions)
    payout.nightly("load", params={"day": PARAMS["day"]})
    payout.nightly("sync")
    backfills = StoreBackfills.on(payout.service)
    last = payout.today - timedelta(days=2)
    first = last - timedelta(days=BACKFILLED_DAYS - 1)
    days = f"{first}..{last}"
    times = (f"{first}T00:00Z", f"{last}T23:59Z")
    plan = backfills.plan_job_backfill("load", days)
    assert plan
    assert len(plan["runs"]) == BACKFILLED_DAYS
    actions: dict[str, Callable[[], object]] = {
        f"a repair plan for {regions} regions after manual runs": StoreRepairs.on(payout.service).plan_repair,
        "the plan of a backfill of 1,000 days": lambda: backfills.plan_job_backfill("load", days),
        "its start": lambda: backfills.backfill_job("load", days, plan["planId"], ANN),
        "1,000 times of a job with `last`": lambda: payout.service.backfill_schedule("sync", *times, ANN),
    }
    found = {}
    for name, action in actions.items():
        before = processor_seconds(redis)
        slowest, _ = max(logged_scripts(redis, action))
        found[name] = ((processor_seconds(redis) - before) * 1000, slowest)
    return found


def processor_seconds(redis: Redis) -> float:
    """Return how much this process and Redis have used so far."""
    used = redis.info("cpu")
    return time.process_time() + float(used["used_cpu_user"]) + float(used["used_cpu_sys"])


def count_scripts(redis: Redis) -> dict[str, int]:
    """Return how many scripts some work without a date takes, from its creation to its end."""
    nights = Nights(redis)
    nights.nightly("sync")
    starts: dict[str, Callable[[int], object]] = {
        "a plain task": lambda number: nights.backend.submit(f"plain-{number}"),
        "a manual run of a job without a date": lambda _: nights.run("sync"),
        "its scheduled run": lambda number: nights.fire("sync", f"2026-06-0{number}"),
    }
    counts = {}
    for name, start in starts.items():
        # The first time also loads the scripts.
        for number in (1, 2):
            redis.config_resetstat()
            start(number)
            (task_id,) = map(str, redis.zrange(nights.keys.pending, 0, -1))
            nights.backend.ends(nights.backend.run(task_id))
        counts[name] = redis.info("commandstats")["cmdstat_evalsha"]["calls"]
    return counts


@click.command()
@click.option("--days", type=click.IntRange(2), default=400, show_default=True)
@click.option("--regions", type=click.IntRange(1), default=50, show_default=True)
@click.option("--rounds", type=click.IntRange(0), default=3, show_default=True)
def main(days: int, regions: int, rounds: int) -> None:
    """Print the counts of scripts, and the slowest script of each action."""
    # The scheduler warns about the missed times of each region.
    logging.disable(logging.WARNING)
    with own_redis() as redis:
        print_table(
            ("work", "scripts"), [(name, str(count)) for name, count in count_scripts(redis).items()], elastic=[]
        )
    results = defaultdict(list)
    for _ in range(rounds):
        with own_redis() as redis:
            for name, slowest in measure(redis, days, regions).items():
                results[name].append(slowest)
    best = {name: min(found) for name, found in results.items()}
    rows = [(name, f"{each.records:,}", each.script, f"{each.ms:.1f} ms") for name, each in best.items()]
    if rows:
        print_table(("action", "records", "slowest script", "time"), rows, elastic=[])
        print_plans(regions, rounds)


def print_plans(regions: int, rounds: int) -> None:
    results = defaultdict(list)
    for _ in range(rounds):
        with own_redis() as redis:
            for name, times in measure_plans(redis, regions).items():
                results[name].append(times)
    rows = [
        (name, *(f"{min(column):.0f} ms" for column in zip(*found, strict=True))) for name, found in results.items()
    ]
    print_table(("action", "processor time", "slowest script"), rows, elastic=[])


if __name__ == "__main__":
    main()
