"""Finds the past times of a schedule that a backfill has to run."""

from collections.abc import Sequence

from common.domain.errors import InvalidSchedule
from common.features.schedules import stage5
from common.features.schedules.decision import backfill_runs
from common.features.schedules.runs import PendingRun
from common.features.schedules.store import StoredSchedule
from common.features.schedules.timing import format_time, parse_time
from common.store.tasks import TaskStore
from common.text.phrases import phrase

MOST_FILLED = 1000
"""The most runs that one backfill creates."""


def times_to_fill(
    store: TaskStore, record: StoredSchedule, first: str, last: str
) -> tuple[list[PendingRun], list[PendingRun]]:
    """Return the past times of a schedule between two times, and those of them that its history lacks."""
    period = _runs_between(store, record, first, last)
    return period, _missing_runs(store, record, period)


def _runs_between(store: TaskStore, record: StoredSchedule, first: str, last: str) -> list[PendingRun]:
    # Times in the future are not missing.
    following = record.due.state.next
    end = min(parse_time(last), int(store.now()) if following is None else following - 1)
    turns = backfill_runs(stage5.with_calendar(store, record.schedule), parse_time(first), end, MOST_FILLED)
    if len(turns) > MOST_FILLED:
        raise InvalidSchedule(
            phrase(
                "trouble.backfill",
                "more than {} runs are between these times: backfill a shorter period",
                f"{MOST_FILLED:,}",
            )
        )
    return turns


def _missing_runs(store: TaskStore, record: StoredSchedule, turns: Sequence[PendingRun]) -> list[PendingRun]:
    history = store.schedule_history(record.schedule_id)
    # The history, not the tasks: those are deleted after their retention.
    ran = {entry["time"] for entry in history if entry.get("outcome") == "fired" and not entry.get("manual")}
    return [turn for turn in turns if format_time(turn.time) not in ran]
