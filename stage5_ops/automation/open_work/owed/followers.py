"""Finds the work that a follower owes, because its leader has owed that day."""

import json
from collections.abc import Mapping
from contextlib import suppress
from typing import Any

from common.text.timestamps import to_seconds
from stage5_ops.automation.open_work.owed.reasons import Owed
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


def follower_piece(follower: Rule, of_leader: Piece) -> Piece | None:
    """Return the work that some owed work of its leader starts; None if the follower is newer, or owes nothing."""
    planned_at = of_leader.planned_at
    if not (owes_each_day(follower) and planned_at):
        return None
    time = to_seconds(planned_at)
    given = given_by_leader(follower, of_leader.params)
    zone = follower.zone_for(given)
    moment = Moment(time, zone, time, of_leader.schedule_id, of_leader.period.day)
    # A date of the follower may get any text from its leader.
    with suppress(ValueError, OverflowError):
        return piece_of(follower, follower.values_at(time, zone, given), moment)
    return None


def owed_by_follower(follower: Rule, leader: Rule, of_leader: Piece, reason: str) -> Owed | None:
    """Return that work for scripts/owe.lua, with all that a repair needs to start it as a follower."""
    piece = follower_piece(follower, of_leader)
    if not piece:
        return None
    given = given_by_leader(follower, of_leader.params)
    lacks_values = None in given.values()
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
    start = {
        "member": f"{follower.job_id} task:{leader.job_id}.{of_leader.work_id} {of_leader.planned_at}",
        "ended": json.dumps(ended),
        "given": json.dumps(given),
        "untrusted": json.dumps(list(given) if leader.leader else []),
    }
    return {"piece": piece.document(), "reason": reason, "follower": start, "lacksValues": lacks_values}
