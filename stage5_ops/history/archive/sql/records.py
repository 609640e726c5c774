"""What the archive's database stores and returns. Importing this module does not import SQLAlchemy.

Times are in ms since 1970, like the scores in Redis. Texts are as the Redis client returns them: they may contain NUL,
and surrogates in place of bytes that are not UTF-8.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from common.features.workflows.store import StoredWorkflow
from stage5_ops.base.store.tasks import StoredTask


class TaskKey(NamedTuple):
    """Identifies a task or workflow for all time. An id alone can recur."""

    task_id: str
    created_ms: int


@dataclass(frozen=True, slots=True)
class ArchivedOutput:
    """Where the output of one attempt is."""

    attempt: int
    size: int
    """Its length in bytes, not compressed."""
    key: str = ""
    """Its object, or '' if it is in `data`. Several rows may name the same object."""
    data: bytes = b""
    """Stored in the row: short output itself, or what is needed to read the object."""
    excerpt: str | None = None
    """The text for the search index; None keeps the one that is stored. It is not read back."""


@dataclass(frozen=True, slots=True)
class ArchivedTask:
    """An ended task as Redis had it."""

    task_id: str
    created_ms: int
    """Its score in `tasks:all`."""
    ended_ms: int
    """Its score in `tasks:<STATUS>`."""
    revision: int
    fields: Mapping[str, str]
    """Its hash."""
    history: Sequence[str] = ()
    outputs: Sequence[ArchivedOutput] = ()

    @property
    def key(self) -> TaskKey:
        return TaskKey(self.task_id, self.created_ms)

    @property
    def status(self) -> str:
        return self.stored.status

    @property
    def stored(self) -> StoredTask:
        """Its hash, with typed fields."""
        return StoredTask(self.fields)


@dataclass(frozen=True, slots=True)
class ArchivedWorkflow:
    """A workflow's hash. Its tasks have the same `created_ms`, also the items that are created later."""

    workflow_id: str
    created_ms: int
    fields: Mapping[str, str]
    revision: int = 0
    """Unlike a task, a workflow is also replaced by an equal revision."""

    @property
    def stored(self) -> StoredWorkflow:
        """A copy of its hash, with typed fields."""
        return StoredWorkflow(dict(self.fields))


class ListEntry(NamedTuple):
    """A task in a list. Entries sort like the members of Redis' indexes."""

    score: int
    """`ended_ms` if the query has statuses, else `created_ms`."""
    task_id: str
    created_ms: int
    status: str

    @property
    def key(self) -> TaskKey:
        return TaskKey(self.task_id, self.created_ms)

    @property
    def cursor(self) -> str:
        return f"{self.score}:{self.task_id}"


class ListPage(NamedTuple):
    """A part of a list. As in Redis, it can be short or empty and not be the last."""

    entries: list[ListEntry]
    next_cursor: str
    """All matches up to this position were returned; '' after the last page."""


class ArchivedRun(NamedTuple):
    """A run of a job or schedule."""

    created_ms: int
    run: str
    """`task:<id>` or `workflow:<id>`, as in `job:<id>:runs`."""
    status: str
    """'' for a workflow of which only some tasks are archived."""
    started_ms: int | None
    finished_ms: int | None


class AuditRecord(NamedTuple):
    """An entry of the audit log's stream."""

    entry_id: str
    fields: Mapping[str, str]
