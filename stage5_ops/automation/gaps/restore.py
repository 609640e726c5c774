"""Keeps a restored system from repeating the days that the old one may have done since the backup."""

import logging
from dataclasses import replace
from itertools import takewhile

from common.domain.errors import Rejected
from common.features.schedules.decision import Decision, MissedRange, decided_until
from common.features.schedules.stage5 import with_calendar
from common.features.schedules.store import ScheduleChange, StoredSchedule
from common.store.tasks import TaskStore
from stage5_ops.automation.gaps.accounts import settle_accounts
from stage5_ops.automation.gaps.left_out_store import LeftOutStore
from stage5_ops.automation.gaps.opening import open_left_out
from stage5_ops.automation.jobs.references.checks import stored_jobs
from stage5_ops.automation.open_work.model import JobWork
from stage5_ops.automation.open_work.store import OpenWorkStore

log = logging.getLogger("dts.open-work")

UNKNOWN = "it was due after the backup, so the old system may have run it"
WAITED = "it waited in the backup, so the old system may have run it"


def doubt_undone_work(store: TaskStore, by: str) -> None:
    """Mark the work that was open in the backup. With `once`, it becomes unknown, like the work that was waiting.

    Call it before anything can start. Repeating it is safe. Raises Unavailable.
    """
    notes = LeftOutStore(store)
    for job_id in sorted({*OpenWorkStore(store).job_ids(all_reasons=True), *notes.dated_job_ids()}):
        if waiting := notes.doubt(job_id):
            store.cancel_runs(waiting, by)


def mark_unknown_days(store: TaskStore, by: str) -> list[JobWork]:
    """Pass over the due times of the jobs whose days count. Returns all unknown work. Raises Unavailable.

    Call it at the end of the hold, during which each gap of a schedule is unknown. Repeating it is safe.
    """
    works = OpenWorkStore(store)
    doubt_undone_work(store, by)
    now = store.now()
    changes = []
    for stored in filter(None, store.schedules(store.schedule_ids())):
        try:
            changes += [*_give_up_waiting(store, stored), *_pass_over(store, stored, now)]
        except Rejected as error:
            log.warning("the unknown days of the schedule %s can't be found: %s", stored.schedule_id, error)
    store.act_on_schedules(changes, by)
    settle_accounts(store, LeftOutStore(store).schedule_ids())
    for job_id in sorted({*LeftOutStore(store).resumed_jobs(), *LeftOutStore(store).dated_job_ids()}):
        open_left_out(store, job_id)
    # A run that was started during the hold may be for one of the days that are listed now.
    doubt_undone_work(store, by)
    rows = works.of_jobs(sorted(works.job_ids(all_reasons=True)), all_reasons=True)
    for row in rows:
        row["work"] = [work for work in row["work"] if work["reason"] == "unknown"]
        row["count"] = len(row["work"])
    return [row for row in rows if row["work"]]


def _give_up_waiting(store: TaskStore, stored: StoredSchedule) -> list[ScheduleChange]:
    """Return the change that records the waiting times as missed, if their job has `once`."""
    due = stored.due
    job_id = stored.schedule.job if due.state.waiting else None
    revision = stored_jobs(store)(job_id) if job_id else None
    if not (revision and revision.job.once):
        return []
    decision = Decision(due.state.last, due.state.next, None, given_up=due.state.waiting)
    return [ScheduleChange(due.schedule_id, due.revisions, stored.overlap, decision=decision, why_given_up=WAITED)]


def _pass_over(store: TaskStore, stored: StoredSchedule, now: float) -> list[ScheduleChange]:
    """Return the change that records the due times as missed, if their days count."""
    due = stored.due
    if due.state.next is None or due.state.next > now:
        return []
    schedule = with_calendar(store, stored.schedule)
    (rule,) = OpenWorkStore(store).rules([schedule.job or due.schedule_id])
    if rule["repair"] != "all":
        return []
    times = list(takewhile(lambda time: time <= now, schedule.timing.times(due.state.last)))
    if not times:
        return []
    missed = MissedRange(times[0], times[-1], len(times), UNKNOWN)
    decision = replace(decided_until(schedule, due.schedule_id, missed.last), missed=missed)
    return [ScheduleChange(due.schedule_id, due.revisions, schedule.overlap, due.next, decision)]
