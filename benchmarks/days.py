"""Measures the pages and answers about days, at a usual size and at ten times that.

It gives processor time: that of this process, which plays the API and the console, and that of Redis.

python -m benchmarks.days [--jobs 100] [--schedules 20] [--days 400] [--rounds 3]
"""

import logging
import time
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from datetime import UTC, datetime, timedelta
from pathlib import Path
from tempfile import TemporaryDirectory

import click

from benchmarks.records import own_redis
from common.features.schedules.schedule import Schedule
from dts_tools.output.console import print_table
from stage5_ops.automation.jobs.model import Job
from stage5_ops.automation.jobs.store import JobStore, Writer
from stage5_ops.automation.open_work.rules.pieces import scheduled_piece
from stage5_ops.automation.open_work.store import OpenWorkStore
from tests.stage5.access.trust.office import Office

DAY = 86_400
NIGHTLY = {"cron": "0 2 * * *", "timezone": "Europe/Berlin"}
PARAMS = {"day": {"type": "date", "default": "yesterday"}, "region": {"default": "eu"}}
WRITER = Writer("root", admin=True)
FRESH_FOR = 2.1
"""The longest time for which the API repeats an answer, in seconds."""


@contextmanager
def new_office() -> Iterator[Office]:
    with own_redis() as redis, TemporaryDirectory() as folder:
        office = Office(redis, Path(folder))
        with closing(office.api):
            yield office


def put_job(office: Office, job_id: str, **fields: object) -> None:
    JobStore(office.store).put(job_id, Job.of({"params": PARAMS, "task": {"content": "./load"}, **fields}), WRITER)


def settle_days(office: Office, job_id: str, days: int) -> None:
    """Close the work of past days. Such records are kept like done ones, and are much faster to make."""
    works = OpenWorkStore(office.store)
    rule = works.rule(job_id)
    now = office.store.now()
    pieces = [scheduled_piece(rule, each, now - DAY * ago) for ago in range(days) for each in rule.schedules]
    works.close_pieces(job_id, pieces, "loaded", "root")


def with_jobs(office: Office, count: int, days: int) -> None:
    for job_id in (f"load-{number}" for number in range(count)):
        put_job(office, job_id, schedule=NIGHTLY)
        settle_days(office, job_id, days)


def with_schedules(office: Office, count: int, days: int) -> None:
    put_job(office, "load-0")
    for region in (f"region-{number}" for number in range(count)):
        schedule = Schedule.of(NIGHTLY | {"job": "load-0", "params": {"region": region}})
        office.backend.service.put_schedule(region, schedule, "root")
    settle_days(office, "load-0", min(days, 40))


def seconds_of(office: Office, request: Callable[[], object]) -> float:
    def used() -> float:
        of_redis = office.store.redis.info("cpu")
        return time.process_time() + float(of_redis["used_cpu_user"] + of_redis["used_cpu_sys"])

    time.sleep(FRESH_FOR)  # noqa: TID251 - nothing shows when a kept answer expires
    before = used()
    request()
    return used() - before


def measure(office: Office, rounds: int, planned_days: int) -> list[str]:
    """Return the best time of each request. The plan is that of a backfill of so many days."""
    today = datetime.now(UTC).date()
    days = f"{today - timedelta(planned_days + 1)}..{today - timedelta(2)}"
    browser = office.browser("ann")

    def page(path: str) -> None:
        assert browser.get(path).status == 200

    requests: list[Callable[[], object]] = [
        lambda: page("/"),
        lambda: page("/days"),
        lambda: office.get("days"),
        lambda: office.do("ann", "POST", "jobs/load-0/backfill/plan", days=days, again=True),
    ]
    return [f"{min(seconds_of(office, request) for _ in range(rounds)):.2f} s" for request in requests]


@click.command()
@click.option("--jobs", type=click.IntRange(0), default=100, show_default=True)
@click.option("--schedules", type=click.IntRange(0), default=20, show_default=True)
@click.option("--days", type=click.IntRange(1), default=400, show_default=True)
@click.option("--rounds", type=click.IntRange(1), default=3, show_default=True)
def main(jobs: int, schedules: int, days: int, rounds: int) -> None:
    """Print the processor time of each request."""
    logging.disable(logging.WARNING)
    rows = []
    for name, size, fill in (("jobs", jobs, with_jobs), ("schedules of one job", schedules, with_schedules)):
        for count in (size, 10 * size) if size else ():
            with new_office() as office:
                fill(office, count, days)
                rows.append((f"{count:,} {name}", *measure(office, rounds, days if fill is with_jobs else 7)))
    print_table(("input", "start page", "table in the console", "table in the API", "plan"), rows, elastic=[])


if __name__ == "__main__":
    main()
