"""Measures quick searches and a job's year: `python -m benchmarks.log_search URL --rows 200000`.

URL is that of a database for this benchmark alone. Rows are added until it has so many, so a second run with 2000000
continues the first. Every log is longer than the part that is indexed, and each line has numbers that differ.
"""

import random
import time
from collections.abc import Callable
from contextlib import closing
from functools import partial
from statistics import median

import click

from common.domain.query import Query
from common.domain.status import Status
from stage5_ops.history.archive.sql.database import ArchiveDatabase
from stage5_ops.history.archive.sql.records import ArchivedOutput, ArchivedTask
from stage5_ops.history.archive.sql.run_totals import totals_between
from stage5_ops.history.archive.sql.search.excerpts import HEAD, TAIL
from stage5_ops.history.archive.sql.search.search_text import SearchRequest, matching_line
from stage5_ops.history.archive.sql.text_search import TextSearch
from stage5_ops.history.log_search.search import SECONDS

BEGIN, STEP_MS, DAY_MS = 1_767_225_600_000, 15_000, 86_400_000
"""A row every 15 seconds, so that 2 million are a year. Every fourth is a run of the job `minutely`."""
BATCH = 500
STEPS = ("reading table", "copied batch", "uploading part", "checking partition", "正在处理批次", "wrote file")
ENDS = {50_000: "FATAL: deadlock detected", 1000: "错误：连接失败", 20: "error: connection refused"}
"""The last line of every so many logs."""
SEARCHES = {
    "in all logs": ("copied batch", Query()),
    "in 5 %": ("connection refused", Query()),
    "in 0.1 %, Chinese": ("连接", Query()),
    "in 0.002 %": ("deadlock detected", Query()),
    "in 0.002 %, failed tasks": ("deadlock detected", Query(statuses=(Status.FAILED,))),
    "in none": ("segmentation fault", Query()),
    "in none, but its words in all": ("batch copied", Query()),
}


def _task(number: int) -> ArchivedTask:
    rng, created, text = random.Random(number), BEGIN + number * STEP_MS, ""
    while len(text) < HEAD + TAIL:
        at = f"2026-01-{number % 28 + 1:02} 03:{rng.randrange(60):02}:{rng.randrange(60):02}"
        text += f"{at} INFO {rng.choice(STEPS)} {rng.randrange(500)}: {rng.randrange(100_000)} rows, no errors\n"
    end = next((line for every, line in ENDS.items() if number % every == 0), "")
    fields = {"status": "FAILED" if end else "SUCCESS", "job": f"job-{number % 97}" if number % 4 else "minutely"}
    return ArchivedTask(f"t{number}", created, created + 900, 1, fields, (), [ArchivedOutput(1, 0, excerpt=text + end)])


def _fill(database: ArchiveDatabase, rows: int) -> None:
    have, took = sum(database.totals().values()), 0.0
    for first in range(have, rows, BATCH):
        batch = [_task(number) for number in range(first, min(first + BATCH, rows))]
        begun = time.monotonic()
        database.store(batch)
        took += time.monotonic() - begun
    if took:
        click.echo(f"stored {(rows - have) / took:.0f} rows a second")


def _search(database: ArchiveDatabase, text: str, query: Query) -> str:
    """Search as one request does."""
    search = TextSearch(database, SearchRequest(text, query, quick=True))
    found, cursor, deadline = 0, "", time.monotonic() + SECONDS
    while True:
        candidates, cursor = search.candidates(50 - found, cursor)
        found = min(50, found + sum(bool(matching_line(text, one.logs[0].excerpt, 1)) for one in candidates))
        if found == 50 or not cursor or time.monotonic() > deadline:
            return f"{found} found{', not finished' if cursor and found < 50 else ''}"


def _year(database: ArchiveDatabase) -> str:
    days = totals_between(database, "minutely", [BEGIN + number * DAY_MS for number in range(366)])
    return f"{sum(one.succeeded + one.failed for one in days)} runs"


def _report(name: str, act: Callable[[], str]) -> None:
    times, outcome = [], ""
    for _ in range(3):
        begun = time.monotonic()
        outcome = act()
        times.append(time.monotonic() - begun)
    click.echo(f"{name:32}{median(times) * 1000:6.0f} ms, at most {max(times) * 1000:5.0f}  {outcome}")


@click.command(help=__doc__)
@click.argument("url")
@click.option("--rows", default=200_000, show_default=True)
def main(url: str, rows: int) -> None:
    with closing(ArchiveDatabase(url, timeout=120)) as database:
        _fill(database, rows)
        for name, (text, query) in SEARCHES.items():
            _report(name, partial(_search, database, text, query))
        _report("the year of a job", partial(_year, database))


if __name__ == "__main__":
    main()
