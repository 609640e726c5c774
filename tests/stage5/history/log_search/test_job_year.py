"""A job over a year: its runs by day, and runs that take longer than usual."""

import re
from datetime import UTC, date, datetime, timedelta
from zoneinfo import ZoneInfo

import pytest
import sqlalchemy as sa

from stage5_ops.automation.jobs.console.operations import start_of
from stage5_ops.automation.jobs.console.usual import times_usual
from stage5_ops.automation.jobs.console.year import Day
from stage5_ops.history.archive.opening import Archive
from stage5_ops.history.archive.sql import migrations, schema
from stage5_ops.history.archive.sql.records import ArchivedTask, ArchivedWorkflow
from stage5_ops.history.archive.sql.run_totals import Totals, totals_between
from tests.stage5.automation.jobs.console.sample_jobs import PLAIN, play, put
from tests.stage5.console.conftest import Browser
from tests.stage5.history.log_search.conftest import ArchivedBackend
from tests.stage5.projects import runner_service

pytestmark = pytest.mark.long

SHANGHAI = ZoneInfo("Asia/Shanghai")


def run(backend: ArchivedBackend, at: datetime, seconds: float, status: str = "SUCCESS") -> str:
    """Put an earlier run of the job `report` into the archive, as a copy of its first real one."""
    (newest,) = backend.archive.tables.runs_of_jobs(["report"], 1)["report"]
    (model,) = backend.archive.tables.newest([newest.run[5:]]).values()
    task_id, end = f"run-{at.timestamp():.0f}", at + timedelta(seconds=seconds)
    began, ended = (one.astimezone(UTC).isoformat(timespec="milliseconds")[:-6] + "Z" for one in (at, end))
    fields = {"taskId": task_id, "status": status, "createdAt": began, "startedAt": began, "finishedAt": ended}
    times = round(at.timestamp() * 1000), round(end.timestamp() * 1000)
    backend.archive.tables.store([ArchivedTask(task_id, *times, 1, {**model.fields, **fields}, model.history)])
    return task_id


def add_report(backend: ArchivedBackend) -> datetime:
    """Store the job with one run of today. Returns the start of a day in its time zone, 40 days ago."""
    put(backend, "report", PLAIN | {"schedule": {"cron": "0 1 * * *", "timezone": "Asia/Shanghai"}})
    play(backend, "report", "+")
    backend.mover.settle()
    return datetime.now(SHANGHAI).replace(hour=0, minute=0, second=0, microsecond=0) - timedelta(40)


def test_totals_follow_retries_deletions_and_summer_time(archive: Archive) -> None:
    zone, days = ZoneInfo("Australia/Lord_Howe"), [date(2026, 10, 3) + timedelta(number) for number in range(4)]
    times = [round(start_of(day, zone) * 1000) for day in days]

    def store(task_id: str, at: int, status: str, revision: int = 1, job: str = "j") -> None:
        fields = {
            "status": status,
            "job": job,
            "startedAt": "2026-10-03T00:00:00Z",
            "finishedAt": "2026-10-03T00:00:02Z",
        }
        archive.tables.store([ArchivedTask(task_id, at, at, revision, fields)])

    store("a", times[1] - 1, "FAILED")
    store("b", times[2] - 1, "CANCELLED")
    store("c", times[2], "SUCCESS")
    store("d", times[2], "SUCCESS", job="other")
    assert totals_between(archive.tables, "j", times) == [(0, 1, 0, 0), (0, 0, 1, 0), (1, 0, 0, 2000)]
    store("a", times[1] - 1, "SUCCESS", revision=2)
    with archive.tables.writing() as connection:
        connection.execute(sa.delete(schema.runs).where(schema.runs.c.run != "task:a"))
        assert connection.scalar(sa.text("SELECT count(*) FROM run_totals")) == 1
    assert totals_between(archive.tables, "j", times) == [(1, 0, 0, 2000), Totals(), Totals()]


def test_an_older_archive_learns_to_leave_out_waits_for_people(archive: Archive) -> None:
    with archive.tables.writing() as connection:
        connection.exec_driver_sql("DROP INDEX runs_with_waits")
        connection.exec_driver_sql("ALTER TABLE runs DROP COLUMN waited_ms")
    archive.tables.check_storing()
    migrations.migrate(archive.tables.connections)
    waits = '[{"since": "2026-10-03T00:00:10Z", "until": "2026-10-03T00:13:10Z"}]'
    times = {"startedAt": "2026-10-03T00:00:00Z", "finishedAt": "2026-10-03T00:13:40Z"}
    step = ArchivedTask("w.a", 1, 1, 1, {"status": "SUCCESS", "job": "j", "workflow": "w", **times})
    archive.tables.store([step], [ArchivedWorkflow("w", 1, {"job": "j", "tasks": "a", "manualWaits": waits})])
    assert totals_between(archive.tables, "j", [0, 86_400_000]) == [(1, 0, 0, 40_000)]


def test_each_day_of_the_calendar_leads_to_its_runs(backend: ArchivedBackend, browser: Browser) -> None:
    midnight = add_report(backend)
    day, hour = midnight.date().isoformat(), timedelta(hours=1)
    run(backend, midnight - timedelta(seconds=1), 1)
    own = [run(backend, midnight + number * hour, 10, "SUCCESS" if number else "FAILED") for number in range(24)]
    run(backend, midnight + 24 * hour, 1)
    year = browser.client.get("/api/v1/jobs/report/year").json or {}
    assert (year["timezone"], len(year["days"])) == ("Asia/Shanghai", 4)
    assert year["days"][1] == {"day": day, "succeeded": 23, "failed": 1, "cancelled": 0, "meanSeconds": 10}
    label = f"{day}: 23 succeeded, 1 failed, 0 cancelled; 10 s on average"
    assert (
        f'<a class="day mixed" href="/jobs/report?day={day}#runs" title="{label}"' in browser.get("/jobs/report").text
    )
    first = browser.get(f"/jobs/report?day={day}").text
    (older,) = re.findall(r'rel="next" href="([^"#]+)', first)
    second = browser.get(older.replace("&amp;", "&")).text
    assert re.findall(r'<tr data-key="([^"]+)"', first + second) == own[::-1]
    assert 'rel="next"' not in second
    assert [browser.get(f"/jobs/report?day={one}").status for one in ("soon", "0001-01-01", "2001-01-01")] == [
        400,
        400,
        200,
    ]


def test_a_day_with_failures_links_to_the_failed_tasks_of_its_job(backend: ArchivedBackend, browser: Browser) -> None:
    midnight, minute = add_report(backend), timedelta(minutes=1)
    run(backend, midnight - minute, 1, "FAILED")
    failed = run(backend, midnight + minute, 1, "FAILED")
    run(backend, midnight + 2 * minute, 1)
    run(backend, midnight + timedelta(1), 1)
    pages = [browser.get(f"/jobs/report?day={(midnight + timedelta(days)).date()}").text for days in (0, 1)]
    (path,), none = (re.findall(r'href="([^"]+)">Tasks that failed on this day', page) for page in pages)
    path = path.replace("&amp;", "&")
    assert (re.findall(r'<tr data-key="([^"]+)"', browser.get(path).text), none) == ([failed], [])
    assert failed not in browser.get(path.replace("job=report", "job=other")).text


@pytest.mark.parametrize(
    ("succeeded", "failed", "kind"), [(1440, 0, "good"), (1435, 5, "few"), (99, 1, "mixed"), (0, 1, "bad")]
)
def test_a_few_failures_of_a_frequent_job_dont_make_a_bad_day(succeeded: int, failed: int, kind: str) -> None:
    assert Day(date(2027, 1, 1), {"succeeded": succeeded, "failed": failed}).kind == kind


def test_a_slow_run_is_compared_with_the_runs_before_it(backend: ArchivedBackend, browser: Browser) -> None:
    midnight = add_report(backend)
    durations = (20, 19, 21, 20, 20, 60, 20)
    ids = [run(backend, midnight + timedelta(number), seconds) for number, seconds in enumerate(durations)]
    assert "Took 3 × as long as usual (20 s)." in browser.get(f"/tasks/{ids[5]}").text
    assert "as usual" not in browser.get(f"/tasks/{ids[6]}").text
    run(backend, datetime.now(UTC) + timedelta(seconds=1), 50)
    backend.redis.hset("archive:state", "leftUntil", 2**50)
    assert "The last run took 2.5 × as long as usual: 50 s instead of 20 s." in browser.get("/jobs/report").text


@pytest.mark.parametrize(
    ("seconds", "usual", "factor"), [(3, 1, None), (190, 100, None), (200, 100, 2), (1234, 100, 12), (9, None, None)]
)
def test_a_run_is_slow_if_it_takes_twice_as_long_and_five_seconds_more(
    seconds: float, usual: float | None, factor: float | None
) -> None:
    assert times_usual(seconds, usual) == factor


def test_a_runner_reads_the_year_of_its_own_jobs_only(backend: ArchivedBackend, browser: Browser) -> None:
    add_report(backend)
    assert runner_service(backend.service, "sales", ["rep*"]).job_year("report")
    assert runner_service(backend.service, "sales", ["other"]).job_year("report") is None
    assert browser.client.get("/api/v1/jobs/none/year").status_code == 404
