"""Finds the pauses that somebody may have forgotten, for the daily reminder."""

from collections.abc import Iterator

from common.store.tasks import TaskStore
from common.text.timestamps import to_seconds
from stage5_ops.automation.notifications.failing.rule import DAY
from stage5_ops.automation.notifications.failing.series import Series
from stage5_ops.automation.pause_records.documents import Pause
from stage5_ops.automation.pause_records.store import PauseStore, owner_of
from stage5_ops.automation.pauses.dependents import schedules_of

MANY_JOBS = 3
"""A pause of fewer jobs is often meant to last, like that of a retired job."""


def endless_pauses(store: TaskStore, projects: frozenset[str] | None) -> list[Pause]:
    """Return the active pauses of many jobs that have no end. Raises Unavailable."""
    active = [pause for pause in PauseStore(store, projects).pauses() if pause["state"] == "active"]
    return [pause for pause in active if not pause["endsAt"] and len(pause["jobs"]) >= MANY_JOBS]


def forgotten_pauses(store: TaskStore, project: str, now: float) -> Iterator[tuple[Pause, Series]]:
    """Yield those that have lasted for a day, once with each series that they stop. Raises Unavailable."""
    for pause in endless_pauses(store, frozenset([project])):
        if now - to_seconds(pause["startsAt"]) < DAY:
            continue
        schedules = schedules_of(store, pause["jobs"])
        for schedule in schedules:
            yield pause, Series.of_schedule(schedule)
        for job_id in sorted(set(pause["jobs"]).difference(map(owner_of, schedules))):
            yield pause, Series(job_id, is_job=True, schedule=None)


def pause_fields(pause: Pause) -> dict[str, object]:
    """Return a pause for a message. It names no jobs, because the receiver may know only some of them."""
    return {
        "pauseId": pause["pauseId"],
        "count": len(pause["jobs"]),
        "reason": pause["reason"],
        "createdBy": pause["createdBy"],
        "startsAt": pause["startsAt"],
    }
