"""All schedules that start a job: its own, and the separate ones that name it."""

from collections.abc import Iterable, Sequence

from common.features.schedules import stage5
from common.features.schedules.documents import schedule_document
from common.features.schedules.store import StoredSchedule
from common.features.stage5.teams.names import Names
from common.store.tasks import TaskStore
from stage5_ops.automation.jobs.documents import JobScheduleDocument, SeveralSchedules
from stage5_ops.automation.open_work.rules.definition_store import separate_schedule_ids
from stage5_ops.automation.pause_records.store import PauseStore, owner_of


def several_schedules(store: TaskStore, job_ids: Sequence[str]) -> dict[str, SeveralSchedules]:
    """Return the schedules and the next run of those jobs that have a separate schedule. Raises Unavailable."""
    stored = _read_schedules(store, job_ids)
    if not stored:
        return {}
    paused_jobs = PauseStore(store).paused_jobs()
    calendars = stage5.stored_calendars(store.redis, store.keys)
    now = store.now()
    found = {}
    for job_id, records in stored.items():
        schedules = []
        for record in records:
            document = schedule_document(record, now, calendars)
            times = [] if job_id in paused_jobs else document["next"]
            schedules.append(
                JobScheduleDocument(
                    scheduleId=record.schedule_id,
                    cron=document.get("cron"),
                    every=document.get("every"),
                    timezone=document.get("timezone"),
                    calendar=document.get("calendar"),
                    workday=document.get("workday"),
                    params=document.get("params") or {},
                    next=next(iter(times), None),
                    paused=record.pause_at(now),
                    trouble=document["trouble"],
                )
            )
        found[job_id] = SeveralSchedules(schedules=schedules, nextRun=_earliest(schedules))
    return found


def _read_schedules(store: TaskStore, job_ids: Sequence[str]) -> dict[str, list[StoredSchedule]]:
    """Return the schedules of each job that has a separate one. Its own comes first."""
    names = Names(store)
    wanted = []
    for job_id, schedule_ids in zip(job_ids, separate_schedule_ids(store, job_ids), strict=True):
        if of_project := [name for name in schedule_ids if names.project(name) == names.project(job_id)]:
            wanted += [(job_id, name) for name in (job_id, *of_project)]
    records = store.schedules([name for _, name in wanted]) if wanted else []
    found: dict[str, list[StoredSchedule]] = {}
    for (job_id, _), record in zip(wanted, records, strict=True):
        if record and owner_of(record) == job_id:
            found.setdefault(job_id, []).append(record)
    return found


def _earliest(schedules: Iterable[JobScheduleDocument]) -> dict[str, str] | None:
    times = [time for schedule in schedules if (time := schedule["next"])]
    return min(times, key=lambda time: time["utc"], default=None)
