"""Checks the steps with `onEach: {reached: STEP}`, and the retries after a rollback: I41.

It does not look into child runs. For a step with a job, it finds only a rollback on a machine that never had its turn.
"""

import math
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field

from common.domain.result import Reason
from common.domain.status import Status, Verb
from common.text.timestamps import to_seconds_or_zero
from dts_tools.doctor.history.invariants import I4, I41, Violation
from dts_tools.doctor.history.records import Entry, StoredTask, TaskRecords


def follows_rollback(task_id: str, stored: StoredTask, entry: Entry) -> bool:
    """Return whether a retry names as its cause a task for the same machine that this task does not need."""
    cause, number = str(entry.more.get("follows")), task_id.rpartition(".")[2]
    return _is_member(task_id, stored) and cause not in stored.needs and cause.endswith(f".{number}")


def follows_later_step(stored: StoredTask, entry: Entry) -> bool:
    """Return whether a retry names as its cause a task of the same run that this task does not need."""
    cause = str(entry.more.get("follows"))
    return (
        bool(stored.workflow)
        and not stored.item_of
        and cause.startswith(f"{stored.workflow}.")
        and cause not in stored.needs
    )


@dataclass(slots=True)
class RollbackCheck:
    """Ignores changes after `now`, because the tasks of a run are not read at the same moment."""

    now: float
    _members: dict[float, dict[str, tuple[StoredTask, list[Entry]]]] = field(default_factory=dict)
    """The machines and shards of steps, by the time of their creation and their ids."""

    def note(self, life: TaskRecords) -> None:
        """Record a task."""
        if (stored := life.stored) and not life.unreadable and _is_member(life.task_id, stored):
            verbs = (Verb.START, Verb.RESOLVE, Verb.JUDGE, Verb.RETRY, Verb.REPORT)
            entries = [entry for entry in life.entries if entry.verb in verbs and entry.at < self.now]
            self._members.setdefault(stored.created, {})[life.task_id] = stored, entries

    def violations(self, before: float = math.inf) -> Iterator[Violation]:
        """Check the runs that were created before a time, and forget them."""
        for members in [self._members.pop(created) for created in list(self._members) if created < before]:
            rollbacks = Counter(stored.reached for stored, _ in members.values())
            for task_id, (stored, entries) in members.items():
                if stored.reached in members:
                    yield from _check(task_id, stored, entries, members[stored.reached][1])
                    if stored.undoes_since and rollbacks[stored.reached] == 1:
                        yield from _undone_twice(task_id, stored, entries, members[stored.reached][1])
                # A rollback or clean-up also follows steps that it does not need.
                for entry in () if stored.undoes else entries:
                    if follows_rollback(task_id, stored, entry) and entry.before is Status.SUCCESS:
                        cause = members.get(entry.more["follows"])
                        if cause and not (_is_for(cause[0], task_id) and _may_have_begun(cause[1], entry.at)):
                            yield Violation(I4, task_id, "it was redone without a rollback", (entry.raw,))


def _is_for(rollback: StoredTask, task_id: str) -> bool:
    """handlers.py checks that `undoes` names the task's step."""
    return rollback.reached == task_id or (rollback.when in ("failure", "always") and not rollback.reached)


def _check(task_id: str, stored: StoredTask, own: Sequence[Entry], rollout: Sequence[Entry]) -> Iterator[Violation]:
    undone_at, retries = None, [entry.at for entry in rollout if entry.verb is Verb.RETRY]
    for entry in own:
        seen = ""
        if (entry.verb is Verb.START or entry.opens) and not _may_have_begun(rollout, entry.at):
            seen = f"it ran, although {stored.reached} never began"
        elif entry.more.get("because") == f"{stored.reached} never began":
            since = max((end.at for end in own if end.after is Status.SUCCESS and end.at <= entry.at), default=0.0)
            if any(since < start.at < entry.at for start in real_starts(rollout)):
                seen = f"it was skipped, although {stored.reached} had begun"
        elif stored.when == "failure" and stored.undoes and entry in real_starts(own):
            undone_at = entry.at
        elif undone_at and "follows" in entry.more and not any(undone_at <= at <= entry.at for at in retries):
            seen = f"it has rolled {stored.reached} back, but the retry did not redo that task"
        if seen:
            yield Violation(I41, task_id, seen, (entry.raw,))


def _undone_twice(
    task_id: str, stored: StoredTask, own: Sequence[Entry], rollout: Sequence[Entry]
) -> Iterator[Violation]:
    since = to_seconds_or_zero(stored.undoes_since)
    undone_at = max((entry.at for entry in own if entry.after is Status.SUCCESS and entry.at <= since), default=0.0)
    later = [entry for entry in rollout if entry.at >= undone_at]
    for entry in own:
        if (entry.verb is Verb.START or entry.opens) and entry.at > since and not _may_have_begun(later, entry.at):
            yield Violation(I41, task_id, f"{stored.reached} has not begun since its last rollback", (entry.raw,))


def real_starts(entries: Sequence[Entry]) -> list[Entry]:
    """Return the starts of commands, without those that an agent could not start."""
    failed = {entry.attempt for entry in entries if entry.more.get("reason") == Reason.SPAWN_ERROR}
    return [entry for entry in entries if entry.verb is Verb.START and entry.attempt not in failed]


def _may_have_begun(entries: Sequence[Entry], at: float) -> bool:
    """The history of a step does not show whether a task of its child run has started."""
    return any((entry.verb is Verb.START or entry.opens) and entry.at <= at for entry in entries)


def _is_member(task_id: str, stored: StoredTask) -> bool:
    return bool(stored.workflow) and not stored.item_of and "." in task_id.removeprefix(f"{stored.workflow}.")
