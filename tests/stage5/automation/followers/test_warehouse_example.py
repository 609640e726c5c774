"""The warehouse in examples/, with a real server, a joined agent and 90 days of history."""

import csv
import json
import shutil
import sqlite3
import subprocess
import sys
from collections import Counter
from collections.abc import Sequence
from contextlib import closing
from datetime import UTC, date, datetime, timedelta
from pathlib import Path

import pytest

from dts_tools.lab.until import until
from tests.stage5.agents.joined.servers import Site
from tests.support.doc_pages import ROOT
from tests.support.quiet_schedules import postponed

EXAMPLE = ROOT / "examples" / "warehouse"


class Warehouse:
    """A copy of the example, with its files and its database in a folder of the test."""

    def __init__(self, site: Site, home: Path) -> None:
        self.site = site
        self.data = home / "data"
        self.code = shutil.copytree(EXAMPLE, home / "code")
        self.env = {"WAREHOUSE": str(self.data)}
        jobs = self.code / "jobs.yaml"
        jobs.write_text(postponed(jobs.read_text()))

    def dts(self, *words: str | Path, exit_code: int = 0) -> str:
        done = self.site.dts(*words)
        assert done.returncode == exit_code, done.stdout + done.stderr
        return done.stdout

    def apply(self, changes: dict[str, str]) -> None:
        jobs = self.code / "jobs.yaml"
        text = jobs.read_text()
        for old, new in changes.items():
            assert old in text
            text = text.replace(old, new)
        jobs.write_text(text)
        self.dts("apply", self.code, "--source", "examples", "--prune")

    def generate(self, days: Sequence[date]) -> None:
        command = [sys.executable, "-B", self.code / "sources.py", str(days[0]), str(days[-1])]
        subprocess.run(command, env=self.env, check=True, capture_output=True)

    def backfill(self, job: str, days: Sequence[date], *options: str, exit_code: int = 0) -> None:
        span = f"{days[0]}..{days[-1]}"
        self.dts("backfill", job, "--days", span, "--at-once", "4", "--yes", *options, exit_code=exit_code)

    def file(self, source: str, day: date) -> Path:
        return self.data / "inbox" / source / f"{day}.csv"

    def source_sum(self, source: str, period: date | str) -> int:
        """Add up the files of a day or a month."""
        files = (self.data / "inbox" / source).glob(f"{period}*.csv")
        return sum(int(number) for file in files for _, number in csv.reader(file.read_text().splitlines()))

    def rows(self, table: str) -> list[tuple[object, ...]]:
        with closing(sqlite3.connect(self.data / "warehouse.db", timeout=60)) as database:
            return database.execute(f"SELECT * FROM {table} ORDER BY day").fetchall()

    def runs(self, job: str) -> list[tuple[str, str, str]]:
        """Return the period, the status and the id of each run, newest first."""
        with self.site.client() as client:
            return [(*run.params.values(), run.status, run.run_id) for run in client.job_runs(job)]

    def wait_for_runs(self, job: str, periods: Sequence[date | str]) -> None:
        """Wait until the job has one successful run for each entry, and no other runs."""
        expected = Counter((str(period), "SUCCESS") for period in periods)

        def check() -> bool:
            assert Counter((period, status) for period, status, _ in self.runs(job)) == expected
            return True

        until(check, within=180, every=0.5, what=f"the runs of {job}")

    def state(self, job: str, day: date) -> str:
        table = json.loads(self.dts("job", "days", job, "--until", str(day), "--json"))
        (row,) = (row for row in table["jobs"] if row["jobId"] == job)
        return row["days"][-1]["state"]

    def check_sums(self, days: Sequence[date], months: Sequence[str]) -> None:
        """Compare the table of revenue and the newest report of each month with the source files."""
        sums = [(str(day), self.source_sum("orders", day), self.source_sum("payments", day)) for day in days]
        assert self.rows("revenue") == sums
        newest = {month: run_id for month, _, run_id in reversed(self.runs("monthly"))}
        for month in months:
            ordered = self.source_sum("orders", month) / 100
            paid = self.source_sum("payments", month) / 100
            assert self.dts("logs", newest[month]).endswith(f"ordered {ordered:.2f}, paid {paid:.2f}\n")


def ninety_days() -> list[date]:
    """They end with a month, and before any day that a schedule could load during the test."""
    recent = datetime.now(UTC).date() - timedelta(days=3)
    end = recent.replace(day=1)
    return [end - timedelta(days=count) for count in range(90, 0, -1)]


@pytest.mark.long
def test_ninety_days_are_loaded_a_week_is_recomputed_and_a_job_is_renamed(own_site: Site, tmp_path: Path) -> None:
    days = ninety_days()
    months = [f"{day:%Y-%m}" for day in days if day.day == 1]
    week = days[-14:-7]
    warehouse = Warehouse(own_site, tmp_path)
    python_first = f"{Path(sys.executable).parent}:/usr/bin:/bin"
    own_site.join("db1", env=warehouse.env | {"DTS_ENV_PASSTHROUGH": "WAREHOUSE", "PATH": python_first})
    warehouse.generate(days)
    warehouse.apply({"retries: 36 ": "retries: 100 ", "retryDelay: 10m": "retryDelay: 2s"})

    # The bank's last file is late, so its day and its month wait.
    late_file = warehouse.file("payments", days[-1])
    held_back = late_file.rename(tmp_path / "late.csv")
    warehouse.backfill("orders", days, "--wait")
    assert warehouse.runs("revenue") == []
    warehouse.backfill("payments", days)
    warehouse.wait_for_runs("revenue", days[:-1])
    until(lambda: "has not arrived" in warehouse.site.dts("logs", "payments").stdout, what="a failed attempt")
    assert f"{days[-1]} waits for payments" in warehouse.dts("job", "get", "revenue")
    assert months[-1] not in [month for month, _, _ in warehouse.runs("monthly")]
    held_back.rename(late_file)
    warehouse.wait_for_runs("monthly", months)
    warehouse.check_sums(days, months)

    # Hours are loaded for two days only, because 90 days would take 2,160 runs.
    warehouse.backfill("clicks", days[-2:], "--wait")
    warehouse.wait_for_runs("traffic", days[-2:])
    assert warehouse.rows("traffic") == [(str(day), warehouse.source_sum("clicks", day)) for day in days[-2:]]

    # The shop sends a week again, but damaged. The old rows stay, and no follower runs.
    before = warehouse.rows("revenue")
    for day in week:
        warehouse.file("orders", day).write_text("<html>Service unavailable</html>\n")
    warehouse.backfill("orders", week, "--again", "--wait", exit_code=1)
    assert (warehouse.state("orders", week[0]), warehouse.rows("revenue")) == ("open", before)

    # The corrected files have one more order each. The month runs once for the whole week.
    warehouse.generate(week)
    for day in week:
        with warehouse.file("orders", day).open("a") as file:
            file.write("forgotten,1234\n")
    warehouse.backfill("orders", week, "--again", "--wait")
    warehouse.wait_for_runs("revenue", [*days, *week])
    warehouse.wait_for_runs("monthly", [*months, months[-1]])
    warehouse.check_sums(days, months)

    # The renamed job keeps its days, and still connects its inputs with the month.
    warehouse.apply({"jobId: revenue": "jobId: sales\nformerly: revenue", "after: revenue": "after: sales"})
    assert warehouse.state("sales", days[0]) == "done"
    warehouse.dts("run", "sales", "-p", f"day={days[0]}", exit_code=4)
    late_file.write_text("")
    warehouse.backfill("payments", days[-1:], "--again", "--wait")
    warehouse.wait_for_runs("sales", days[-1:])
    warehouse.wait_for_runs("monthly", [*months, months[-1], months[-1]])
    warehouse.check_sums(days, months)


def test_the_manual_shows_the_whole_example() -> None:
    assert (EXAMPLE / "jobs.yaml").read_text() in (ROOT / "docs/pipelines.md").read_text()
