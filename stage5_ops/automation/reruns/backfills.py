"""Says what a backfill leaves undone or skips, and what it or a schedule's "run now" does twice."""

import json
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from datetime import datetime
from itertools import chain
from typing import NamedTuple

from common.domain.errors import AlreadyDone, Rejected
from common.domain.status import Status
from common.features.schedules.runs import BACKFILL, PendingRun
from common.features.schedules.store import StoredSchedule
from common.features.schedules.timetable import load_zone
from common.features.schedules.timing import format_time
from common.features.stage5.jobs.once import obstacle_of
from common.features.stage5.jobs.repeat import Repeat, repeat_text, with_once_advice
from common.features.stage5.teams.scope import scope
from common.store.tasks import TaskStore
from common.text.phrases import phrase
from stage5_ops.automation.jobs.console.form_work import CheckedWork
from stage5_ops.automation.jobs.references.checks import stored_jobs
from stage5_ops.automation.jobs.references.runs import scheduled_run, step_day_of
from stage5_ops.automation.jobs.repeats import Repeats
from stage5_ops.automation.jobs.resolver import new_scheduled_run_of
from stage5_ops.automation.jobs.schedule_days import ScheduleDays
from stage5_ops.automation.open_work.model import OwnerKind, WorkState
from stage5_ops.automation.open_work.store import OpenWorkStore, PlannedRun
from stage5_ops.base.runs import KINDS, RunRef

NAMED = 20
"""How many times a warning names."""


class Skip(NamedTuple):
    """Why `once` skips a time. `other_run` has done its work or is doing it, or is empty."""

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
    return [*warnings, *_about_done_work(store, record, {turn: times[turn] for turn in new})]


def _about_done_work(store: TaskStore, record: StoredSchedule, times: Mapping[PendingRun, str]) -> Iterator[str]:
    """Name the times that `once` skips, and those that repeat work."""
    skipped = skipped_turns(store, record, list(times))
    if named := [f"{times[turn]} ({skip.other_run or skip.reason})" for turn, skip in skipped.items()]:
        english = "the job has `once`, so the backfill skips these times: {}"
        yield phrase("backfill-warning.skipped", english, _listed(named))
    repeated = repeated_turns(store, record, [turn for turn in times if turn not in skipped])
    if named := [f"{times[turn]} ({_earlier(repeats)})" for turn, repeats in repeated.items()]:
        english = "other runs have done or are doing the work of these times, and the backfill does it again: {}"
        first = next(chain.from_iterable(repeated.values()))
        warning = phrase("backfill-warning.twice", english, _listed(named))
        yield with_once_advice(warning, first["jobId"], first.get("onceNames", ()))


def skipped_turns(store: TaskStore, record: StoredSchedule, turns: Sequence[PendingRun]) -> dict[PendingRun, Skip]:
    """Return the times that the job's `once` skips, if the runs of the others succeed."""
    job_id = record.schedule.job or ""
    lookup = stored_jobs(store)
    try:
        revision = lookup(job_id) if job_id else None
        if not (revision and (names := revision.job.once)):
            return {}
        runs = {turn: scheduled_run(lookup, record.schedule, record.schedule_id, turn).job_run for turn in turns}
    except Rejected:
        # The start itself says why it can't create these runs.
        return {}
    skipped = {}
    first_turns: dict[str, PendingRun] = {}
    for turn, run in runs.items():
        params = run.params if run else {}
        try:
            OpenWorkStore(store).check_once(job_id, params)
        except AlreadyDone as refusal:
            skipped[turn] = Skip(obstacle_of(refusal).run_name, str(refusal))
            continue
        first = first_turns.setdefault(json.dumps([params.get(name) for name in names]), turn)
        if first != turn:
            skipped[turn] = Skip(
                first.run_of(record.schedule_id), f"the run of {format_time(first.time)} does this work"
            )
    return skipped


def repeated_turns(
    store: TaskStore, record: StoredSchedule, turns: Sequence[PendingRun]
) -> dict[PendingRun, list[Repeat]]:
    """Return what the run of each time does twice. Work with `once` is skipped, so it is left out."""
    repeated = {}
    for turn, work in needless_turns(store, record, turns).items():
        if repeats := [repeat for repeat in work["repeats"] if not repeat.get("once")]:
            repeated[turn] = repeats
    return repeated


def run_now_warnings(store: TaskStore, record: StoredSchedule, turn: PendingRun) -> list[str]:
    """Return what an additional run of a schedule repeats. Raises AlreadyDone and Unavailable."""
    _check_once(store, record, turn)
    return [
        repeat_text(repeat) for work in needless_turns(store, record, [turn]).values() for repeat in work["repeats"]
    ]


def _check_once(store: TaskStore, record: StoredSchedule, turn: PendingRun) -> None:
    """The schedule would only skip this run, but a person has asked for it."""
    lookup = stored_jobs(store)
    revision = lookup(record.schedule.job) if record.schedule.job else None
    run_id = turn.run_of(record.schedule_id)
    # A repeated request gets the run that it has started.
    if not (revision and revision.job.once) or store.run_states([run_id])[run_id].status:
        return
    if run := scheduled_run(lookup, record.schedule, record.schedule_id, turn).job_run:
        OpenWorkStore(store).check_once(run.job_id, run.params)


def _work(store: TaskStore, run_ids: Sequence[str]) -> dict[str, WorkState]:
    """Return the state of the work of those runs that have any."""
    states = OpenWorkStore(store, scope()).of_runs([RunRef(kind, run_id) for kind in KINDS for run_id in run_ids])
    return {ref.id: state for ref, state in states.items()}


def needless_turns(
    store: TaskStore, record: StoredSchedule, turns: Sequence[PendingRun]
) -> dict[PendingRun, CheckedWork]:
    """Return the times whose runs would repeat work."""
    schedule = record.schedule
    if not (schedule.job or (schedule.workflow and schedule.workflow.jobs)):
        return {}
    lookup = stored_jobs(store)
    try:
        days = ScheduleDays(store, lookup, schedule)
        built = [days.marked(scheduled_run(lookup, schedule, record.schedule_id, turn), turn.time) for turn in turns]
    except Rejected:
        # The start itself says why it can't create these runs.
        return {}
    asked = [replace(turn, how=turn.how or BACKFILL) for turn in turns]
    runs = [
        new_scheduled_run_of(run, record.schedule_id, turn, schedule.timezone)
        for run, turn in zip(built, asked, strict=True)
    ]
    repeats = Repeats(store, lookup).of_new_runs(runs)
    planned = [PlannedRun(new.params, new.time, step_day_of(run)) for new, run in zip(runs, built, strict=True)]
    owner: OwnerKind = "job" if schedule.job else "schedule"
    states = OpenWorkStore(store).of_planned(schedule.job or record.schedule_id, planned, owner)
    checked = zip(turns, states, repeats, strict=True)
    return {turn: CheckedWork(**state, repeats=found) for turn, state, found in checked if found}


def _earlier(repeats: Sequence[Repeat]) -> str:
    return ", ".join(repeat["run"] or f"{repeat['jobId']}: {repeat['note'] or repeat['state']}" for repeat in repeats)


def _listed(texts: Iterable[str]) -> str:
    names = list(texts)
    more = f", … (+{len(names) - NAMED})" if names[NAMED:] else ""
    return ", ".join(names[:NAMED]) + more
