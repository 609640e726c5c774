"""The statuses of a task, and the table of allowed changes between them (F-MGR-01).

The store's scripts have no copy of this table: the caller passes them the statuses that a
verb may start from. A test compares the diagram in docs/architecture.md with the table.
"""

from dataclasses import dataclass
from enum import StrEnum
from types import MappingProxyType

from dts_client.status import FINAL, Answer, Status

__all__ = [
    "ANSWERS",
    "BEFORE_START",
    "FINAL",
    "IN_PROGRESS",
    "STATUSES",
    "TRANSITIONS",
    "Answer",
    "Status",
    "Transition",
    "Verb",
    "is_legal_transition",
]

STATUSES = {status.value: status for status in Status}
ANSWERS = {answer.value: answer for answer in Answer}
"""The members by their texts, for loops over many tasks: `Status(text)` takes ten times as long."""
IN_PROGRESS = frozenset({Status.SCHEDULED, Status.DISPATCHED, Status.RUNNING})
"""Statuses in which an agent is responsible for the task."""
BEFORE_START = frozenset({Status.PENDING, Status.SCHEDULED, Status.DISPATCHED})
"""Statuses in which no agent is known to have started this attempt."""


class Verb(StrEnum):
    """The operations that change a task. Each is a script in common/store/scripts."""

    SUBMIT = "submit"
    ASSIGN = "assign"
    DISPATCHED = "dispatched"
    START = "start"
    REPORT = "report"
    REQUEUE = "requeue"
    """It is taken back from an agent that is lost, or has not started it."""
    CANCEL = "cancel"
    RETRY = "retry"
    EXPIRE = "expire"
    """It has not started by its `startBy`, or was not approved in time."""
    JUDGE = "judge"
    """All tasks that it needs have ended: it becomes ready, or is skipped."""
    ASK = "ask"
    """It begins to wait for an approval. Only stage 5 has this verb, APPROVE and REJECT."""
    APPROVE = "approve"
    REJECT = "reject"
    RESOLVE = "resolve"
    """A task-manager of stage 5 gives a step its values, skips it, or starts or ends a step that no agent runs."""


@dataclass(frozen=True, slots=True)
class Transition:
    """The statuses from which a verb may start, and those to which it leads. `before` is empty for new tasks."""

    before: frozenset[Status]
    after: frozenset[Status]


def _transition(before: str, after: str) -> Transition:
    return Transition(_parse_statuses(before), _parse_statuses(after))


def _parse_statuses(names: str) -> frozenset[Status]:
    return frozenset(Status(name) for name in names.split())


TRANSITIONS = MappingProxyType(
    {
        Verb.SUBMIT: _transition("", "PENDING"),
        Verb.ASSIGN: _transition("PENDING", "SCHEDULED"),
        Verb.DISPATCHED: _transition("SCHEDULED", "DISPATCHED"),
        Verb.START: _transition("SCHEDULED DISPATCHED", "RUNNING"),
        Verb.REPORT: _transition("RUNNING", "SUCCESS FAILED CANCELLED PENDING"),
        Verb.REQUEUE: _transition("SCHEDULED DISPATCHED RUNNING", "PENDING FAILED CANCELLED"),
        # Cancelling a running task only sets a flag: its agent stops it, then reports CANCELLED.
        Verb.CANCEL: _transition("PENDING SCHEDULED DISPATCHED", "CANCELLED"),
        # From SUCCESS only for a task with `when: always` or `when: failure`, when a task that it needs is retried.
        Verb.RETRY: _transition("FAILED CANCELLED SUCCESS", "PENDING"),
        # Tasks at an agent expire at the start gate, or after they were taken back, because they may have started.
        Verb.EXPIRE: _transition("PENDING SCHEDULED DISPATCHED", "FAILED"),
        Verb.JUDGE: _transition("PENDING", "PENDING CANCELLED"),
        Verb.ASK: _transition("PENDING", "PENDING"),
        Verb.APPROVE: _transition("PENDING", "PENDING"),
        Verb.REJECT: _transition("PENDING", "CANCELLED"),
        Verb.RESOLVE: _transition("PENDING", "PENDING SUCCESS FAILED CANCELLED"),
    }
)


def is_legal_transition(verb: Verb, before: Status | None, after: Status) -> bool:
    """Return whether `verb` may change a task from `before` (None for a new task) to `after`."""
    transition = TRANSITIONS[verb]
    if before is None:
        may_start = not transition.before
    else:
        may_start = before in transition.before
    return may_start and after in transition.after
