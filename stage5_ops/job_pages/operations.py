"""Internal. The operations behind a job's year: its runs by day, and how long they usually take."""

from contextlib import suppress
from datetime import date, datetime, time, timedelta, tzinfo

from common.domain.errors import Unavailable
from common.domain.schedules.schedule import load_zone
from common.process.tokens import Role
from common.service.operations import Document, Operations, reads
from stage5_ops.archive.handle import archive_of
from stage5_ops.archive.reading.tasks import TaskReads
from stage5_ops.job_pages.usual import COMPARED, duration_of, times_usual, usual_duration
from stage5_ops.jobs.operations import StoreJobs
from stage5_ops.jobs.store import JobStore


class StoreJobYear(Operations):
    """The history of one job."""

    @reads(Role.VIEWER, "GET /api/v1/jobs/{jobId}/year", fresh=2.0)
    def job_year(self, job_id: str) -> Document | None:
        """Return the number and duration of a job's ended runs for each day of this month and the eleven before it.

        Days are those of the job's time zone. Without an archive, `days` is null. Returns None for an unknown job.
        """
        jobs = StoreJobs(self._store)
        page = jobs.job_runs(job_id, 2 * COMPARED)
        if page is None:
            return None
        stored = JobStore(self._store).summaries([job_id])
        zone = (stored[0].summary.get("timezone") if stored else None) or "UTC"
        info = load_zone(zone).info
        today = datetime.fromtimestamp(self._store.now(), info).date()
        first = date(today.year - (today.month < 12), today.month % 12 + 1, 1)
        return {
            "timezone": zone,
            "firstDay": first.isoformat(),
            "lastDay": today.isoformat(),
            "days": self._days(job_id, first, today, info),
            "lastRun": _last_run(page["runs"]),
        }

    @reads(Role.VIEWER, fresh=30.0)
    def usual_seconds(self, job_id: str, before: str) -> float | None:
        """Return how long the job's runs usually took before this time; None if that is unknown.

        It is only a hint on the page of a run, which must also open while the archive is away.
        """
        with suppress(Unavailable):
            cursor = cursor_before(datetime.fromisoformat(before).timestamp())
            return usual_duration((StoreJobs(self._store).job_runs(job_id, COMPARED, cursor) or {}).get("runs", []))
        return None

    def _days(self, job_id: str, first: date, last: date, zone: tzinfo) -> list[Document] | None:
        if not (isinstance(self._store, TaskReads) and archive_of(self._store)):
            return None
        # Only task-managers load SQLAlchemy.
        from stage5_ops.archive.sql.lists.run_totals import totals_between

        days = [first + timedelta(number) for number in range((last - first).days + 2)]
        times = [round(start_of(day, zone) * 1000) for day in days]
        totals = self._store.source.ask(lambda database: totals_between(database, job_id, times))
        return [
            {
                "day": day.isoformat(),
                "succeeded": one.succeeded,
                "failed": one.failed,
                "cancelled": one.cancelled,
                "meanSeconds": round(one.succeeded_ms / one.succeeded / 1000, 3) if one.succeeded else None,
            }
            for day, one in zip(days, totals, strict=False)
            if one.succeeded or one.failed or one.cancelled
        ]


def start_of(day: date, zone: tzinfo) -> float:
    """Return when a day begins in a time zone, in seconds since 1970."""
    return datetime.combine(day, time(), zone).timestamp()


def cursor_before(seconds: float) -> str:
    """Return the cursor for the runs of a job that were created before a time. `~` sorts after every run's name."""
    return f"{max(0, round(seconds * 1000) - 1)}:~"


def _last_run(runs: list[Document]) -> Document | None:
    """Return the newest run that has ended, compared with those before it."""
    for place, run in enumerate(runs):
        if (seconds := duration_of(run)) is not None:
            usual = usual_duration(runs[place + 1 :])
            ids = {name: run[name] for name in ("taskId", "workflowId") if name in run}
            return ids | {
                "seconds": round(seconds, 3),
                "usualSeconds": usual,
                "timesUsual": times_usual(seconds, usual),
            }
    return None


OPERATIONS = [StoreJobYear]
