"""Says what a backfill leaves undone or skips, and whether the gate refuses a schedule's "run now"."""

import json
from collections.abc import Iterable, Sequence
from datetime import datetime
from typing import NamedTuple

from common.domain.status import Status
from common.features.schedules.runs import PendingRun
from common.features.schedules.store import StoredSchedule
from common.features.schedules.timetable import load_zone
from common.features.schedules.timing import format_time
from common.features.stage5.jobs.once import obstacle_of, schedule_command
from common.features.stage5.teams.scope import scope
from common.store.tasks import TaskStore
from common.text.phrases import phrase
from stage5_ops.automation.open_work.model import WorkState
from stage5_ops.automation.open_work.rules.rule import Rule
from stage5_ops.automation.open_work.starts import piece_field, scheduled_start
from stage5_ops.automation.open_work.store import OpenWorkStore
from stage5_ops.base.runs import KINDS, RunRef

NAMED = 20
"""How many times a warning names."""


class Skip(NamedTuple):
    """Why the gate skips a time. `other_run` has done its work or is doing it, or is empty."""

    other_run: str
    reason: str


def backfill_warnings(
    store: TaskStore, record: StoredSchedule, period: Sequence[PendingRun], missing: Sequence[PendingRun]
) -> list[str]:
    """`period` has all times, and `missing` those that the schedule's history lacks. Raises Unavailable."""
    zone = load_zone(record.schedule.timezone).info
    times = {turn: f"{datetime.fromtimestamp(turn.time, zone):%Y-%m-%d %H:%M}" for turn in period}
    ids = {turn: turn.run_of(record.schedule_id) for turn in period}
    states = store.run_states(ids.values())
    failed = [turn for turn in period if states[ids[turn]].status in (Status.FAILED, Status.CANCELLED)]
    work = _work(store, [ids[turn] for turn in failed])
    settled = {run_id for run_id, state in work.items() if state["doneBy"] or state["closed"] or state["running"]}
    warnings: list[str] = []
    undone = [turn for turn in failed if ids[turn] not in settled]
    # A repair keeps the order of the days, but knows only open work. A cancelled run opens none.
    owed = [turn for turn in undone if ids[turn] in work and work[ids[turn]]["open"]]
    advice = []
    if owed:
        advice.append((owed, f"--open {work[ids[owed[0]]]['jobId']}"))
    if rest := [turn for turn in undone if turn not in owed]:
        advice.append((rest, " ".join(ids[turn] for turn in rest[:NAMED])))
    for turns, arguments in advice:
        english = "a backfill repeats no failed or cancelled run, so these stay undone: {}. Run `dts retry {}`"
        warnings.append(phrase("backfill-warning.undone", english, _listed(times[turn] for turn in turns), arguments))
    new = [turn for turn in missing if states[ids[turn]].status is None]
    if skipped := skipped_turns(store, record, new):
        named = _listed(f"{times[turn]} ({skip.other_run or skip.reason})" for turn, skip in skipped.items())
        command = schedule_command(record.schedule_id, record.schedule.job)
        english = "the backfill skips these times, whose work is done or may be: {}. To do one again, use `{}`"
        warnings.append(phrase("backfill-warning.skipped", english, named, command))
    return warnings


def skipped_turns(store: TaskStore, record: StoredSchedule, turns: Sequence[PendingRun]) -> dict[PendingRun, Skip]:
    """Return the times that the gate skips, if the runs of the others succeed. Raises Unavailable."""
    work = OpenWorkStore(store)
    rule = work.rule(record.schedule.job or record.schedule_id)
    if not rule.is_dated:
        return {}
    fields = [_piece_field(store, rule, record, turn) for turn in turns]
    skipped = {}
    first_turns: dict[str, PendingRun] = {}
    for turn, field, refusal in zip(turns, fields, work.refusals(fields), strict=True):
        piece = json.loads(field)
        if refusal:
            skipped[turn] = Skip(obstacle_of(refusal).run_name, str(refusal))
        elif first := first_turns.get(piece["id"]):
            reason = phrase("backfill-warning.same", "the run of {} does this work", format_time(first.time))
            skipped[turn] = Skip(first.run_of(record.schedule_id), reason)
        elif not piece.get("isProvisional"):
            first_turns[piece["id"]] = turn
    return skipped


def check_run_now(store: TaskStore, record: StoredSchedule, turn: PendingRun) -> None:
    """Raise AlreadyDone if the gate would refuse an additional run. The schedule itself would only skip it."""
    work = OpenWorkStore(store)
    rule = work.rule(record.schedule.job or record.schedule_id)
    run_id = turn.run_of(record.schedule_id)
    # A repeated request gets the run that it has started.
    if not rule.is_dated or store.run_states([run_id])[run_id].status:
        return
    (refusal,) = work.refusals([_piece_field(store, rule, record, turn)])
    if refusal and not work.has_permit(rule.job_id, obstacle_of(refusal).work_id):
        raise refusal


def _piece_field(store: TaskStore, rule: Rule, record: StoredSchedule, turn: PendingRun) -> str:
    schedule = record.schedule
    params = rule.values_at(turn.time, schedule.timezone, schedule.params)
    return piece_field(store, rule, params, scheduled_start(schedule, record.schedule_id, turn))


def _work(store: TaskStore, run_ids: Sequence[str]) -> dict[str, WorkState]:
    """Return the state of the work of those runs that have any."""
    states = OpenWorkStore(store, scope()).of_runs([RunRef(kind, run_id) for kind in KINDS for run_id in run_ids])
    return {ref.id: state for ref, state in states.items()}


def _listed(texts: Iterable[str]) -> str:
    names = list(texts)
    more = f", … (+{len(names) - NAMED})" if names[NAMED:] else ""
    return ", ".join(names[:NAMED]) + more
