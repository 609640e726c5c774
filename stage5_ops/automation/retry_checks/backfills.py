"""Says what a backfill leaves undone, and what it does twice. Internal."""

from collections.abc import Iterable, Sequence
from datetime import datetime

from common.domain.errors import Rejected
from common.domain.status import Status
from common.features.schedules.runs import PendingRun
from common.features.schedules.schedule import load_zone
from common.features.schedules.store import StoredSchedule
from common.features.stage5.teams.scope import scope
from common.store.tasks import TaskStore
from common.text.phrases import phrase
from stage5_ops.automation.jobs.references.checks import stored_jobs
from stage5_ops.automation.jobs.runs import RunRequest, build_run
from stage5_ops.automation.open_work.model import WorkState
from stage5_ops.automation.open_work.store import OpenWorkStore
from stage5_ops.base.runs import KINDS, RunRef

NAMED = 20
"""How many times a warning names."""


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
    if others := _other_runs(store, record, new):
        english = "other runs have done or are doing the work of these times, and the backfill does it again: {}"
        listed = _listed(f"{times[turn]} ({name})" for turn, name in others.items())
        warnings.append(phrase("backfill-warning.twice", english, listed))
    return warnings


def _work(store: TaskStore, run_ids: Sequence[str]) -> dict[str, WorkState]:
    """Return the state of the work of those runs that have any."""
    states = OpenWorkStore(store, scope()).of_runs([RunRef(kind, run_id) for kind in KINDS for run_id in run_ids])
    return {ref.id: state for ref, state in states.items()}


def _other_runs(store: TaskStore, record: StoredSchedule, turns: Sequence[PendingRun]) -> dict[PendingRun, str]:
    """Return the name of the run that has done or is doing the dated work of each time, if there is one."""
    states = needless_turns(store, record, turns)
    return {turn: other["name"] for turn, state in states.items() if (other := state["doneBy"] or state["running"])}


def needless_turns(
    store: TaskStore, record: StoredSchedule, turns: Sequence[PendingRun]
) -> dict[PendingRun, WorkState]:
    """Return the times whose dated work is done, under way or closed."""
    schedule = record.schedule
    planned = {}
    try:
        if not schedule.job or not (revision := stored_jobs(store)(schedule.job)):
            return {}
        for turn in turns:
            run_id = turn.run_of(record.schedule_id)
            request = RunRequest(run_id, "", turn.time, schedule.params, schedule.timezone, stored=schedule.params)
            if run := build_run(revision, request).job_run:
                planned[turn] = (run.params, turn.time)
    except Rejected:
        # The backfill itself says why it can't create these runs.
        return {}
    states = OpenWorkStore(store, scope()).of_planned(schedule.job, list(planned.values()))
    return {
        turn: state
        for turn, state in zip(planned, states, strict=True)
        if state["dated"] and (state["doneBy"] or state["running"] or state["closed"])
    }


def _listed(texts: Iterable[str]) -> str:
    names = list(texts)
    more = f", … (+{len(names) - NAMED})" if names[NAMED:] else ""
    return ", ".join(names[:NAMED]) + more
