"""The rule: a receiver gets a message when its last one about a job is no longer true. Internal.

Each function changes the records of a run and of its job, and returns the event for each receiver, or ''. A run that
counts for no job is given an empty record in that place. docs/notifications.md describes the rule.
"""

from collections.abc import Sequence
from typing import NamedTuple

from common.features.notifications.receivers import Notify
from stage5_ops.automation.notifications.record import ANY_CAUSE, Address, Position, Record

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


def on_failure(job: Record, run: Record, failure: Result, receivers: Receivers) -> list[str]:
    """An older run does not turn a job that works into a failing one."""
    counts_for_job = failure.position >= job.newest or job.failures > 0
    row = job if counts_for_job else run
    due = [_is_news(job, run, failure, receiver, address) for receiver, address in receivers]
    events = []
    for (receiver, address), is_due in zip(receivers, due, strict=True):
        events.append("failed" if is_due and "failed" in receiver.on else "")
        if is_due:
            row.add_report(address, failure.cause.kind, failure.at)
        if is_due and not failure.is_scheduled:
            run.add_report(address, failure.cause.kind, failure.at)
    run.failures += 1
    run.cause = failure.cause.detail
    if counts_for_job:
        job.failures += 1
        job.failed_at = failure.at
        job.newest = max(job.newest, failure.position)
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
        is_new_kind = failure.cause.kind not in sent and sent != [ANY_CAUSE]
        return is_new_kind and not is_retry and len(sent) < MOST_CAUSES
    return job.failures + 1 >= receiver.after


def on_success(job: Record, run: Record, position: Position, receivers: Receivers) -> list[str]:
    """An older run does not end the failures of newer ones."""
    still_fails = position < job.newest and job.failures > 0
    events = []
    for receiver, address in receivers:
        was_told = job.awaits_recovery(address) or run.awaits_recovery(address)
        if was_told and not still_fails and "recovered" in receiver.on:
            events.append("recovered")
        else:
            events.append("succeeded" if "succeeded" in receiver.on else "")
    informed = [address for _, address in receivers]
    run.end_row(informed)
    if not still_fails:
        job.end_row(informed)
        job.newest = max(job.newest, position)
    return events
