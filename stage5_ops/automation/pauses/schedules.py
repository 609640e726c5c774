"""Pauses and resumes one schedule alone. Its pause is stored, listed and enforced like that of a job."""

from collections.abc import Sequence

from common.domain.errors import InvalidJob, InvalidSchedule
from common.domain.status import Answer
from common.features.schedules.store import ScheduleChange, StoredSchedule
from common.store.tasks import TaskStore
from common.text.phrases import in_sequence, phrase
from common.text.timestamps import from_ms, to_ms
from stage5_ops.automation.open_work.store import OpenWorkStore
from stage5_ops.automation.open_work.updates import Updates
from stage5_ops.automation.pause_records.documents import LONGEST_REASON, Pause
from stage5_ops.automation.pause_records.store import PauseStore, owner_of
from stage5_ops.automation.pause_records.texts import describe
from stage5_ops.base.store.pauses import schedule_member


class SchedulePauses:
    """See common.features.schedules.stage5.Pauses. Both changes may be repeated."""

    def __init__(self, store: TaskStore) -> None:
        self._store = store
        self._pauses = PauseStore(store)

    def pause(self, schedule: StoredSchedule, by: str, until: str | None, reason: str) -> Answer:
        """Add a pause. It replaces one with the same reason, so that a caller can change the end of that."""
        reason = " ".join(reason.split())
        if len(reason) > LONGEST_REASON:
            raise InvalidSchedule(phrase("pauses.reason", "give a reason of 1 to {} characters", LONGEST_REASON))
        ends_at = from_ms(to_ms(until)) if until else None
        earlier = [pause for pause in self._own_pauses(schedule) if pause["reason"] == reason]
        replaced = [pause for pause in earlier if pause["endsAt"] != ends_at]
        is_new = replaced == earlier
        # Storing a pause deletes those that have ended, whose author and reason the records take first.
        Updates(self._store).catch_up()
        if is_new:
            try:
                self._pauses.put([schedule_member(schedule.schedule_id)], reason, by, None, ends_at)
            except InvalidJob as error:
                raise InvalidSchedule(error.args[0]) from None
        self._end(schedule, replaced, by)
        self._drop_waiting(schedule.schedule_id, by)
        return Answer.OK if is_new or replaced else Answer.SAME

    def resume(self, schedule: StoredSchedule, by: str) -> Answer:
        """End the schedule's own pause. The pauses of its job stay."""
        pauses = self._own_pauses(schedule)
        if len({pause["reason"] for pause in pauses}) > 1:
            # Ending all of them would start the schedule that somebody else has retired.
            choices = in_sequence(phrase("in-field", "{}: {}", pause["pauseId"], describe(pause)) for pause in pauses)
            english = (
                "nothing was resumed, because there are several pauses. End one with `dts job resume --pause ID`. {}"
            )
            raise InvalidSchedule(phrase("pauses.several-own", english, choices))
        # The records take the author and the reason from the pause before that is deleted.
        Updates(self._store).catch_up([owner_of(schedule)])
        self._end(schedule, pauses, by)
        return Answer.OK if pauses else Answer.SAME

    def left_out_work(self, schedule: StoredSchedule) -> list[str]:
        """Return the open work that pauses of this schedule have left out, as choices for the plan of a repair."""
        rows = OpenWorkStore(self._store).of_jobs([owner_of(schedule)], all_reasons=True)
        return [
            f"{work['jobId']}/{work['workId']}"
            for row in rows
            for work in row["work"]
            if work["reason"] == "schedule-paused" and work["schedule"] == schedule.schedule_id
        ]

    def _own_pauses(self, schedule: StoredSchedule) -> list[Pause]:
        return [pause for pause in self._pauses.pauses(schedule.schedule_id) if pause["schedules"]]

    def _end(self, schedule: StoredSchedule, pauses: Sequence[Pause], by: str) -> None:
        for pause in pauses:
            self._pauses.resume(pause["pauseId"], [schedule_member(schedule.schedule_id)], by)

    def _drop_waiting(self, schedule_id: str, by: str) -> None:
        """Don't leave this to the leader: `pause` and a quick `resume` are the way to drop the waiting runs."""
        (schedule,) = self._store.schedules([schedule_id])
        if schedule and schedule.due.state.waiting:
            self._store.act_on_schedules([ScheduleChange(schedule_id, schedule.due.revisions, schedule.overlap)], by)
