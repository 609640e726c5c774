"""Turns the records of leaders and followers into what scripts/note_inputs.lua and check_inputs.lua take."""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from stage5_ops.automation.open_work.inputs.missing import Inputs
from stage5_ops.automation.open_work.owed.followers import owed_by_follower
from stage5_ops.automation.open_work.records import SETTLED, Record
from stage5_ops.automation.open_work.rules.rule import Rule


def input_changes(follower: Rule, leader: Rule, changed: Sequence[Record]) -> Iterator[dict[str, Any]]:
    """Yield what these changed records of a leader mean for the pieces of a follower."""
    for record in changed:
        owed = owed_by_follower(follower, leader, record.piece, "not-started") if record.piece.period.label else None
        if not owed:
            continue
        change = {"piece": owed["piece"], "made": record.fields.get("made", 0)}
        if (success := record.fields.get("success")) and "createdAt" in success:
            change["member"] = f"{follower.job_id} {success['run']} {success['createdAt']}"
        if is_owed_by(follower, record) and record.fields["state"] in SETTLED:
            change["follower"] = owed["follower"]
        yield change


def is_owed_by(follower: Rule, of_leader: Record) -> bool:
    """Return whether a follower owes the work of this record too. It doesn't if it was created later."""
    since = max(of_leader.open_since, of_leader.piece.planned_at)
    return bool(of_leader.fields.get("owed")) and follower.created_at <= since


def input_checks(
    rule: Rule, work_ids: Sequence[str], records: Mapping[str, Record], inputs: Inputs
) -> Iterator[dict[str, Any]]:
    """Yield which input each of these pieces lacks. One that has no record is only taken off the list."""
    for work_id in work_ids:
        check: dict[str, Any] = {"id": work_id}
        record = records.get(work_id)
        if record and "inputChanges" in record.fields:
            check["inputChanges"] = record.fields["inputChanges"]
        if record and record.fields["state"] != "closed" and (missing := inputs.missing(rule, record.piece)):
            check["waitsFor"] = missing.document()
            check |= {"againAt": missing.until * 1000} if missing.until else {}
        yield check
