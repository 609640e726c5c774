"""Brings results back into Redis for the tasks that need them.

A task waits until the status and the value of each needed task are back (archived.lua). They stay until it has
ended. So does its log, until the store is crowded for the first time. From then on, a log comes back only for
processes that can't read it from the archive (stage5_ops/history/archive/scripts/inputs.lua).
"""

import logging

from common.domain.errors import CorruptTask, Unavailable
from common.features.upgrades.versions import ARCHIVED_INPUT
from common.process.service import Service
from common.store.tasks import TaskStore
from common.text.formatting import format_size
from stage5_ops.history.archive.moving.link import Link
from stage5_ops.history.archive.moving.restorer import Restorer
from stage5_ops.history.archive.opening import Archive
from stage5_ops.history.archive.reading.source import ArchiveSource, key_of, lost_row
from stage5_ops.history.archive.sql.records import ArchivedOutput
from stage5_ops.history.archive.store.binding import let_needed_logs_leave
from stage5_ops.history.archive.store.memory import StoreMemory
from stage5_ops.history.archive.store.tasks import MarkedTask, read_marked
from stage5_ops.history.archive.store.wanted import Wanted, WantedStore

log = logging.getLogger("dts.archive")

BATCH = 20
IDLE, AFTER_ERROR = 0.5, 2.0
"""Seconds until the next step."""
PIECE = 1_048_576
"""How many bytes to write with one command, so that Redis serves other clients in between."""
FULLEST = 0.75
"""A log comes back only if the store then uses at most this share of its limit, so that other tasks still run."""
SHORT_INPUT = 65_536
"""Up to so many bytes, it comes back to a fuller store too."""


class NeedsRestorer(Service):
    """All task-managers run it; doing the same twice is harmless."""

    name = "archive-needs"

    def __init__(self, store: TaskStore, archive: Archive, memory: StoreMemory | None = None) -> None:
        self._memory = memory or StoreMemory(store.redis)
        self._store, self._wanted = store, WantedStore(store)
        self.work_key = self._wanted.work_key
        self._source, self._restorer = ArchiveSource(store, archive), Restorer(Link(store, archive, ""))

    def step(self) -> float:
        if not self._wanted.any_wanted():
            return IDLE
        done = [self._try(wanted) for wanted in self._wanted.wanted(BATCH)]
        return 0 if "OK" in done else AFTER_ERROR if "FAILED" in done else IDLE

    def _try(self, wanted: Wanted) -> str:
        task_id = wanted.task_id
        try:
            return self._restore(wanted)
        except (Unavailable, CorruptTask) as error:
            # `dts get --explain` shows it. Starting without the input would be worse than waiting.
            if self._wanted.note_problem(task_id, str(error)):
                log.warning("tasks wait for the result of %s, which can't be read: %s", task_id, error)
            return "FAILED"

    def _restore(self, wanted: Wanted) -> str:
        task_id = wanted.task_id
        (task,) = read_marked(self._store, [task_id])
        if task.is_stub and not task.is_deleted and not self._restorer.bring_back([task_id]):
            raise Unavailable("a newer task has an id of its workflow; cancel the task that needs it")
        if not wanted.with_log:
            return self._wanted.finish_without_log(task_id)
        (task,) = read_marked(self._store, [task_id], MarkedTask.created_at, MarkedTask.attempt)
        key, revision, output = key_of(task_id, task), 0, ArchivedOutput(task.attempt, 0)
        if task.attempt and not task.has_left:
            row = self._source.ask(lambda database: database.tasks([key])).get(key)
            if row is None:
                raise lost_row(task_id)
            revision = row.revision
            output = next((stored for stored in row.outputs if stored.attempt == task.attempt), output)
        may_leave = ARCHIVED_INPUT in self._store.used_features()
        if not may_leave and self._memory.is_crowded(output.size) and let_needed_logs_leave(self._store):
            return self._wanted.finish_without_log(task_id)
        # All logs have to fit. Otherwise two tasks could each get half of their input, and wait for ever.
        self._check_room(max(output.size, wanted.lacking_bytes))
        pieces = ((start, self._source.output(output, start, start + PIECE)) for start in range(0, output.size, PIECE))
        return self._wanted.return_output(task_id, task.created_at, revision, output, self._wanted.copy_log(pieces))

    def _check_room(self, size: int) -> None:
        memory = self._memory.read()
        if size > SHORT_INPUT and memory.limit and memory.used + size > FULLEST * memory.limit:
            raise Unavailable(
                f"the store has no room for {format_size(size)} of needed output, and an older process or a custom "
                "executor can't read that from the archive. Upgrade all agents and servers, or add memory"
            )
