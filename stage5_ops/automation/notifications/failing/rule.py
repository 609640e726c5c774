"""The rule: a receiver gets a message when its last one about a job is no longer true.

Each function changes the records of a run and of its job, and returns the event for each receiver, or ''. A run that
counts for no job is given an empty record in that place. docs/notifications.md has an example.

- A schedule reports each kind of cause once, and at most MOST_CAUSES kinds, until it recovers. A run that no schedule
  has caused always reports its own failure.
- A retry that fails again is reported only if its cause, its error or its last line of output is different.
- The newest run decides whether a job is failing. If Monday's run is retried successfully after Tuesday's has failed,
  the job has not recovered.
- A schedule recovers with its next success, or with a manual run that has the same parameters, not counting dates.
- A follower or a child run that keeps failing is in no reminder, so it reports its failure again once a day.
- A receiver whose URL, header or secret has changed gets the next failure, even if that was already reported.
"""

from collections.abc import Sequence
from math import inf
from typing import NamedTuple

from common.features.notifications.receivers import Notify
from stage5_ops.automation.notifications.record import ANY_CAUSE, Address, Position, Record
from stage5_ops.base.work import Work

DAY = 86_400.0
MOST_CAUSES = 3
"""How many kinds of cause a schedule reports in one row of failures."""
Receivers = Sequence[tuple[Notify, Address]]


class Cause(NamedTuple):
    """Why a run has failed, as digests."""

    kind: str
    """The step, the reason and the exit code."""
    detail: str
    """The same with the texts, which can differ in each run."""


class Result(NamedTuple):
    """The end of a run, at a time in seconds since 1970."""

    position: Position
    cause: Cause
    at: float
    is_scheduled: bool
    """Whether a schedule has caused the run, also through other runs."""
    has_reminders: bool
    is_unplanned: bool
    """Whether it is in the branch that no schedule repeats."""
    work: Work
    old_work: str

    def repeats(self, record: Record) -> bool:
        """Return whether it has done the same work as the record's newest failure."""
        return self.work == record.work if record.work else self.old_work == record.old_work


class Others(NamedTuple):
    """The job's other branches (branches.py) at a success."""

    ended: list[Record]
    unchanged: list[Record]


def on_failure(job: Record, run: Record, failure: Result, receivers: Receivers) -> list[str]:
    """An older run does not turn a job that works into a failing one."""
    counts_for_job = failure.position >= job.newest or job.failures > 0
    row = job if counts_for_job else run
    if failure.is_scheduled and job.old_work and not job.is_scheduled:
        # The messages so far were about runs by hand, which never replace one about the schedule.
        job.forget_causes_before(inf)
    kind = "" if job.is_scheduled and not failure.is_scheduled else failure.cause.kind
    due = [_is_news(job, run, failure, receiver, address) for receiver, address in receivers]
    events = []
    for (receiver, address), is_due in zip(receivers, due, strict=True):
        events.append("failed" if is_due and "failed" in receiver.on else "")
        if is_due:
            row.add_report(address, kind, failure.at)
        if is_due and not failure.is_scheduled:
            run.add_report(address, failure.cause.kind, failure.at)
    run.failures += 1
    run.cause = failure.cause.detail
    if counts_for_job:
        job.failures += 1
        job.failed_at = failure.at
        job.is_scheduled |= failure.is_scheduled
    if failure.position >= job.newest:
        job.newest = failure.position
        job.work = failure.work
        job.old_work = failure.old_work
    return events


def _is_news(job: Record, run: Record, failure: Result, receiver: Notify, address: Address) -> bool:
    is_retry = bool(run.cause)
    is_older = failure.position < job.newest
    if is_retry and run.cause != failure.cause.detail:
        return True
    if is_older and not job.failures:
        return not run.failures and receiver.after == 1
    if not failure.is_scheduled:
        return not run.causes_sent_to(address)
    if sent := job.causes_sent_to(address):
        if not failure.has_reminders and abs(failure.at - job.reports[address.exact].at) >= DAY:
            return True
        is_new_kind = failure.cause.kind not in sent and sent != [ANY_CAUSE]
        return is_new_kind and not is_retry and len(sent) < MOST_CAUSES
    return job.failures + 1 >= receiver.after


def on_success(job: Record, run: Record, success: Result, receivers: Receivers, others: Others) -> list[str]:
    """An older run does not end the failures of newer ones."""
    still_fails = success.position < job.newest and job.failures > 0
    ended = [] if still_fails else [job, *others.ended]
    mended = ended
    if success.is_unplanned and not success.repeats(job) and any(other.failures for other in others.unchanged):
        # A dry run after a typo must not announce that a broken job works.
        mended = others.ended
    events = []
    for receiver, address in receivers:
        was_notified = any(record.awaits_recovery(address) for record in (run, *mended))
        if was_notified and not still_fails and "recovered" in receiver.on:
            events.append("recovered")
            if not success.is_scheduled:
                # The message reads as if the whole job works, so the next failure of any branch is news.
                for other in others.unchanged:
                    other.forget_causes(address)
        else:
            events.append("succeeded" if "succeeded" in receiver.on else "")
    informed = [address for _, address in receivers]
    run.end_row(informed)
    for record in ended:
        record.end_row(informed)
        record.newest = max(record.newest, success.position)
    return events
