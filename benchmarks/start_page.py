"""Measures the start page of the console with many nightly jobs whose days count.

It prints processor time and Redis commands, which other programs on the machine hardly change. To compare with an
earlier version, copy this file into its checkout.

python -m benchmarks.start_page [--jobs 2000] [--nights 3]
"""

from unittest.mock import patch

import click
from redis import Redis

from benchmarks.console import JOBS, ROUNDS, console, cost
from common.domain.term import Term
from common.features.upgrades.versions import FEATURES, STAGE_5_FEATURES
from dts_tools.output.console import print_table
from stage2_zk.scheduler.scans.schedules import ScheduleScan
from stage5_ops.automation.open_work.updates import Updates
from stage5_ops.console.caching_service import FRESH
from tests.stage5.automation.jobs.random_runs.clock import DAY, MovedClock
from tests.stage5.automation.open_work import nights as sample
from tests.stage5.console.sample_schedules import failed


def play_night(nights: sample.Nights, clock: MovedClock, jobs: int, *, is_bad: bool) -> None:
    """Let a day pass, and run each job. In a bad night, every tenth run fails."""
    clock.advance(DAY)
    scan = ScheduleScan(nights.store, Term("leader", 1), clock)
    while len(task_ids := nights.ready()) < jobs:
        scan.step()
    for number, task_id in enumerate(task_ids):
        result = failed(1, "no space left") if is_bad and number % 10 == 0 else None
        nights.backend.ends(nights.backend.run(task_id), result)
    # A task-manager does this within seconds.
    while Updates(nights.store).catch_up():
        pass


def commands(redis: Redis) -> int:
    """Return how many commands Redis has run so far, including those of scripts."""
    return int(redis.info("stats")["total_commands_processed"])


@click.command()
@click.option("--jobs", default=JOBS, show_default=True, help="How many jobs there are.")
@click.option("--nights", "count", default=3, show_default=True, help="For how many nights they run.")
def main(jobs: int, count: int) -> None:
    """Measure the page after good nights, and again after a bad one."""
    rows = []
    with console() as (backend, api), patch.dict(FRESH, clear=True):
        clock = MovedClock(backend.redis)
        clock.advance(DAY // 2)
        nights = sample.Nights(backend.redis)
        nights.store.announce("scheduler s1", [*STAGE_5_FEATURES, *FEATURES], 365 * DAY)
        for number in range(jobs):
            nights.nightly(f"report-{number}", params=sample.DAY, schedule={"cron": f"{number % 60} 3 * * *"})
        browser = api.browser()
        for label, bad_nights in (("all done", [False] * (count - 1)), ("a tenth failed", [True])):
            for is_bad in bad_nights:
                play_night(nights, clock, jobs, is_bad=is_bad)
            before = commands(backend.redis)
            with patch("stage5_ops.console.caching_service.WITHIN", 60):
                seconds = cost(backend, browser, "/")
            per_visit = (commands(backend.redis) - before) // (ROUNDS + 1)
            rows.append((label, f"{1000 * seconds:.0f} ms", f"{per_visit:,}"))
    print_table((f"{jobs:,} jobs", "processor time", "Redis commands"), rows, elastic=[])


if __name__ == "__main__":
    main()
