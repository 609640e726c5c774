"""A job's own schedule. It has the job's id, and the script that stores the job stores it, too."""

from datetime import datetime

from common.domain.errors import InvalidJob, InvalidSchedule
from common.features.schedules.decision import initial_decision
from common.features.schedules.schedule import Schedule
from common.features.schedules.stage5 import with_calendar
from common.features.schedules.store import StoredSchedule
from common.features.schedules.timetable import load_zone
from common.features.schedules.timing import format_time, parse_time
from common.store.tasks import TaskStore
from common.text.phrases import decode_phrases, with_phrases
from stage5_ops.automation.jobs.documents import Timetable
from stage5_ops.automation.jobs.model import Job

UNSCHEDULED: Timetable = {"next": None, "paused": False, "trouble": None}


def own_schedule(job_id: str, job: Job | None) -> Schedule | None:
    """Return the job's `schedule` as a schedule that names the job."""
    if job is None or job.schedule is None:
        return None
    return Schedule.of(job.schedule.model_dump(mode="json", by_alias=True, exclude_defaults=True) | {"job": job_id})


def why_id_is_taken(store: TaskStore, job_id: str, job: Job) -> str:
    """Return why the job can't have its schedule, or ''."""
    (stored,) = store.schedules([job_id]) if job.schedule else (None,)
    if stored is None or stored.owned_by_job:
        return ""
    return (
        f"job {job_id!r}: schedule: it would get the job's id, but another schedule has that. "
        f"Delete that one (`dts schedule remove {job_id}`), or create the job with another id"
    )


def schedule_args(store: TaskStore, job_id: str, old: Job | None, new: Job) -> list[str]:
    """Return the arguments with which a job's script stores its schedule; none if it has no schedule.

    The stored `paused` stays, unless the job's own `paused` changes. Raises InvalidJob if its calendar is missing.
    """
    schedule = own_schedule(job_id, new)
    if schedule is None:
        return []
    (stored,) = store.schedules([job_id])
    if stored and keeps_pause(old, new):
        schedule = schedule.model_copy(update={"paused": stored.paused})
    elif not stored and new.formerly and _paused(new) is None:
        (former,) = store.schedules([new.formerly])
        if former and former.owned_by_job:
            schedule = schedule.model_copy(update={"paused": former.paused})
    try:
        schedule = with_calendar(store, schedule)
    except InvalidSchedule as error:
        raise InvalidJob(f"schedule.{error}") from None
    decision = initial_decision(schedule, job_id, store.now())
    return store.schedule_args(job_id, schedule, decision, stored.due.revision if stored else "0")


def timetable(zone: str, stored: StoredSchedule, now: float) -> Timetable:
    """Return the state of a schedule, given its time zone and its `next`, PAUSE_FIELDS, `trouble` and `trouble_id`."""
    trouble = with_phrases(stored.trouble, decode_phrases(stored.trouble_id))
    found: Timetable = {"next": None, "paused": stored.pause_at(now), "trouble": trouble or None}
    if stored.next and parse_time(stored.next) >= stored.paused_until:
        time = parse_time(stored.next)
        local = datetime.fromtimestamp(time, load_zone(zone).info).isoformat()
        found["next"] = {"utc": format_time(time), "local": local}
    return found


def keeps_pause(old: Job | None, new: Job) -> bool:
    """Return whether the stored schedule stays paused or active, whatever the new job's `paused` says."""
    before = _paused(old)
    after = _paused(new)
    return before == after or (after is None and not before)


def _paused(job: Job | None) -> bool | str | None:
    """Return None if the job does not set `paused`."""
    return job.schedule.paused if job and job.schedule and "paused" in job.schedule.model_fields_set else None
