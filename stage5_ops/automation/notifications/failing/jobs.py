"""Finds the jobs and schedules whose newest result is a failure.

It reads their runs, because only those that have a receiver have a record. The record adds what a retry has undone.
"""

from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from typing import Annotated, NamedTuple, NotRequired, TypedDict

from common.domain.errors import CorruptTask
from common.domain.status import Status
from common.features.schedules.results import LastResult, last_known_state, run_id_of
from common.features.schedules.store import StoredSchedule
from common.features.stage5.teams.names import Names
from common.redis_client.fields import text_field
from common.store.tasks import TaskStore
from common.text.timestamps import from_seconds, to_seconds_or_zero
from dts_client.json_types import ApiField
from stage5_ops.automation.jobs.store import JobStore, StoredJob
from stage5_ops.automation.notifications.failing.branches import FAILING, MAIN, is_of_job, is_schedule
from stage5_ops.automation.notifications.failing.series import Series, own_schedule_id
from stage5_ops.automation.notifications.failing.sorting import RunSorter
from stage5_ops.automation.notifications.plan import RECORD
from stage5_ops.automation.notifications.record import Position, Record
from stage5_ops.automation.notifications.streaks import RUN
from stage5_ops.automation.open_work.settled import settled_runs
from stage5_ops.automation.pause_records.store import PauseStore
from stage5_ops.base.runs import Run
from stage5_ops.base.store.jobs import JobHash, read_job, read_jobs
from stage5_ops.base.store.schedules import has_own_pause
from stage5_ops.base.work import Work
from stage5_ops.history.archive.reading.source import ArchiveUnavailable
from stage5_ops.history.runs.reader import RunReader

RESULTS = (Status.FAILED, Status.SUCCESS)
SEARCHED = 100
"""How many entries of a schedule's history are searched for a result."""


class FailingDocument(TypedDict):
    """A failing job in REST, RPC and reminders."""

    name: str
    kind: Annotated[str, ApiField(description="`job` or `schedule`")]
    run: Annotated[str, ApiField(description="the run that has failed, like backup#7, or its id")]
    finishedAt: str
    missed: NotRequired[
        Annotated[bool, ApiField(description="it has not run since it missed the time `finishedAt`; `run` is empty")]
    ]


class FailingJob(NamedTuple):
    """A job or schedule, with the name and the end of the run that has failed."""

    series: Series
    run: str
    finished_at: str
    branch: str = MAIN
    run_id: str = ""
    """Needed if `run` is a name."""
    is_paused: bool = False
    is_missed: bool = False
    """Whether its newest result is a missed time. Then it has no run."""

    def document(self) -> FailingDocument:
        kind = "job" if self.series.is_job else "schedule"
        document = FailingDocument(name=self.series.id, kind=kind, run=self.run, finishedAt=self.finished_at)
        if self.is_missed:
            document["missed"] = True
        return document


class ScheduleResult(NamedTuple):
    """A schedule with its newest result, if it has one."""

    schedule: StoredSchedule
    last: LastResult | None


class _Result(NamedTuple):
    created_at: str = ""
    failure: FailingJob | None = None


def find_failing(store: TaskStore, projects: frozenset[str] | None) -> list[FailingJob]:
    """Return the `last_failures` of these projects, or of all, without the paused ones. Raises Unavailable."""
    failures = last_failures(store, projects, read_schedule_results(store, projects))
    return [failing for failing in failures if not failing.is_paused]


def read_schedule_results(store: TaskStore, projects: frozenset[str] | None) -> list[ScheduleResult]:
    """Return the schedules of these projects, or of all, except for the clearly healthy ones. Raises Unavailable."""
    all_ids = Names(store, projects).listed(store.keys.schedules, "zset")
    schedules = list(filter(None, store.schedules(RunReader(store).suspect_schedules(all_ids))))
    results = store.last_results([schedule.fields for schedule in schedules])
    return list(map(ScheduleResult, schedules, results, strict=True))


def last_failures(
    store: TaskStore, projects: frozenset[str] | None, schedules: Sequence[ScheduleResult]
) -> list[FailingJob]:
    """Return the jobs and schedules whose newest result is a failure, by name. Raises Unavailable.

    Failures whose work was closed or done since are left out.
    """
    names = Names(store, projects)
    results = dict(_results_of_schedules(store, schedules, names))
    found = []
    for schedule, _ in schedules:
        if not schedule.owned_by_job:
            last = results.get(schedule.schedule_id, _Result())
            record = Record.decode(schedule.fields.get(RECORD, ""))
            found.append(_failure(Series.of_schedule(schedule), MAIN, last, record, names))

    reader = RunReader(store, projects)
    of_own_schedule = {
        name: result for name, result in results.items() if result.failure and result.failure.series.is_job
    }
    all_ids = JobStore(store).ids(projects)
    jobs = read_jobs(store, all_ids, text_field(RECORD), text_field(FAILING), strict=False)
    records = {job_id: _records(store, job_id, job) for job_id, job in zip(all_ids, jobs, strict=True) if job.fields}
    recorded = (job_id for job_id, own in records.items() if any(record.failures for record in own.values()))
    job_ids = sorted({*reader.suspects(all_ids), *of_own_schedule, *recorded})
    own_schedules = {own.schedule_id: own for own in store.schedules(job_ids) if own and own.owned_by_job}
    newest_runs = reader.newest(job_ids, whole=True)
    for job_id, job, runs in zip(job_ids, JobStore(store).read(job_ids), newest_runs, strict=True):
        series = Series(job_id, is_job=True, schedule=own_schedules.get(job_id))
        own = records.get(job_id, {})
        lasts = _results_of_job(store, series, job, runs, own)
        # Its newest runs may all be cancelled, or belong to other branches and jobs.
        lasts.setdefault(MAIN, of_own_schedule.get(job_id, _Result()))
        failures = (
            _failure(series, branch, lasts.get(branch, _Result()), own.get(branch, Record()), names)
            for branch in sorted({*lasts, *own})
        )
        found.extend(failures)
    failed = list(filter(None, found))
    settled = settled_runs(store, {failing.run_id or failing.run: failing.finished_at for failing in failed})
    first: dict[str, FailingJob] = {}
    for failing in failed:
        if (failing.run_id or failing.run) not in settled:
            first.setdefault(failing.series.key(store.keys), failing)
    return with_pauses(store, sorted(first.values(), key=lambda failing: failing.series.id))


def with_pauses(store: TaskStore, found: Sequence[FailingJob]) -> list[FailingJob]:
    """Mark those whose job or schedule is paused now. Raises Unavailable."""
    if not found:
        return []
    now = store.now()
    paused_jobs = PauseStore(store).paused_jobs()
    return [
        failing._replace(is_paused=failing.series.owner in paused_jobs or _is_paused(failing.series.schedule, now))
        for failing in found
    ]


def newest_result(store: TaskStore, series: Series, branch: str, status: Status, before: float) -> Position:
    """Return the newest run of a branch that had ended with this status by a time, for a record that names none yet.

    Earlier releases did not store it, and the successes of a job that has never failed may leave no note.
    """
    with suppress(ArchiveUnavailable):
        if series.is_job:
            sorter = RunSorter(store, series)
            for run in RunReader(store).newest([series.id], whole=True)[0]:
                if (
                    run.status is status
                    and to_seconds_or_zero(run.finished_at) <= before
                    and _counts_for_job(store, run)
                    and branch in (sorter.unplanned, sorter.branch_of(run.ref.id, run.started_by, run.params))
                ):
                    return Position(run.created_at, run.number, run.ref.id)
        elif series.schedule and (last := store.last_results([series.schedule.fields])[0]):
            has_ended = last.state.status is status and to_seconds_or_zero(last.state.finished_at) <= before
            return Position(last.entry.get("at", "")) if has_ended else Position()
    return Position()


def _records(store: TaskStore, job_id: str, job: JobHash) -> dict[str, Record]:
    """Return those of the job's main branch and of its failing ones."""
    texts = {MAIN: job.fields.get(RECORD, "")}
    for branch in filter(is_of_job, job.fields.get(FAILING, "").split()):
        texts[branch] = read_job(store, job_id, text_field(RECORD + branch)).fields.get(RECORD + branch, "")
    return {branch: Record.decode(text) for branch, text in texts.items() if text}


def _failure(series: Series, branch: str, last: _Result, record: Record, names: Names) -> FailingJob | None:
    """Return the failure of the last result, unless the record knows a newer one."""
    newest = record.newest
    if newest.created_at <= last.created_at or not names.saw(series.id, newest.created_at):
        return last.failure
    if not record.failures:
        return None
    run = f"{series.job_id}#{newest.number}" if newest.number else newest.run_id
    return FailingJob(series, run or series.id, from_seconds(record.failed_at), branch, newest.run_id)


def _results_of_job(
    store: TaskStore, series: Series, job: StoredJob | None, runs: Sequence[Run], records: Mapping[str, Record]
) -> dict[str, _Result]:
    """Return the last result of each branch, given the runs with the newest first."""
    sorter = RunSorter(store, series, job)
    results: dict[str, _Result] = {}
    successes: list[Run] = []
    newest_success = _Result()
    for run in runs:
        counts = _has_result(run) and _counts_for_job(store, run)
        if run.status is Status.SUCCESS and (counts or is_schedule(run.started_by)):
            successes.append(run)
        if not counts:
            continue
        branch = sorter.branch_of(run.ref.id, run.started_by, run.params)
        result = _Result(run.created_at or run.finished_at)
        if run.status is Status.SUCCESS:
            newest_success = max(newest_success, result)
        elif not _was_repeated(run, successes, records.get(branch, Record())):
            result = result._replace(failure=FailingJob(series, run.short_id, run.finished_at, branch, run.ref.id))
        results.setdefault(branch, result)
    for branch in filter(sorter.is_unplanned, {*results, *records}):
        if results.get(branch, _Result()).created_at < newest_success.created_at:
            results[branch] = newest_success
    return results


def _has_result(run: Run) -> bool:
    """Return whether a run has succeeded or failed. A retry that was cancelled or rejected leaves the failure."""
    return run.status in RESULTS or (run.status is Status.CANCELLED and run.had_failed)


def _was_repeated(failed: Run, successes: Sequence[Run], record: Record) -> bool:
    """Return whether one of the newer successes has done the same work. No schedule ends the failures of another."""
    if is_schedule(failed.started_by) or record.is_scheduled:
        successes = [run for run in successes if not is_schedule(run.started_by)]
    return any(Work.without_dates(run.params) == Work.without_dates(failed.params) for run in successes)


def _results_of_schedules(
    store: TaskStore, schedules: Sequence[ScheduleResult], names: Names
) -> Iterator[tuple[str, _Result]]:
    for schedule, last in schedules:
        if not last:
            continue
        entry, state = last
        if state.status not in RESULTS:
            history = store.schedule_history(schedule.schedule_id, SEARCHED)
            fired = [entry for entry in reversed(history) if entry.get("outcome") == "fired"]
            states = store.run_states(map(run_id_of, fired))
            for entry in fired:
                state = last_known_state(states[run_id_of(entry)], entry, schedule.fields)
                if state.status in RESULTS:
                    break
        if state.status in RESULTS and names.saw(schedule.schedule_id, entry.get("at", "")):
            failure = FailingJob(Series.of_schedule(schedule), run_id_of(entry), state.finished_at or "")
            yield schedule.schedule_id, _Result(entry.get("at", ""), failure if state.status is Status.FAILED else None)


def _counts_for_job(store: TaskStore, run: Run) -> bool:
    """Return False for a step, a child run, and a run of a schedule that is no part of the job."""
    if scheduled := RUN.fullmatch(run.ref.id):
        return scheduled[1] == run.job_id and not scheduled[3]
    if own_schedule_id(store, run.job_id, run.started_by) not in ("", run.job_id):
        return False
    # A run that can't be read counts, so that no failure is hidden.
    with suppress(CorruptTask, ArchiveUnavailable):
        if run.ref.kind == "task":
            # The id of a step has a dot, so most tasks need not be read.
            task = store.get(run.ref.id) if "." in run.ref.id else None
            return not (task and task.workflow)
        (workflow,) = store.workflows([run.ref.id])
        return not (workflow and workflow.parent)
    return True


def _is_paused(schedule: StoredSchedule | None, now: float) -> bool:
    return schedule is not None and has_own_pause(schedule, now)
