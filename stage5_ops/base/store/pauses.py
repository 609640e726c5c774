"""Reads when jobs are paused, for pages that show past and future times. automation/pauses writes that."""

import json
import math
from collections.abc import Sequence
from dataclasses import dataclass

from common.features.schedules.store import StoredSchedule
from common.features.schedules.timing import Timing
from common.redis_client.connect import redis_errors
from common.store.tasks import TaskStore

SCHEDULE_PREFIX = "schedule:"


def schedule_member(schedule_id: str) -> str:
    """Return the name under which a pause has one schedule alone. A job with the same id is another member."""
    return SCHEDULE_PREFIX + schedule_id


@dataclass(frozen=True, slots=True)
class PausedTimes:
    """The start and end of a job's last, active and planned pauses, in seconds since 1970."""

    periods: Sequence[tuple[float, float]]

    def end_of(self, time: float) -> float | None:
        """Return the end of a pause that covers this time, which may be infinite; None without such a pause."""
        return next((end for start, end in self.periods if start <= time < end), None)

    def with_own_pause(self, schedule: StoredSchedule) -> PausedTimes:
        """Return these periods of a job with the pause of one of its schedules. It holds only for future times."""
        return PausedTimes([*self.periods, (0, schedule.paused_until)])

    def first_free(self, timing: Timing, time: int | None) -> int | None:
        """Return this time of a schedule, or the first later one that no pause covers."""
        while time is not None and (end := self.end_of(time)):
            time = None if end == math.inf else timing.next(math.ceil(end) - 1)
        return time


def read_paused_times(store: TaskStore, job_ids: Sequence[str]) -> list[PausedTimes]:
    """Return them for each job, or schedule without a job. Raises Unavailable."""
    with redis_errors():
        texts = store.redis.hmget(f"{store.keys.namespace}pauses:periods", job_ids) if job_ids else []
    return [
        PausedTimes(
            [(period["starts"] / 1000, period.get("ends", math.inf) / 1000) for period in json.loads(text or "[]")]
        )
        for text in texts
    ]
