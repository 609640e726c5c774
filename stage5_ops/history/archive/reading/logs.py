"""Internal. Reads the output of attempts from Redis or the archive."""

from collections.abc import Mapping, Sequence
from typing import Any

from common.domain.responses import LogPage
from common.store.attempt_logs import STATE, read_page
from common.transports.redis.client import redis_errors
from stage5_ops.history.archive.keys import DELETED, OUTPUT_LEFT
from stage5_ops.history.archive.reading.source import ArchiveSource, key_of, lost_row
from stage5_ops.history.archive.reading.tasks import TaskReads, has_left
from stage5_ops.history.archive.sql.records import ArchivedOutput, ArchivedTask


class LogReads(TaskReads):
    """Offsets are the same in both places, so a reader can go on while a log leaves Redis."""

    def read_log(self, task_id: str, attempt: int, offset: int = 0, limit: int = 65_536) -> LogPage:
        # The script that deletes a log also sets the mark, and so does the one that brings it back.
        before = self._marks(task_id)
        if not _log_has_left(before, attempt):
            page = super().read_log(task_id, attempt, offset, limit)
            before = self._marks(task_id)
            if not _log_has_left(before, attempt):
                return page
        row = self._row(task_id, before)
        if row is None:
            return super().read_log(task_id, attempt, offset, limit)
        if has_left(before):
            return read_page(ArchivedLog(self.source, row, attempt, row.fields, row.history), attempt, offset, limit)
        # It may have been retried since its row was written.
        with redis_errors():
            history: Any = self._redis.lrange(self.keys.history(task_id), 0, -1)
        return read_page(ArchivedLog(self.source, row, attempt, before, history or row.history), attempt, offset, limit)

    def _marks(self, task_id: str) -> Mapping[str, str]:
        return self.known_fields([task_id], "createdAt", OUTPUT_LEFT, *STATE)[0]

    def _row(self, task_id: str, fields: Mapping[str, str]) -> ArchivedTask | None:
        if not fields:
            return self.source.ask(lambda one: one.newest([task_id])).get(task_id) if self.source.border() else None
        key = key_of(task_id, fields)
        row = None if DELETED in fields else self.source.ask(lambda database: database.tasks([key])).get(key)
        if row is None and not has_left(fields):
            raise lost_row(task_id)
        return row


class ArchivedLog:
    """The log of one attempt in the archive, as common.store.attempt_logs.Log."""

    def __init__(
        self, source: ArchiveSource, row: ArchivedTask, attempt: int, fields: Mapping[str, str], history: Sequence[str]
    ) -> None:
        self._source, self._fields, self._history = source, fields, history
        self._output = next((one for one in row.outputs if one.attempt == attempt), ArchivedOutput(attempt, 0))

    def size(self) -> int:
        return self._output.size

    def read(self, start: int, end: int) -> tuple[Sequence[str | None], bytes]:
        return list(map(self._fields.get, STATE)), self._source.output(self._output, start, end)

    def history(self) -> Sequence[str]:
        return self._history


def _log_has_left(fields: Mapping[str, str], attempt: int) -> bool:
    return has_left(fields) or 0 < attempt <= int(fields.get(OUTPUT_LEFT) or 0)
