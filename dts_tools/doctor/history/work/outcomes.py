"""Checks that the record of a piece of work says how its runs have ended: I52, I56 and I57."""

from collections.abc import Iterator, Sequence

from common.domain.status import Status
from dts_tools.doctor.history.invariants import I52, I56, I57, Violation
from dts_tools.doctor.history.work.stored_work import Record, StoredWork, items_of
from dts_tools.doctor.history.work.work_runs import WorkRun


def check_failures(work: StoredWork, runs: Sequence[WorkRun]) -> Iterator[Violation]:
    """Yield each failed run of a schedule whose work is forgotten."""
    for run in runs:
        is_scheduled = run.fields["jobStartedBy"].startswith("schedule:") and not run.is_inner
        if not is_scheduled or run.status is not Status.FAILED or run.fields["cancelled"]:
            continue
        record = work.records.get(run.work_id)
        if record:
            is_remembered = record.get("owed") or record.get("state") in ("done", "closed")
        else:
            is_remembered = work.may_have_dropped(run.piece.get("period", ""))
        if not is_remembered and run.name not in work.unfinished:
            seen = f"a schedule caused this failed run of {work.job_id}, but its work is not done, open or closed"
            yield Violation(I52, run.run_id, seen, (f"hash: work {run.work_id}",))


def check_decisions(work: StoredWork, runs: Sequence[WorkRun]) -> Iterator[Violation]:
    """Yield each record that contradicts the newest run that began. `runs` are in the order in which they began."""
    ended = (run for run in runs if run.status.final and run.name not in work.unfinished)
    newest = {run.work_id: run for run in ended if run.has_succeeded or run.started is not None}
    for work_id, run in newest.items():
        record = work.records.get(work_id)
        if not record or _is_decided_later(record, run):
            continue
        evidence = (f"record {work_id}: {record.get('state')} at {record.get('decidedAt')}",)
        if record.get("state") == "done" and (problem := _why_not_done(work, record, run)):
            yield Violation(I56, run.run_id, f"its work is recorded as done, but {problem}", evidence)
        if work.mode == "once" and run.was_interrupted and record.get("state") not in ("unknown", "closed"):
            seen = f"it was interrupted and may have done its work, which is recorded as {record.get('state')}"
            yield Violation(I57, run.run_id, seen, evidence)


def _is_decided_later(record: Record, run: WorkRun) -> bool:
    """A person may have closed the work since, and a newer run may have left Redis."""
    return bool(record.get("tick", 0) > run.tick)


def _why_not_done(work: StoredWork, record: Record, run: WorkRun) -> str:
    if not run.has_succeeded:
        return f"it is the newest run that began, and is {run.status}"
    if run.was_rolled_back:
        return "it was rolled back"
    days = items_of(map(run.params.get, work.rule["days"]))
    if days and record.get("period") not in days:
        return f"for {record.get('period')}, which is not its day"
    return ""
