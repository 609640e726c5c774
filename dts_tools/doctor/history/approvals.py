"""Checks that a task which needs an approval starts only with one: I25. Internal."""

import math
from collections.abc import Iterator, Sequence

from common.domain.status import Verb
from common.domain.timestamps import to_seconds_or_zero
from dts_tools.doctor.history.invariants import I25, Violation
from dts_tools.doctor.history.records import Entry, StoredApproval, StoredTask, TaskRecords

ROUNDING = 0.002
"""Stored times have milliseconds."""


def check_approvals(life: TaskRecords) -> Iterator[Violation]:
    """Yield each attempt without an approval, and each approval that should have been refused."""
    if life.stored is None or life.stored.approval is None:
        return
    retried: Entry | None = None
    asked: Entry | None = None
    approved = False
    # A retry adds the approval that the job has got meanwhile. Earlier attempts needed none.
    first = next((at for at, entry in enumerate(life.entries) if entry.more.get("approvalAdded")), 0)
    for entry in life.entries[first:]:
        if entry.verb is Verb.RETRY:
            retried, asked, approved = entry, None, False
        elif entry.verb is Verb.ASK:
            # Only a stricter rule may open a new request while the first one is open.
            renewed = asked is None or asked.more.get("role") != entry.more.get("role")
            asked, approved = entry if renewed else asked, False
        elif entry.verb is Verb.APPROVE:
            approved = True
            wrong = [*_wrong_person(entry, life.stored.approval, life.stored.started_by, retried)]
            wrong += _wrong_time(entry, life.stored.approval, asked, life.stored)
            if entry.more.get("byOperator") and asked and asked.more.get("role") == "admin":
                wrong.append("it needed an admin, and was approved by an operator")
            evidence = tuple(one.raw for one in (retried, asked, entry) if one)
            yield from (Violation(I25, life.task_id, seen, evidence) for seen in wrong)
            asked = None
        elif (
            (entry.verb is Verb.ASSIGN or entry.opens)
            and not approved
            and entry.attempt > (life.stored.approval.after or 0)
        ):
            seen = f"attempt {entry.attempt} was assigned without {'a new' if retried else 'an'} approval"
            yield Violation(I25, life.task_id, seen, tuple(one.raw for one in (retried, entry) if one))


def open_until(entries: Sequence[Entry]) -> float:
    """Return when the request for an approval expires that a task waits for; 0 if it waits for none."""
    return to_seconds_or_zero(entries[-1].more.get("until")) if entries and entries[-1].verb is Verb.ASK else 0.0


def _wrong_person(approve: Entry, rule: StoredApproval, started_by: str, retried: Entry | None) -> Iterator[str]:
    approver = str(approve.more.get("by", ""))
    if "/" not in approver:
        yield f"it was approved by {approver!r}, a caller without a token"
    requesters = {"started it": [started_by], "scheduled it": rule.scheduled_by}
    requesters["retried it"] = [str(retried.more.get("by", ""))] if retried else []
    requesters["wrote a part of it"] = rule.written_by if approve.more.get("byOperator") else []
    for did, callers in requesters.items():
        if _identity(approver) in map(_identity, callers):
            yield f"it was approved by {approver}, who {did}"


def _wrong_time(approve: Entry, rule: StoredApproval, asked: Entry | None, task: StoredTask) -> Iterator[str]:
    if task.item_of and approve.more.get("withStep") == task.item_of:
        # The history of its step has the request.
        return
    if task.workflow and rule.after is not None:
        # All steps get a new rule at once, and only the history of the first must show the new request.
        return
    if asked is None:
        # A task that still waits for others is approved together with its workflow.
        if not (task.needs or task.group or task.is_step):
            yield "it was approved before anybody was asked"
        return
    # Also from the task's own rule, because the time in the entry could be wrong.
    until = min(to_seconds_or_zero(asked.more.get("until")) or math.inf, asked.at + rule.within)
    if approve.at > until + ROUNDING:
        yield f"it was approved {approve.at - until:.1f} s after the request had expired"


def _identity(caller: str) -> str:
    """Return the token or person in "<api>/<token>" or "<api>/<name>~<hash>". A person's name can change."""
    name = caller.partition("/")[2]
    return f"~{name.rpartition('~')[2]}" if "~" in name else name
