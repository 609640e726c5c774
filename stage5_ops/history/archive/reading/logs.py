"""Reads the output of attempts from Redis or the archive."""

from collections.abc import Callable, Mapping, Sequence
from functools import partial

from common.domain.responses import LogPage
from common.features.outputs.attempt_logs import STATE, Log, read_page, read_stored_tail
from common.redis_client.fields import text_field
from stage5_ops.history.archive.keys import ARCHIVED
from stage5_ops.history.archive.reading.source import ArchiveSource, ArchiveUnavailable, key_of, lost_row
from stage5_ops.history.archive.sql.records import ArchivedOutput, ArchivedTask
from stage5_ops.history.archive.store.live import LiveStore
from stage5_ops.history.archive.store.tasks import MarkedTask, read_marked

_MARKS = (MarkedTask.created_at, MarkedTask.output_left, *map(text_field, STATE))


class LogReads:
    """Offsets are the same in Redis and in the archive, so a reader can go on while a log leaves Redis."""

    def __init__(self, live: LiveStore, source: ArchiveSource) -> None:
        self._live, self._source = live, source

    def read_log(self, task_id: str, attempt: int, offset: int, limit: int) -> LogPage:
        live = partial(self._live.read_log, task_id, attempt, offset, limit)
        return self._read(task_id, attempt, live, lambda log: read_page(log, attempt, offset, limit))

    def read_input(self, task_id: str, attempt: int, offset: int, limit: int) -> LogPage:
        """Like `read_log`, for a task that needs this log. Raises ArchiveUnavailable if its copy is outdated."""
        # Before the page is read, because the archive may catch up meanwhile.
        (task,) = read_marked(self._live, [task_id], *_MARKS, MarkedTask.archived_revision)
        if _log_has_left(task, attempt) and self._live.has_late_output(task_id):
            raise ArchiveUnavailable("the end of its output is not archived yet")
        oldest = int(task.fields.get(ARCHIVED) or 0)
        live = partial(self._live.read_log, task_id, attempt, offset, limit)
        return self._read(task_id, attempt, live, lambda log: read_page(log, attempt, offset, limit), oldest)

    def read_tail(self, task_id: str, attempt: int, position: int, limit: int) -> LogPage:
        live = partial(self._live.read_tail, task_id, attempt, position, limit)
        return self._read(task_id, attempt, live, lambda log: read_stored_tail(log, attempt, position, limit))

    def _read(
        self,
        task_id: str,
        attempt: int,
        live: Callable[[], LogPage],
        archived: Callable[[Log], LogPage],
        oldest_revision: int = 0,
    ) -> LogPage:
        # The script that deletes a log also sets the mark, and so does the one that brings it back.
        before = self._marks(task_id)
        if not _log_has_left(before, attempt):
            page = live()
            before = self._marks(task_id)
            if not _log_has_left(before, attempt):
                return page
        row = self._row(task_id, before)
        if row is None:
            return live()
        if row.revision < oldest_revision:
            raise ArchiveUnavailable("the archive has an older state of it than the store; is it from an older backup?")
        if before.has_left:
            return archived(ArchivedLog(self._source, row, attempt, row.fields, row.history))
        # It may have been retried since its row was written.
        history = self._live.history_texts(task_id) or row.history
        return archived(ArchivedLog(self._source, row, attempt, before.fields, history))

    def _marks(self, task_id: str) -> MarkedTask:
        return read_marked(self._live, [task_id], *_MARKS)[0]

    def _row(self, task_id: str, task: MarkedTask) -> ArchivedTask | None:
        if not task.fields:
            return self._source.ask(lambda one: one.newest([task_id])).get(task_id) if self._source.border() else None
        key = key_of(task_id, task)
        row = None if task.is_deleted else self._source.ask(lambda database: database.tasks([key])).get(key)
        if row is None and not task.has_left:
            raise lost_row(task_id)
        return row


class ArchivedLog:
    """The log of one attempt in the archive, as common.features.outputs.attempt_logs.Log."""

    def __init__(
        self, source: ArchiveSource, row: ArchivedTask, attempt: int, fields: Mapping[str, str], history: Sequence[str]
    ) -> None:
        self._source, self._fields, self._history = source, fields, history
        self._output = next((output for output in row.outputs if output.attempt == attempt), ArchivedOutput(attempt, 0))

    def size(self) -> int:
        return self._output.size

    def read(self, start: int, end: int) -> tuple[Sequence[str | None], bytes]:
        return list(map(self._fields.get, STATE)), self._source.output(self._output, start, end)

    def history(self) -> Sequence[str]:
        return self._history


def _log_has_left(task: MarkedTask, attempt: int) -> bool:
    return task.has_left or 0 < attempt <= task.output_left
