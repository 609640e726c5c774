"""Applies all rules about pieces of work to each job.

A run is judged only while it is in Redis, and only if it was created under the present rule of its job.
"""

from collections.abc import Iterator, Sequence
from itertools import takewhile

from redis import Redis

from common.store.keys import Keys
from dts_tools.doctor.history.invariants import Violation
from dts_tools.doctor.history.work.indexes import check_indexes
from dts_tools.doctor.history.work.inputs import check_inputs
from dts_tools.doctor.history.work.outcomes import check_decisions, check_failures
from dts_tools.doctor.history.work.passed_periods import check_passed_periods
from dts_tools.doctor.history.work.plans import check_planned_work
from dts_tools.doctor.history.work.repeats import check_repeats
from dts_tools.doctor.history.work.stored_work import StoredWork, read_owner_ids, read_work
from dts_tools.doctor.history.work.work_runs import WorkRun, read_named_runs, read_runs

READS = 3
"""A job's work changes while it is read. So a violation counts only if it is found so many times in a row."""


def check_work(redis: Redis, keys: Keys, clock_jumped: float = 0) -> Iterator[Violation]:
    """Yield the violations of all jobs. Times before `clock_jumped` are not compared. Raises Unavailable."""
    for job_id in read_owner_ids(redis, keys):
        found = list(_check_job(redis, keys, job_id, clock_jumped))
        for _ in range(READS - 1):
            again = set(_check_job(redis, keys, job_id, clock_jumped)) if found else set()
            found = [violation for violation in found if violation in again]
        yield from found


def _check_job(redis: Redis, keys: Keys, job_id: str, clock_jumped: float) -> Iterator[Violation]:
    work = read_work(redis, keys, job_id)
    if "changedAt" in work.fields:
        # Its records may be on their way to the ids of a new rule.
        return
    runs = _since_last_change(work, read_runs(redis, keys, job_id), max(work.since, clock_jumped))
    older = sorted(work.unfinished.keys() - {run.name for run in runs})
    yield from check_indexes(work, [*runs, *read_named_runs(redis, keys, older)])
    yield from check_failures(work, runs)
    if work.mode != "last":
        yield from check_repeats(work, runs)
        yield from check_decisions(work, runs)
        yield from check_inputs(work, redis, keys)
        yield from check_planned_work(job_id, redis, keys)
        yield from check_passed_periods(work, redis, keys)


def _since_last_change(work: StoredWork, runs: Sequence[WorkRun], since: float) -> list[WorkRun]:
    """Return the runs that passed the gate after the last one from an earlier rule, which may have been retried."""

    def is_present(run: WorkRun) -> bool:
        has_present_id = run.piece.get("keying", "") == work.fields.get("keying", "") and run.piece["id"] == run.work_id
        return has_present_id and run.created >= since

    return list(takewhile(is_present, reversed(runs)))[::-1]
