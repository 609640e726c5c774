"""Reads tasks and their histories by id, from Redis or the archive."""

import json
from collections.abc import Mapping, Sequence
from typing import Any

from common.domain.errors import CorruptTask
from common.domain.output import as_bytes, as_text
from common.domain.task import Task
from common.features.queries.reader import Progress, decode_progress
from common.redis_client.fields import names_of
from common.store.base import MAX_SUMMARY_BYTES, Hash, decode_hash
from common.store.reasons import decode_entry
from stage5_ops.history.archive.reading.source import ArchiveSource, ArchiveUnavailable, key_of, lost_row
from stage5_ops.history.archive.sql.records import ArchivedTask
from stage5_ops.history.archive.store.live import LiveStore
from stage5_ops.history.archive.store.tasks import MarkedTask, read_marked
from stage5_ops.history.archive.store.wanted import WantedStore

UNREAD = "\n... this output is in the archive, which can't be read now ...\n"
"""The `result` of a task in a list, while the archive is unavailable."""
_SHORTENED = ("content", "http", "args", "kwargs", "env", "returned")
_PROGRESS = (MarkedTask.status, MarkedTask.updated_at, MarkedTask.attempt)


class TaskReads:
    """Thread-safe; raises Unavailable, also if the archive is unavailable."""

    def __init__(self, live: LiveStore, source: ArchiveSource) -> None:
        self._live, self._source, self._wanted = live, source, WantedStore(live)

    def get_many(self, task_ids: Sequence[str]) -> list[Task | None]:
        hashes = self._without_stubs(task_ids, self._live.hashes(task_ids))
        return list(map(decode_hash, self.with_results(hashes, or_mark=False)))

    def each(self, task_ids: Sequence[str]) -> list[Task | CorruptTask | None]:
        found: list[Task | CorruptTask | None] = []
        for fields in self.with_results(self._without_stubs(task_ids, self._live.hashes(task_ids)), or_mark=True):
            try:
                found.append(decode_hash(fields))
            except CorruptTask as error:
                found.append(error)
        return found

    def returned_texts(self, task_ids: Sequence[str]) -> list[str]:
        hashes = self._without_stubs(task_ids, self._live.listed(task_ids))
        return [MarkedTask(fields).returned_json if isinstance(fields, dict) else "" for fields in hashes]

    def progress(self, task_ids: Sequence[str]) -> list[Progress | None]:
        # A stub has these fields, so waiting for a task does not depend on the archive.
        live = list(zip(task_ids, read_marked(self._live, task_ids, *_PROGRESS), strict=True))
        rows = self._source.newest([task_id for task_id, task in live if not task.fields])
        found = [(task_id, MarkedTask(rows[task_id].fields) if task_id in rows else task) for task_id, task in live]
        names = names_of(_PROGRESS)
        return [
            None if task.is_deleted else decode_progress(task_id, *map(task.fields.get, names))
            for task_id, task in found
        ]

    def history(self, task_id: str) -> list[dict[str, Any]]:
        if entries := self._live.history(task_id):
            return entries
        (task,) = read_marked(self._live, [task_id], MarkedTask.created_at)
        if not task.has_left:
            # It has just come back for a retry.
            return self._live.history(task_id)
        row = self.rows({task_id: task}).get(task_id)
        return list(map(decode_entry, row.history)) if row else []

    def waiting(self, task_id: str) -> str:
        if not (unreadable := self._wanted.unreadable_need(task_id)):
            return self._live.waiting(task_id)
        need, problem = unreadable
        return json.dumps({"because": f"it needs the result of {need}, which can't be read: {problem}", "needs": need})

    def rows(self, left: Mapping[str, MarkedTask]) -> dict[str, ArchivedTask]:
        """Return the rows for ids that have a stub, or nothing, in Redis."""
        keys = [key_of(task_id, stub) for task_id, stub in left.items() if stub.fields and not stub.is_deleted]
        found = {key.task_id: row for key, row in self._source.tasks(keys).items()}
        return found | dict(self._source.newest([task_id for task_id, stub in left.items() if not stub.fields]))

    def with_results(self, hashes: Sequence[Hash], *, or_mark: bool) -> list[Hash]:
        """Add the `result` where only the archive has it. With `or_mark`, a note replaces it if the archive is down."""
        found = list(hashes)
        tasks = {at: MarkedTask(fields) for at, fields in enumerate(hashes) if isinstance(fields, dict)}
        keys = {at: key_of(task.task_id, task) for at, task in tasks.items() if task.result_left}
        try:
            rows = self._source.tasks(list(keys.values()))
        except ArchiveUnavailable:
            if not or_mark:
                raise
            rows = {}
        for at, key in keys.items():
            if key not in rows and not or_mark:
                raise lost_row(key.task_id)
            output = rows[key].stored.output if key in rows else UNREAD
            found[at] = {**tasks[at].fields, MarkedTask.output.name: output}
        return found

    def _without_stubs(self, task_ids: Sequence[str], hashes: Sequence[Hash]) -> list[Hash]:
        """Replace stubs and missing hashes by those in the archive."""
        pairs = list(zip(task_ids, hashes, strict=True))
        tasks = ((task_id, MarkedTask(fields)) for task_id, fields in pairs if isinstance(fields, dict))
        left = {task_id: task for task_id, task in tasks if task.has_left}
        rows = self.rows(left)
        return [
            (dict(rows[task_id].fields) if task_id in rows else {}) if task_id in left else fields
            for task_id, fields in pairs
        ]


def shortened(fields: Mapping[str, str]) -> dict[str, str]:
    """Return a hash for a list of tasks, as the script `summaries` does."""
    found = dict(fields)
    for name in _SHORTENED:
        if len(value := as_bytes(fields.get(name, ""))) > MAX_SUMMARY_BYTES:
            found |= {name: as_text(value[:MAX_SUMMARY_BYTES]), f"truncated:{name}": "1"}
    return found
