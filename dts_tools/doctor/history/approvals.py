"""Checks that a task which needs an approval starts only with one: I25.

One approval covers the automatic retries. The approvals of 0.5.0 don't record a role, so theirs is not checked.
"""

import math
from collections.abc import Iterator, Sequence, Set
from dataclasses import dataclass, field, replace

from common.domain.status import Verb
from common.text.timestamps import to_seconds_or_zero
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
    first = max((at for at, entry in enumerate(life.entries) if entry.more.get("approvalAdded")), default=0)
    since_retry: set[Verb] = set()
    # With a retry, a step can get more people from the runs around it or inside it. They could approve it before.
    retries = [at for at, entry in enumerate(life.entries) if entry.verb is Verb.RETRY]
    people_since = retries[-1] if retries and life.stored.workflow else 0
    for at, entry in enumerate(life.entries[first:], first):
        since_retry.add(entry.verb)
        if _asks_again(entry):
            retried, asked, approved, since_retry = entry, None, False, set()
        elif _passed_on(entry, life.stored):
            asked, approved = None, True
        elif entry.verb is Verb.ASK:
            # Only a stricter rule may open a new request while the first one is open.
            renewed = asked is None or asked.more.get("role") != entry.more.get("role")
            asked, approved = entry if renewed else asked, False
        elif entry.verb is Verb.APPROVE:
            approved = True
            people = life.stored.approval if at >= people_since else StoredApproval(0)
            starter = life.stored.started_by
            alone = retried and _asks_alone(retried, starter, life.entries[: at + 1])
            people, starter = (replace(people, scheduled_by=()), "") if alone else (people, starter)
            wrong = [*_wrong_person(entry, people, starter, retried)]
            wrong += _wrong_time(entry, life.stored.approval, asked, life.stored, since_retry)
            wrong += _wrong_role(entry, asked)
            evidence = tuple(change.raw for change in (retried, asked, entry) if change)
            yield from (Violation(I25, life.task_id, seen, evidence) for seen in wrong)
            asked = None
        elif (
            (entry.verb is Verb.ASSIGN or entry.opens)
            and not approved
            and entry.attempt > (life.stored.approval.after or 0)
        ):
            seen = f"attempt {entry.attempt} was assigned without {'a new' if retried else 'an'} approval"
            yield Violation(I25, life.task_id, seen, tuple(change.raw for change in (retried, entry) if change))


@dataclass(slots=True)
class ItemApprovals:
    """Checks the approvals that items have from their steps. Ignores those after `now`: the step may be read first."""

    now: float
    _steps: dict[tuple[str, float], Sequence[Entry]] = field(default_factory=dict)
    _items: dict[tuple[str, float], list[tuple[str, Entry, Entry | None]]] = field(default_factory=dict)
    """By the id and creation of a step: an item, its approval, and its last retry before that."""

    def note(self, life: TaskRecords) -> None:
        """Record a task."""
        if (stored := life.stored) is None or life.unreadable:
            return
        if stored.on_server and not stored.item_of:
            self._steps[life.task_id, stored.created] = life.entries
        retried = None
        for entry in life.entries if stored.item_of else ():
            retried = entry if entry.verb is Verb.RETRY else retried
            if _passed_on(entry, stored) and entry.at < self.now:
                self._items.setdefault((stored.item_of, stored.created), []).append((life.task_id, entry, retried))

    def violations(self, before: float = math.inf) -> Iterator[Violation]:
        """Check the steps that were created before a time, and forget them."""
        for step in [step for step in self._steps if step[1] < before]:
            entries = self._steps.pop(step)
            for task_id, passed, retried in self._items.pop(step, ()):
                if given := _approval_at(entries, passed.at):
                    wrong = [*_wrong_person(given, StoredApproval(0), "", retried)]
                else:
                    wrong = ["it was approved with its step, which had no approval"]
                yield from (Violation(I25, task_id, seen, (passed.raw,)) for seen in wrong)


def _passed_on(entry: Entry, task: StoredTask) -> bool:
    return entry.verb is Verb.APPROVE and bool(task.item_of) and entry.more.get("withStep") == task.item_of


def _approval_at(entries: Sequence[Entry], at: float) -> Entry | None:
    for entry in reversed(entries):
        if entry.verb is Verb.APPROVE and entry.at <= at:
            return entry
        if entry.verb in (Verb.RETRY, Verb.ASK) and entry.at < at:
            break
    return None


def open_until(entries: Sequence[Entry]) -> float:
    """Return when the request for an approval expires that a task waits for; 0 if it waits for none."""
    return to_seconds_or_zero(entries[-1].more.get("until")) if entries and entries[-1].verb is Verb.ASK else 0.0


def _asks_again(entry: Entry) -> bool:
    """Adding a left-out machine to a run has the rules of a retry, and so has a machine's new child run."""
    return entry.verb is Verb.RETRY or bool(entry.more.get("addedLater")) or "retriedBy" in entry.more


def _retrier(retried: Entry) -> str:
    return str(retried.more.get("retriedBy", retried.more.get("by", "")))


def _asks_alone(retried: Entry, starter: str, entries: Sequence[Entry]) -> bool:
    """Return whether only the caller of a retry has asked for the approval that is the last of these entries.

    That caller must be the starter, or somebody else must have approved the same work since the last rejection.
    The approval of an earlier step counts too.
    """
    retrier, work = _identity(_retrier(retried)), set(entries[-1].more.get("work", ()))
    approved = False
    for entry in entries[:-1]:
        # The first retry in a child run records the work that was approved for the step around it, or in its rollout.
        by_another = _asks_again(entry) or _identity(str(entry.more.get("by", ""))) != _identity(starter)
        same = bool(work) and work <= set(entry.more.get("work", ()))
        approved = entry.verb is not Verb.REJECT and (approved or (by_another and same))
    return bool(retrier) and (approved or "behindGate" in retried.more or retrier == _identity(starter))


def _wrong_person(approve: Entry, rule: StoredApproval, started_by: str, retried: Entry | None) -> Iterator[str]:
    approver = str(approve.more.get("by", ""))
    if "/" not in approver:
        yield f"it was approved by {approver!r}, a caller without a token"
    requesters = {"started it": [started_by], "scheduled it": rule.scheduled_by}
    requesters["retried it"] = [_retrier(retried)] if retried else []
    requesters["wrote a part of it"] = rule.written_by if approve.more.get("byOperator") else []
    for did, callers in requesters.items():
        if _identity(approver) in map(_identity, callers):
            yield f"it was approved by {approver}, who {did}"


def _wrong_role(approve: Entry, asked: Entry | None) -> Iterator[str]:
    if approve.more.get("byOperator") and asked and asked.more.get("role") == "admin":
        yield "it needed an admin, and was approved by an operator"


def _wrong_time(
    approve: Entry, rule: StoredApproval, asked: Entry | None, task: StoredTask, since_retry: Set[Verb]
) -> Iterator[str]:
    replaced = asked is None or (asked.more.get("role"), rule.role) == ("operator", "admin")
    if task.workflow and rule.after is not None and replaced and not (asked and approve.more.get("byOperator")):
        # All steps get a new rule at once, and only the history of the first must show the new request.
        return
    if asked is None:
        # A task that still waits for others is approved together with its workflow.
        held, unresolved = Verb.JUDGE not in since_retry, Verb.RESOLVE not in since_retry
        if not ((task.needs and not task.item_of) or (task.group and held) or (task.is_step and unresolved)):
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
