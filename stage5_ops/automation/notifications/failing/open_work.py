"""What reminders and `recovered` say about open work, and whose receivers are reminded of it."""

from collections.abc import Iterator

from common.store.tasks import TaskStore
from stage5_ops.automation.notifications.failing.series import Series
from stage5_ops.automation.open_work.model import MOST_OPEN, JobWork, OpenWork, is_certain
from stage5_ops.automation.open_work.store import OpenWorkStore
from stage5_ops.automation.pause_records.store import PauseStore
from stage5_ops.base.store.schedules import has_own_pause

MOST_DAYS = 10
"""Of how much work of a job a message names the days."""
SEARCHED = 50
"""How much work of a job is searched for the schedules that have caused it."""


def read_open_work(store: TaskStore, project: str) -> dict[str, JobWork]:
    """Return that of a project, by `Series.owner`. Raises Unavailable."""
    works = OpenWorkStore(store, frozenset([project]))
    return {row["jobId"]: row for row in works.of_jobs(works.job_ids(), SEARCHED)}


def remaining_fields(store: TaskStore, owner: str, project: str) -> dict[str, object]:
    """Return the `open_fields` of one job, if it has open work. Raises Unavailable."""
    rows = OpenWorkStore(store, frozenset([project])).of_jobs([owner], MOST_DAYS)
    return open_fields(rows[0]) if rows else {}


def open_fields(row: JobWork) -> dict[str, object]:
    """Return the fields of a message. Work with several dates, like those of a period, is one entry."""
    days = ["/".join(work["days"]) for work in row["work"][:MOST_DAYS]]
    return {"openWork": row["count"], "openDays": list(filter(None, days))}


def read_undone_days(store: TaskStore, project: str) -> dict[str, JobWork]:
    """Return the work of a project that a repair runs only on request, like missed days. Raises Unavailable."""
    works = OpenWorkStore(store, frozenset([project]))
    found = {}
    for row in works.of_jobs(works.job_ids(all_reasons=True), MOST_OPEN, all_reasons=True):
        if undone := [work for work in row["work"] if not is_certain(work) and work["reason"] != "superseded"]:
            found[row["jobId"]] = row | {"work": undone, "count": len(undone)}
    return found


def undone_fields(row: JobWork) -> dict[str, object]:
    """Return the entry of a reminder for a row of `read_undone_days`."""
    named = row["work"][:MOST_DAYS]
    days = [{"day": "/".join(work["days"]) or work["plannedAt"], "reason": work["reason"]} for work in named]
    return {"job": row["jobId"], "count": row["count"], "days": days}


def series_with_work(store: TaskStore, row: JobWork, *, paused_too: bool) -> Iterator[tuple[Series, OpenWork]]:
    """Yield the oldest work of each schedule, with the series that has its receivers."""
    if not paused_too and PauseStore(store).active(row["jobId"]):
        return
    oldest = {work["schedule"]: work for work in reversed(row["work"])}
    own, *schedules = store.schedules([row["jobId"], *oldest])
    for schedule, work in zip(schedules, oldest.values(), strict=True):
        if not paused_too and schedule and has_own_pause(schedule, store.now()):
            continue
        if schedule and Series.of_schedule(schedule).owner == row["jobId"]:
            yield Series.of_schedule(schedule), work
        else:
            # It is a follower, or the schedule was removed.
            yield Series(row["jobId"], is_job=True, schedule=own if own and own.owned_by_job else None), work
