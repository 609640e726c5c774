"""Converts the schedule of a line to a job, and a schedule that runs it."""

from itertools import pairwise

from common.domain.parsing.field_types import MAX_DELAY
from common.features.schedules.schedule import Schedule
from dts_client.json_types import Document

FIRST, TIMES = 1_767_225_600, 50
"""The pauses between runs are measured on so many times from 2026 on. A fixed start gives the same result every day."""


def job_and_schedule(schedule_id: str, schedule: Schedule) -> tuple[Document, Document]:
    """The schedule stays an object of its own, so that an imported one keeps its history and its pause."""
    fields = {"scheduleId": schedule_id, **schedule.as_request(), "job": schedule_id}
    # A schedule with a job can't have `startByNext`.
    if fields.pop("startByNext", False):
        times = [FIRST]
        while len(times) <= TIMES and (following := schedule.timing.next(times[-1])):
            times.append(following)
        pause = max(later - earlier for earlier, later in pairwise(times))
        fields["task"]["startWithin"] = min(pause + int(schedule.jitter), int(MAX_DELAY))
    return {"jobId": schedule_id, "task": fields.pop("task")}, fields
