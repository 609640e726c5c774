"""Decides which times of a schedule are run or missed. It has no side effects, so tests can simulate years quickly."""

from collections.abc import Sequence
from dataclasses import dataclass, field

from common.features.schedules.runs import BACKFILL, MANUAL, PendingRun
from common.features.schedules.schedule import Schedule
from common.features.schedules.timing import jitter_delay, parse_time

ON_TIME = 60.0
"""A run is on time if it starts within this many seconds: another scheduler may take that long to lead."""
MOST_LATE = 100
"""How many late runs `catchUp: all` makes up for."""
BATCH_SIZE = 20_000
"""How many times are processed in one step. If more have passed, half of this number is recorded as missed."""


@dataclass(frozen=True, slots=True)
class ScheduleState:
    """The stored state of a schedule. Times are in seconds since 1970."""

    last: int
    """All times up to this one have an outcome, or their runs wait."""
    next: int | None
    waiting: Sequence[PendingRun] = ()
    pauses: Sequence[tuple[float, float]] = field(default=(), kw_only=True)
    """The start and end of each pause that covers it, in stage 5."""

    def is_paused(self, time: int) -> bool:
        """Return whether a time falls into one of `pauses`."""
        return any(start <= time < end for start, end in self.pauses)


@dataclass(frozen=True, slots=True)
class MissedRange:
    """A range of times that are not run."""

    first: int
    last: int
    count: int
    reason: str


@dataclass(frozen=True, slots=True)
class Decision:
    """The changes to store."""

    last: int
    next: int | None
    looks_at: float | None
    """When to check `next`; later than that time if the schedule has a jitter."""
    missed: MissedRange | None = None
    due: Sequence[PendingRun] = ()
    late: bool = False
    """Whether `due` are late runs, which run one after the other, even with `overlap: allow`."""
    given_up: Sequence[PendingRun] = ()
    """Waiting runs whose startWithin has passed."""


def decide(schedule: Schedule, schedule_id: str, state: ScheduleState, now: float) -> Decision:
    """Return what is due at `now`. `next` is computed again each time, because the rules of time zones change."""
    given_up = given_up_runs(schedule, state, now)
    if state.next is None:
        # The schedule is paused, or has no more times.
        return Decision(state.last, None, None, given_up=given_up)
    passed, following = _passed(schedule, schedule_id, state.last, now)
    looks_at = None if following is None else following + _spread(schedule, schedule_id, following)
    if not passed:
        return Decision(state.last, following, looks_at, given_up=given_up)
    if len(passed) >= BATCH_SIZE:
        half = passed[: BATCH_SIZE // 2]
        missed = MissedRange(half[0], half[-1], len(half), _AWAY)
        return Decision(half[-1], passed[len(half)], now, missed, given_up=given_up)
    to_run = _runs_to_catch_up(schedule, passed, now - _spread(schedule, schedule_id, passed[-1]))
    startable = [time for time in to_run if not _too_late(schedule, time, now)]
    left = passed[: len(passed) - len(startable)]
    why = _LATE if len(startable) < len(to_run) else _AWAY
    return Decision(
        passed[-1],
        following,
        looks_at,
        MissedRange(left[0], left[-1], len(left), why) if left else None,
        [PendingRun(time) for time in startable],
        late=len(startable) > 1 or (schedule.catch_up == "all" and now - passed[-1] > ON_TIME + schedule.jitter),
        given_up=given_up,
    )


def initial_decision(schedule: Schedule, schedule_id: str, now: float) -> Decision:
    """Return the first decision for a schedule that was just created, changed or resumed: only times after `now`."""
    since = int(now)
    if schedule.paused is True:
        return Decision(since, None, None)
    if isinstance(schedule.paused, str):
        since = max(since, parse_time(schedule.paused) - 1)
    return decided_until(schedule, schedule_id, since)


def decided_until(schedule: Schedule, schedule_id: str, since: int) -> Decision:
    """Return the decision that only waits for the first time after `since`."""
    following = schedule.timing.next(since)
    looks_at = None if following is None else following + _spread(schedule, schedule_id, following)
    return Decision(since, following, looks_at)


def backfill_runs(schedule: Schedule, first: int, last: int, most: int) -> list[PendingRun]:
    """Return the runs for a backfill of a period, including both ends. If there are more than `most`, one more."""
    found: list[PendingRun] = []
    for time in schedule.timing.times(first - 1):
        if time > last or len(found) > most:
            break
        found.append(PendingRun(time, BACKFILL))
    return found


def manual_run(now: float) -> PendingRun:
    """Return a run that was requested by a user."""
    return PendingRun(int(now), MANUAL)


_AWAY = "its time passed while no scheduler could start it"
_LATE = "its startWithin was over before a scheduler could start it"


def _passed(schedule: Schedule, schedule_id: str, last: int, now: float) -> tuple[list[int], int | None]:
    """Return the due times after `last`, and the time that follows."""
    passed: list[int] = []
    for time in schedule.timing.times(last):
        if time > now or len(passed) >= BATCH_SIZE:
            following: int | None = time
            break
        passed.append(time)
    else:
        following = None
    if passed and len(passed) < BATCH_SIZE and passed[-1] + _spread(schedule, schedule_id, passed[-1]) > now:
        # The time has passed, but the run is delayed by the jitter.
        following = passed.pop()
    return passed, following


def _runs_to_catch_up(schedule: Schedule, passed: Sequence[int], now: float) -> Sequence[int]:
    """Return the due times that are run according to `catchUp`. Only the last one can be on time."""
    if schedule.catch_up == "all":
        return passed[-MOST_LATE:]
    if schedule.catch_up == "last" or now - passed[-1] <= ON_TIME:
        return passed[-1:]
    return ()


def given_up_runs(schedule: Schedule, state: ScheduleState, now: float) -> list[PendingRun]:
    """Return the waiting runs whose startWithin has passed."""
    return [turn for turn in state.waiting if not turn.how and _too_late(schedule, turn.time, now)]


def _too_late(schedule: Schedule, time: int, now: float) -> bool:
    within = schedule.start_within
    return within is not None and now > time + within


def _spread(schedule: Schedule, schedule_id: str, time: int) -> float:
    if not schedule.jitter:
        return 0.0
    return jitter_delay(schedule_id, schedule.jitter, time, schedule.timing.next(time))
