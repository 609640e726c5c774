"""Finds the gaps that no script has announced, like those of a paused schedule."""

import math
from collections.abc import Sequence
from contextlib import suppress

from common.domain.errors import InvalidSchedule
from common.features.schedules.stage5 import stored_calendars
from common.store.tasks import TaskStore
from stage5_ops.automation.gaps.left_out_store import LeftOutStore
from stage5_ops.automation.open_work.days.gap import Basis

BATCH = 50


def settle_accounts(store: TaskStore, schedule_ids: Sequence[str]) -> None:
    """Store the gaps of these schedules, and when each paused one passes its next time. Raises Unavailable."""
    notes = LeftOutStore(store)
    calendars = stored_calendars(store.redis, store.keys)
    for first in range(0, len(schedule_ids), BATCH):
        times = {}
        for paused in notes.settle(schedule_ids[first : first + BATCH]):
            times[paused.schedule_id] = math.inf
            # A schedule that can't be read reports that itself.
            with suppress(InvalidSchedule):
                times[paused.schedule_id] = Basis(paused.timetable).timing(calendars).next(paused.passed) or math.inf
        notes.wake_at(times)
