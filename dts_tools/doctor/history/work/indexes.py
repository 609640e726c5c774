"""Checks that the lists and indexes of a job's work agree with its records and its runs: I58."""

from collections.abc import Iterator, Sequence

from common.features.stage5.flows.phases import UNRESOLVED
from dts_tools.doctor.history.invariants import I58, Violation
from dts_tools.doctor.history.work.stored_work import LISTS, Record, StoredWork
from dts_tools.doctor.history.work.work_runs import WorkRun


def check_indexes(work: StoredWork, runs: Sequence[WorkRun]) -> Iterator[Violation]:
    """`runs` are the job's runs since its last change, and those in `works:unfinished`."""
    for problem in (*_wrong_lists(work), *_wrong_periods(work), *_wrong_unfinished(work, runs)):
        yield Violation(I58, "", f"job {work.job_id}: {problem}")


def _list_of(record: Record) -> str:
    state = record.get("state")
    if record.get("isBlocked"):
        return "blocked"
    if state in ("done", "closed") or not record.get("owed"):
        return "settled"
    if state == "superseded":
        return "failed"
    return state if state in LISTS else "undone"


def _wrong_lists(work: StoredWork) -> Iterator[str]:
    for name, listed in work.lists.items():
        expected = {work_id for work_id, record in work.records.items() if _list_of(record) == name}
        yield from (f"the list {name} lacks the record {work_id}" for work_id in sorted(expected - listed))
        yield from (f"{work_id} does not belong in the list {name}" for work_id in sorted(listed - expected))
        if name != "settled" and bool(listed) != (name in work.listed_in):
            yield f"works:listed:{name} {'lacks it' if listed else 'has it, but its list is empty'}"


def _wrong_periods(work: StoredWork) -> Iterator[str]:
    expected = {work_id for work_id, record in work.records.items() if record.get("period")}
    yield from (f"the index of periods lacks the record {work_id}" for work_id in sorted(expected - work.periods))
    yield from (f"{work_id} does not belong in the index of periods" for work_id in sorted(work.periods - expected))


def _wrong_unfinished(work: StoredWork, runs: Sequence[WorkRun]) -> Iterator[str]:
    """The entry of a deleted run is not wrong. A task-manager removes it."""
    for run in runs:
        work_id = work.unfinished.get(run.name)
        # A retried step meets the gate when it is resolved again.
        is_at_work = not run.status.final and not run.fields[UNRESOLVED]
        if is_at_work and work_id != run.work_id:
            yield f"works:unfinished lacks {run.run_id}, which is {run.status}"
        elif work_id and run.status.final:
            yield f"works:unfinished has {run.run_id}, which is {run.status}"
        elif work_id and work_id not in work.records:
            yield f"{run.run_id} is in progress, but its work has no record"
