"""Decides about the times of a schedule that pauses cover, or have covered."""

from dataclasses import replace
from itertools import islice, takewhile

from common.features.schedules.decision import Decision, ScheduleState, decide, decided_until, given_up_runs
from common.features.schedules.runs import PendingRun
from common.features.schedules.schedule import Schedule

TIMES_PER_STEP = 20
"""How many paused times one decision has. One script handles those of many schedules, and must stay short."""


def decide_with_pauses(schedule: Schedule, schedule_id: str, state: ScheduleState, now: float) -> Decision:
    """Like `decide`, but a time in a pause is never missed. It is due, so that the script leaves it out and owes it."""
    if state.next is None:
        return decide(schedule, schedule_id, state, now)
    given_up = given_up_runs(schedule, state, now)
    paused = takewhile(lambda time: time <= now and state.is_paused(time), schedule.timing.times(state.last))
    if due := [PendingRun(time) for time in islice(paused, TIMES_PER_STEP)]:
        return replace(decided_until(schedule, schedule_id, due[-1].time), due=due, given_up=given_up)
    decision = decide(schedule, schedule_id, state, now)
    if missed := decision.missed:
        times = islice(schedule.timing.times(state.last), missed.count)
        before_pause = list(takewhile(lambda time: not state.is_paused(time), times))
        if len(before_pause) < missed.count:
            missed = replace(missed, last=before_pause[-1], count=len(before_pause))
            return replace(decided_until(schedule, schedule_id, missed.last), missed=missed, given_up=given_up)
    return decision
