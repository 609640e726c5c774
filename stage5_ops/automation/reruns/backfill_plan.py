"""What a backfill would do for each time of a period."""

from collections.abc import Mapping, Sequence
from typing import Literal, TypedDict

from common.features.schedules.decision import backfill_runs
from common.features.schedules.operations import MOST_FILLED
from common.features.schedules.runs import BACKFILL, PendingRun
from common.features.schedules.stage5 import with_calendar
from common.features.schedules.store import StoredSchedule
from common.features.schedules.timing import parse_time
from common.features.stage5.jobs.once import schedule_command, with_advice
from common.store.tasks import TaskStore
from stage5_ops.automation.reruns.backfills import backfill_warnings, skipped_turns


class PlannedTime(TypedDict):
    """A time that has no run yet, and what a backfill would do for it."""

    utc: str
    local: str
    runId: str
    """The id that its task or workflow would get."""
    action: Literal["run", "skip"]
    """`skip`: its work is done, in progress or closed, or may be done."""
    otherRun: str | None
    """The run that has done the work or is doing it, like pay#4."""
    reason: str


class BackfillPlan(TypedDict):
    """The missing times of a period, oldest first."""

    times: list[PlannedTime]
    warnings: list[str]
    """They name the other times of the period whose runs have failed or were cancelled."""


def plan_of(
    store: TaskStore, record: StoredSchedule, first: str, last: str, missing: Sequence[Mapping[str, str]]
) -> BackfillPlan:
    """Return what a backfill of a period would do, given its `missing_times`. Raises Unavailable."""
    end = min(parse_time(last), int(store.now()))
    period = backfill_runs(with_calendar(store, record.schedule), parse_time(first), end, MOST_FILLED)
    turns = [PendingRun(parse_time(time["utc"]), BACKFILL) for time in missing]
    skipped = skipped_turns(store, record, turns)
    command = schedule_command(record.schedule_id, record.schedule.job)
    times = []
    for time, turn in zip(missing, turns, strict=True):
        run_id = turn.run_of(record.schedule_id)
        planned = PlannedTime(
            utc=time["utc"], local=time["local"], runId=run_id, action="run", otherRun=None, reason=""
        )
        if skip := skipped.get(turn):
            reason = with_advice(skip.reason, command)
            planned |= {"action": "skip", "otherRun": skip.other_run or None, "reason": reason}
        times.append(planned)
    return BackfillPlan(times=times, warnings=backfill_warnings(store, record, period, []))
