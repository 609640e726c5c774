"""Pauses and resumes a schedule. Stage 4 sets its field `paused`, and stage 5 stores a pause as for a job."""

from collections.abc import Sequence
from dataclasses import dataclass

from common.domain.errors import InvalidSchedule
from common.domain.status import Answer
from common.domain.tracing import acting_as
from common.features.schedules import stage5
from common.features.schedules.decision import initial_decision
from common.features.schedules.schedule import Schedule
from common.features.schedules.store import StoredSchedule
from common.features.schedules.timetable import to_utc
from common.features.schedules.timing import parse_time
from common.features.upgrades.versions import PAUSES
from common.store.tasks import TaskStore

TRIES = 5
"""How often to try again if another caller changed the schedule meanwhile."""


@dataclass(frozen=True, slots=True)
class PauseChange:
    """What a pause or a resume has done."""

    answer: Answer
    warnings: Sequence[str] = ()
    left_out_work: Sequence[str] = ()


def pause(store: TaskStore, record: StoredSchedule, by: str, until: str | None, reason: str) -> PauseChange:
    """Pause a schedule. Raises InvalidSchedule and Unavailable."""
    end = to_utc(until) if until else None
    if end and parse_time(end) <= store.now():
        # A pause that is already over would resume a paused schedule.
        return PauseChange(Answer.SAME, [f"until: {end} has passed, so nothing was changed. Give a time in the future"])
    if reason:
        store.require([PAUSES], InvalidSchedule)
    if _has_stage_5(store):
        answer = stage5.PAUSES.target(store).pause(record, by, end, reason)
        if end and record.paused and not reason:
            # The field is a pause without a reason, too, and the caller gives that a new end.
            _set_field(store, record.schedule_id, by, paused=False)
    else:
        answer = _set_field(store, record.schedule_id, by, paused=end or True)
    return PauseChange(answer, stage5.PAUSE_WARNINGS.target(store, record, "pause"))


def resume(store: TaskStore, record: StoredSchedule, by: str) -> PauseChange:
    """End the pause of a schedule, also one from its definition. Raises InvalidSchedule and Unavailable."""
    pauses = stage5.PAUSES.target(store)
    answer = pauses.resume(record, by) if record.paused_until else Answer.SAME
    if record.paused:
        answer = _set_field(store, record.schedule_id, by, paused=False)
    warnings = stage5.PAUSE_WARNINGS.target(store, record, "resume")
    return PauseChange(answer, warnings, pauses.left_out_work(record))


def _has_stage_5(store: TaskStore) -> bool:
    try:
        store.require([PAUSES], InvalidSchedule)
    except InvalidSchedule:
        return False
    return True


def _set_field(store: TaskStore, schedule_id: str, by: str, *, paused: bool | str) -> Answer:
    for _ in range(TRIES):
        (record,) = store.schedules([schedule_id])
        if record is None:
            return Answer.NOT_FOUND
        wanted = stage5.with_calendar(store, Schedule.of({**record.schedule.document(), "paused": paused}))
        decision = initial_decision(wanted, schedule_id, store.now())
        # An admin who pauses a schedule has not checked what it runs, so that must not make it trusted.
        with acting_as(admin=False):
            answer, _ = store.put_schedule(schedule_id, wanted, decision, by, record.revision)
        if answer.done:
            return answer
    return Answer.CONFLICT
