"""Turns the old records of one job into one record for each piece. It reads no store."""

from collections import defaultdict
from collections.abc import Mapping, Sequence
from datetime import timedelta
from typing import Any, NamedTuple

from common.text.timestamps import from_seconds, to_seconds
from stage5_ops.automation.open_work.rules.periods import dates_among
from stage5_ops.automation.open_work.rules.pieces import Piece, lacks_key
from stage5_ops.automation.open_work.rules.rule import Rule
from stage5_ops.migrations.store.work_records.old_work import OldPieces, OldWork

MOST_SETTLED = 400
"""How many done and closed records a job without `once` has kept."""
DAY = timedelta(days=1).total_seconds()
FROM_OUTSIDE = ("TIMEOUT", "AGENT_LOST", "AGENT_STOPPED", "FENCED")
FOLLOWER_FIELDS = ("member", "ended", "given", "untrusted")


class Placed(NamedTuple):
    """Old work with its piece."""

    work: OldWork
    piece: Piece


def place(pieces: OldPieces, works: Sequence[OldWork]) -> list[Placed]:
    """Return all open work, and the other work that has a piece."""
    placed = []
    for work in works:
        piece = pieces.of(work)
        if work.kind == "open" and (piece is None or _has_lost_its_day(pieces.rule, work, piece)):
            piece = pieces.under_old_id(work)
        if piece:
            placed.append(Placed(work, piece))
    return placed


def further_keys(placed: Sequence[Placed]) -> set[str]:
    """Return the parameters in which scheduled work of one period differs, like the region of a removed schedule."""
    by_period = defaultdict(list)
    for _, piece in placed:
        if piece.schedule_id and piece.period.label:
            by_period[piece.period].append(piece)
    keys = set()
    for pieces in by_period.values():
        chosen = {name for piece in pieces for name in piece.chosen}
        keys |= {name for name in chosen if len({repr(piece.params.get(name)) for piece in pieces}) > 1}
    return keys


def deciding(rule: Rule, placed: Sequence[Placed]) -> list[Placed]:
    """Return for each piece the old record that decides its state, in the order in which they were decided."""
    found: dict[str, Placed] = {}
    # Open work comes last, because it is compared with the newest success.
    for each in sorted(placed, key=lambda each: (each.work.kind == "open", each.work.began)):
        before = found.get(each.piece.work_id)
        if before is None or _replaces(rule, each.work, before.work):
            found[each.piece.work_id] = each
    return sorted(found.values(), key=lambda each: each.work.began)


def record_of(rule: Rule, placed: Placed, others: Sequence[Placed]) -> dict[str, Any]:
    """Return the new record for scripts/put_records.lua. `others` are all records of the job."""
    work, piece = placed
    fields = work.fields
    run = _run_of(fields)
    record = piece.document() | {"plannedAt": from_seconds(work.time), "decidedAt": work.decided_at, "run": run}
    record["isStep"] = work.is_scheduled_step
    if work.kind == "closed":
        closed = {name: fields[name] for name in ("by", "at", "note")}
        record |= {"state": "closed", "closed": closed, "owed": rule.is_dated}
    elif work.kind == "done":
        record |= {"state": "done", "success": run, "times": fields.get("times", 1)}
        record |= {"repeats": _run_of(fields.get("repeats", {})), "owed": rule.is_dated and bool(piece.schedule_id)}
    else:
        record |= _open_fields(rule, work)
        record |= {} if rule.is_dated else _after_newer_successes(rule, placed, others)
    return {name: value for name, value in record.items() if value}


def horizon_of(pieces: OldPieces, works: Sequence[OldWork], old_hash: Mapping[str, str]) -> str:
    """Return up to which period work without a record may have been done."""
    rule = pieces.rule
    settled = [work for work in works if work.kind != "open"]
    periods = [old_hash.get("forgottenUntil", "")]
    dropped = (old_hash.get(name) for name in ("openDroppedUntil", "undoneDroppedUntil"))
    periods += [from_seconds(float(milliseconds) / 1000) for milliseconds in dropped if milliseconds]
    for work in settled:
        piece = pieces.of(work)
        if not pieces.is_readable(work) or (piece and lacks_key(rule, piece)):
            periods.append(_last_period(work, piece))
    if len(settled) >= MOST_SETTLED and rule.mode != "once":
        oldest = min(settled, key=lambda work: work.decided_at)
        # The oldest record may be that of a backfill, and the dropped ones those of later days.
        periods += [_last_period(oldest, pieces.of(oldest)), from_seconds(to_seconds(oldest.decided_at) - 2 * DAY)]
    return max(periods) if rule.is_dated else ""


def _last_period(work: OldWork, piece: Piece | None) -> str:
    """A run for the far future must not block all days before it."""
    if piece and piece.period.label:
        return min(piece.period.label, work.decided_at)
    return from_seconds(to_seconds(work.decided_at) - DAY)


def _has_lost_its_day(rule: Rule, work: OldWork, piece: Piece) -> bool:
    """The old id began with `d` if the work had a day or a time. That stays open if its job merely stops reading it."""
    has_date = piece.period.label or dates_among(piece.params, piece.params)
    return work.old_id.startswith("d") and not has_date and rule.because != "declared"


def _replaces(rule: Rule, work: OldWork, before: OldWork) -> bool:
    """Return whether some work decides instead of another one of the same piece, which is not newer if it is open."""
    if not rule.is_dated:
        return work.began > before.began and (work.run != before.run or not work.run)
    if work.kind != "open":
        return work.kind == "done" or before.kind == "closed"
    if before.kind == "open":
        return _rank(work) >= _rank(before)
    if not work.run or work.run == before.run:
        return False
    if before.kind == "closed":
        return work.decided_at > before.decided_at
    # The schedule has asked for it again, like an hourly one with `day: today`.
    is_next_time = work.schedule_id == before.schedule_id and work.time > before.time
    return is_next_time and work.is_due and before.is_due and work.began >= before.began


def _rank(work: OldWork) -> tuple[bool, bool]:
    return "doubtedAt" in work.fields or work.fields.get("reason") == "unknown", bool(work.run)


def _open_fields(rule: Rule, work: OldWork) -> dict[str, Any]:
    fields = work.fields
    state = fields.get("gap") or fields.get("reason", "paused")
    # Release 0.21 stores no reason.
    if state == "paused" and work.run:
        state = "failed"
    was_interrupted = rule.mode == "once" and fields.get("cause", {}).get("reason") in FROM_OUTSIDE
    doubted_at = fields.get("doubtedAt") if rule.is_dated else None
    follower = fields.get("follower", {})
    return {
        **{name: fields.get(name) for name in ("failures", "cause", "pause", "partlyDoneBy")},
        "state": "unknown" if was_interrupted or doubted_at else state,
        "owed": True,
        "openSince": fields["since"],
        "doubtedAt": doubted_at,
        "follower": {name: follower[name] for name in FOLLOWER_FIELDS if name in follower},
    }


def _after_newer_successes(rule: Rule, failure: Placed, others: Sequence[Placed]) -> dict[str, Any]:
    """With `repair: last`, the old release has looked for a newer success whenever it read open work."""
    changes: dict[str, Any] = {}
    for work, piece in others:
        is_alike = piece.schedule_id == failure.piece.schedule_id or piece.series == failure.piece.series
        is_newer = work.began > failure.work.began and work.time > failure.work.time
        if not (work.kind == "done" and is_alike and is_newer):
            continue
        if rule.because == "declared" or piece.variant == failure.piece.variant:
            return {"state": "done", "success": _run_of(work.fields), "owed": False}
        if not failure.piece.period.label:
            changes = {"state": "superseded", "supersededBy": _run_of(work.fields)}
    return changes


def _run_of(fields: Mapping[str, Any]) -> dict[str, Any]:
    if "run" not in fields:
        return {}
    return {"number": 0} | {name: fields[name] for name in ("run", "number", "createdAt") if name in fields}
