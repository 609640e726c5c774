"""Internal. Reads tasks and their histories by id, from Redis or the archive."""

import json
from collections.abc import Mapping, Sequence
from functools import cached_property
from typing import Any

from common.domain.errors import CorruptTask
from common.domain.output import as_bytes, as_text
from common.domain.task import Task
from common.store.reading import LISTED, Hash, Progress, decode_hash, decode_progress
from common.store.reasons import decode_entry
from common.store.tasks import TaskStore
from common.transports.redis.client import redis_errors
from stage5_ops.history.archive.keys import DELETED, RESULT_LEFT, STUB, ArchiveKeys
from stage5_ops.history.archive.reading.source import ArchiveSource, ArchiveUnavailable, key_of, lost_row
from stage5_ops.history.archive.sql.records import ArchivedTask

UNREAD = "\n... this output is in the archive, which can't be read now ...\n"
"""The `result` of a task in a list, while the archive is away."""
_SHORTENED = ("content", "args", "kwargs", "env", "returned")
_PROGRESS = ("status", "updatedAt", "attempt")


class TaskReads(TaskStore):
    """The base of all reads across both places. Thread-safe; raises Unavailable, also if the archive is away.

    Redis is always read first. A task is in the archive before it leaves Redis, so none is missed while it moves.
    """

    @cached_property
    def source(self) -> ArchiveSource:
        return ArchiveSource(self)

    def get_many(self, task_ids: Sequence[str]) -> list[Task | None]:
        return list(map(decode_hash, self._whole(task_ids, self._hashes(task_ids))))

    def each(self, task_ids: Sequence[str]) -> list[Task | CorruptTask | None]:
        found: list[Task | CorruptTask | None] = []
        for fields in self._with_results(self._without_stubs(task_ids, self._hashes(task_ids)), or_mark=True):
            try:
                found.append(decode_hash(fields))
            except CorruptTask as error:
                found.append(error)
        return found

    def returned_texts(self, task_ids: Sequence[str]) -> list[str]:
        hashes = self._without_stubs(task_ids, self._listed(task_ids))
        return [fields.get("returned", "") if isinstance(fields, dict) else "" for fields in hashes]

    def progress(self, task_ids: Sequence[str]) -> list[Progress | None]:
        # A stub has these fields, so waiting for a task does not depend on the archive.
        found = self.known_fields(task_ids, *_PROGRESS)
        rows = self.source.newest([one for one, fields in zip(task_ids, found, strict=True) if not fields])
        found = [rows[one].fields if one in rows else fields for one, fields in zip(task_ids, found, strict=True)]
        return [
            None if DELETED in fields else decode_progress(one, *map(fields.get, _PROGRESS))
            for one, fields in zip(task_ids, found, strict=True)
        ]

    def history(self, task_id: str) -> list[dict[str, Any]]:
        if entries := super().history(task_id):
            return entries
        (fields,) = self.known_fields([task_id], "createdAt")
        if fields and STUB not in fields:
            # It has just come back for a retry.
            return super().history(task_id)
        row = self._rows({task_id: fields}).get(task_id)
        return list(map(decode_entry, row.history)) if row else []

    def waiting(self, task_id: str) -> str:
        with redis_errors():
            need = str(self._redis.hget(self.keys.task(task_id), "waitsFor") or "")
            problem = need and str(self._redis.hget(ArchiveKeys(self.keys).wanted, need) or "")
        if not problem:
            return super().waiting(task_id)
        return json.dumps({"because": f"it needs the result of {need}, which can't be read: {problem}", "needs": need})

    def known_fields(self, task_ids: Sequence[str], *names: str) -> list[Mapping[str, str]]:
        """Return those of these fields that each task or stub has in Redis, and the marks of a stub."""
        return self._hash_parts(map(self.keys.task, task_ids), *names, STUB, DELETED)

    def _whole(self, task_ids: Sequence[str], hashes: Sequence[Hash]) -> list[Hash]:
        return self._with_results(self._without_stubs(task_ids, hashes), or_mark=False)

    def _without_stubs(self, task_ids: Sequence[str], hashes: Sequence[Hash]) -> list[Hash]:
        """Replace stubs and missing hashes by those in the archive."""
        pairs = list(zip(task_ids, hashes, strict=True))
        left = {one: fields for one, fields in pairs if isinstance(fields, dict) and has_left(fields)}
        rows = self._rows(left)
        return [(dict(rows[one].fields) if one in rows else {}) if one in left else fields for one, fields in pairs]

    def _rows(self, left: Mapping[str, Mapping[str, str]]) -> dict[str, ArchivedTask]:
        """Return the rows for ids that have a stub, or nothing, in Redis."""
        keys = [key_of(one, stub) for one, stub in left.items() if stub and DELETED not in stub]
        found = {key.task_id: row for key, row in self.source.tasks(keys).items()}
        return found | dict(self.source.newest([one for one, stub in left.items() if not stub]))

    def _with_results(self, hashes: Sequence[Hash], *, or_mark: bool) -> list[Hash]:
        """Add the `result` where only the archive has it. With `or_mark`, a note takes its place if that is away."""
        found = list(hashes)
        lacking = {at: one for at, one in enumerate(hashes) if isinstance(one, dict) and RESULT_LEFT in one}
        keys = {at: key_of(fields.get("taskId", ""), fields) for at, fields in lacking.items()}
        try:
            rows = self.source.tasks(list(keys.values()))
        except ArchiveUnavailable:
            if not or_mark:
                raise
            rows = {}
        for at, key in keys.items():
            if key not in rows and not or_mark:
                raise lost_row(key.task_id)
            found[at] = lacking[at] | {"result": rows[key].fields.get("result", "") if key in rows else UNREAD}
        return found


def has_left(fields: Mapping[str, str]) -> bool:
    """Return whether these fields from Redis are those of a stub, or of nothing."""
    return not fields or STUB in fields


def shortened(fields: Mapping[str, str]) -> dict[str, str]:
    """Return a hash for a list of tasks, as the script `summaries` does."""
    found = dict(fields)
    for name in _SHORTENED:
        if len(value := as_bytes(fields.get(name, ""))) > LISTED:
            found |= {name: as_text(value[:LISTED]), f"truncated:{name}": "1"}
    return found
