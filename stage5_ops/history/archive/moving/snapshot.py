"""Turns a task, as the script `read_queue` returns it, into its row and its objects."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Any, Self

from common.domain.errors import Unavailable
from common.domain.output import as_bytes
from stage5_ops.history.archive.keys import NEEDED_BY, OUTPUT_LEFT
from stage5_ops.history.archive.moving.link import Link, as_hash
from stage5_ops.history.archive.objects import StoredOutput, pack_output, read_output, task_prefix
from stage5_ops.history.archive.sql.records import ArchivedOutput, ArchivedTask, TaskKey
from stage5_ops.history.archive.sql.search.excerpts import excerpt_of
from stage5_ops.history.archive.store.logs import log_bytes
from stage5_ops.history.archive.store.tasks import MARKS, MarkedTask

PAGE = 1_048_576
"""How many bytes of a log to read with one command, so that Redis serves other clients in between."""


@dataclass(frozen=True, slots=True)
class Snapshot:
    """An ended task at one moment."""

    key: TaskKey
    revision: int
    ended_ms: int
    fields: dict[str, str]
    history: Sequence[str]
    needed_by: Sequence[str]
    late: Sequence[str]
    """Output for logs that have left Redis: "<attempt> <offset> <text>"."""
    logs: Sequence[tuple[int, int, str]]
    """Attempt, length, and the log itself if it is short."""

    @classmethod
    def parse(cls, answer: Sequence[Any]) -> Self:
        task_id, revision, _, created, ended, flat, *rest = answer
        return cls(TaskKey(task_id, created), int(revision), ended, as_hash(flat), *rest)

    @property
    def marked(self) -> MarkedTask:
        return MarkedTask(self.fields)

    @property
    def partial(self) -> bool:
        """Whether the new row needs a part of the one that is stored."""
        return bool(self.late) or self.marked.is_stub or self.marked.result_left

    def row(self, stored: ArchivedTask | None, outputs: Sequence[ArchivedOutput]) -> ArchivedTask | None:
        """Return the new row; None for a stub whose row was deleted."""
        fields, history, ended = self.fields.copy(), self.history, self.ended_ms
        for mark in MARKS:
            fields.pop(mark, None)
        if self.marked.is_stub:
            if stored is None:
                return None
            fields, history, ended = {**stored.fields, **fields}, stored.history, stored.ended_ms
        elif self.marked.result_left and stored:
            fields.setdefault(MarkedTask.output.name, MarkedTask(stored.fields).output)
        if self.needed_by:
            fields[NEEDED_BY] = " ".join(sorted(self.needed_by))
        return ArchivedTask(*self.key, ended, self.revision, fields, history, outputs)


def pack_logs(
    link: Link, task: Snapshot, stored: ArchivedTask | None
) -> Iterator[tuple[ArchivedOutput, dict[str, bytes]]]:
    """Yield each log that may have changed, with the objects to store for it. One log is in memory at a time."""
    if not (task.logs or task.late):
        return
    prefix, encoding = task_prefix(*task.key), MarkedTask((stored or task).fields).output_encoding
    for attempt, data in _logs(link, task, stored):
        output, objects = pack_output(prefix, attempt, data)
        yield ArchivedOutput(attempt, output.size, output.name, output.inline, _excerpt(data, encoding)), objects


def _excerpt(data: bytes, encoding: str) -> str:
    return excerpt_of(len(data), lambda offset, length: data[offset : offset + length], encoding).text


def _logs(link: Link, task: Snapshot, stored: ArchivedTask | None) -> Iterator[tuple[int, bytes]]:
    late: dict[int, list[tuple[int, bytes]]] = {}
    for entry in task.late:
        number, offset, text = entry.split(" ", 2)
        late.setdefault(int(number), []).append((int(offset), as_bytes(text)))
    latest = task.marked.attempt
    for attempt, length, text in task.logs:
        data = as_bytes(text) if text else _read_log(link, task.key.task_id, attempt, length)
        yield attempt, _appended(data, late.pop(attempt, ()), latest=attempt == latest)
    archived = (
        {output.attempt: StoredOutput(output.size, output.key, output.data) for output in stored.outputs}
        if stored
        else {}
    )
    for attempt, chunks in late.items():
        if attempt <= int(task.fields[OUTPUT_LEFT]):
            data = read_output(link.archive.objects, archived.get(attempt, StoredOutput()))
            yield attempt, _appended(data, chunks, latest=attempt == latest)


def _read_log(link: Link, task_id: str, attempt: int, length: int) -> bytes:
    """Read the first `length` bytes. Logs only grow, so they are those of the snapshot."""
    data = b"".join(
        log_bytes(link.store, task_id, attempt, at, min(at + PAGE, length)) for at in range(0, length, PAGE)
    )
    if len(data) != length:
        raise Unavailable(f"another task-manager has archived the output of {task_id!r} meanwhile")
    return data


def _appended(data: bytes, chunks: Sequence[tuple[int, bytes]], *, latest: bool) -> bytes:
    """Append late output by the rules of log.lua."""
    for offset, text in chunks:
        if latest or offset <= len(data):
            data += text[max(0, len(data) - offset) :]
    return data
