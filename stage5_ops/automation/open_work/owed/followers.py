"""Finds the work that a follower owes, because its leader has owed that day."""

import json
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import replace
from typing import Any

from common.features.stage5.jobs.periods import shift_of
from common.text.timestamps import to_seconds
from stage5_ops.automation.open_work.owed.reasons import Owed
from stage5_ops.automation.open_work.rules.periods import HOUR, DayCount, day_of, first_time_in, moved
from stage5_ops.automation.open_work.rules.pieces import Moment, Period, Piece, make_piece, piece_of
from stage5_ops.automation.open_work.rules.rule import Rule


def owes_each_day(follower: Rule) -> bool:
    """Return whether a follower owes work whenever its leader does. One that follows only failures owes none."""
    return follower.is_dated and follower.leader is not None and follower.leader.when != "failure"


def given_by_leader(follower: Rule, params: Mapping[str, Any]) -> dict[str, Any]:
    """Return what `after` gives a follower without a run to follow. It gets None for the value of a step."""
    given = {}
    for name, value in follower.leader.params.items() if follower.leader else ():
        if not isinstance(value, dict):
            given[name] = value
        elif list(value) != ["from"]:
            given[name] = None
        elif params.get(value["from"]) is not None:
            given[name] = params[value["from"]]
    return given


def covering_period(follower: Rule, of_leader: Period) -> str:
    """Return the period of the follower's type that contains a period of one of its inputs."""
    if follower.period_type == "hour":
        return of_leader.label
    is_hour = "T" in of_leader.label and not of_leader.is_due_time
    day = day_of(of_leader.label, zone_of(follower)) if is_hour else of_leader.day
    return day if follower.period_type == "date" else day[:7]


def zone_of(rule: Rule) -> str:
    """Return the time zone in which a job counts its days."""
    return rule.timezone or rule.zone_for({}) or "UTC"


def from_input(follower: Rule, of_leader: Period) -> tuple[dict[str, str], float]:
    """Return the periods that an input gives the follower's parameters, and the time from which its steps count."""
    assert follower.inputs  # noqa: S101 - only these have inputs
    assert follower.leader  # noqa: S101
    period = covering_period(follower, of_leader)
    current = moved(period, -follower.inputs.shift)
    values = {}
    for name in follower.days:
        shift = shift_of((follower.defaults | follower.leader.params)[name])
        values[name] = moved(current, shift.periods) if shift else period
    # At noon, the steps with other time zones have the same date.
    to_noon = 0 if follower.period_type == "hour" else 12 * HOUR
    return values, first_time_in(current, [DayCount(zone_of(follower), 0, follower.period_type)]) + to_noon


def follower_piece(follower: Rule, of_leader: Piece) -> Piece | None:
    """Return the work that some work of a leader starts; None if the follower owes nothing."""
    is_input = bool(follower.inputs and of_leader.period.label)
    if not (is_input or (owes_each_day(follower) and of_leader.planned_at)):
        return None
    planned = to_seconds(of_leader.planned_at) if of_leader.planned_at else 0
    given = given_by_leader(follower, of_leader.params)
    moment = Moment(planned, follower.zone_for(given), planned, of_leader.schedule_id, of_leader.period.day)
    # A date of the follower may get any text from its leader.
    with suppress(ValueError, OverflowError):
        if is_input:
            periods, time = from_input(follower, of_leader.period)
            given |= periods
            moment = replace(moment, time=time)
        return piece_of(follower, follower.values_at(moment.time, moment.zone, given), moment)
    return None


def owed_by_follower(follower: Rule, leader: Rule, of_leader: Piece, reason: str) -> Owed | None:
    """Return that work for scripts/owe.lua, with all that a repair needs to start it as a follower."""
    piece = follower_piece(follower, of_leader)
    if not piece:
        return None
    given = given_by_leader(follower, of_leader.params)
    lacks_values = None in given.values() and not follower.inputs
    if follower.inputs:
        given |= {name: piece.params[name] for name in follower.days}
    if lacks_values and not piece.period.label:
        # Without its values, only the day tells it from the work of other days.
        period = Period(piece.period.day, piece.period.day, is_due_time=True)
        piece = make_piece(follower, piece.params, period, piece.chosen, piece.planned_at, piece.schedule_id)
    ended = {
        "job": leader.job_id,
        "params": json.dumps(of_leader.params),
        "startedBy": f"schedule:{of_leader.schedule_id}" if of_leader.schedule_id else "server",
        "at": of_leader.planned_at,
        "planned": of_leader.planned_at,
        "day": of_leader.period.day,
        "lineage": json.dumps({"jobs": [leader.job_id]}),
        # The values of a leader that is a follower may come from untrusted tasks.
        "untrusted": "*" if leader.leader else "",
    }
    untrusted = [name for name in given if follower.leader and name in follower.leader.params]
    start = {
        "member": f"{follower.job_id} task:{leader.job_id}.{of_leader.work_id} {of_leader.planned_at}",
        "ended": json.dumps(ended),
        "given": json.dumps(given),
        "untrusted": json.dumps(untrusted if leader.leader else []),
    }
    return {"piece": piece.document(), "reason": reason, "follower": start, "lacksValues": lacks_values}
