"""Restores a backup into an empty store, and leaves that on hold.

The hold is written first, marked as incomplete, and the mark is removed last. So an interrupted restore starts nothing,
can't be resumed, and is recognized by the next one, which starts over.
"""

import secrets
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import islice
from typing import TYPE_CHECKING

from redis import Redis

from common.domain.status import IN_PROGRESS, Answer, Status
from common.domain.task import Task
from common.features.stage5.teams.projects import Ownership
from common.store.tasks import TaskStore
from stage5_ops.history.archive.keys import ArchiveKeys
from stage5_ops.hosting.backup.bus import store_waiting_updates
from stage5_ops.hosting.backup.errors import BackupError, TargetInUse
from stage5_ops.hosting.backup.file import BLOCK, BackupFile, Progress
from stage5_ops.hosting.backup.selection import KeySelection
from stage5_ops.hosting.backup.store.hold import HoldControl
from stage5_ops.hosting.backup.store.records import Command, Record
from stage5_ops.hosting.backup.store.target import TAKEN_OVER, RestoreTarget
from stage5_ops.migrations.lock_store import MigrationLock
from stage5_ops.migrations.running import run_migrations

if TYPE_CHECKING:
    from stage5_ops.hosting.backup.archive.restoring import ArchiveRestore

BATCH = 1000
"""About how many commands one transaction has."""
PAGE = 200
LISTED = 10_000
"""The most unfinished tasks of each status to return."""


@dataclass(frozen=True, slots=True)
class Restored:
    """The result of a restore."""

    counts: dict[Status, int]
    unfinished: Sequence[Task]
    """The tasks that were with agents, and then those that waited."""
    updates: int
    """How many messages of agents waited in the bus, and were stored now."""
    archive: bool = False
    """Whether the backup's archive was restored."""
    machines: Mapping[str, Ownership] = field(default_factory=dict)
    """The machines that not only `default` may use."""


class Restore:
    """One restore: call `begin`, `write` and `finish`. All raise BackupError and Unavailable.

    The store's client must not repeat commands. `client` creates others for the same Redis. `archive` is the target's
    archive, which gets that of the backup.
    """

    def __init__(
        self,
        backup: BackupFile,
        store: TaskStore,
        client: Callable[..., Redis],
        progress: Progress,
        archive: ArchiveRestore | None = None,
    ) -> None:
        self._backup, self._store, self._client, self._progress = backup, store, client, progress
        self._keys = store.keys
        self._selection, self._control = KeySelection(store.keys), HoldControl(store)
        self._id = secrets.token_hex(8)
        self._target = RestoreTarget(store, self._id)
        self._archive, self._archive_key = archive, ArchiveKeys(store.keys).id
        self._archive_id = ""
        """The id of the target's archive, if the backup's archive goes there."""

    def begin(self, target: str) -> None:
        """Put the store on hold. Raises TargetInUse, without writing, if it has data. `target` names it in messages."""
        self._progress("checking the target …")
        hold = self._store.hold()
        if hold and not hold.complete:
            if any(map(self._selection.is_sign_of_life, self._target.names())):
                raise TargetInUse(f"agents are running on {target}. Stop all processes of dts there, and try again")
        elif found := next(self._target.names(), None):
            raise TargetInUse(
                f"{target} {self._occupied_by(found)}. Nothing was changed. Restore into a new directory (--data), an "
                "empty Redis, or another DTS_NAMESPACE, before any process of dts uses it"
            )
        if self._archive:
            self._archive.check(self._target.interrupted_archive())
            self._archive_id = self._archive.create() if self._backup.manifest.archive else ""
        if self._control.begin_restore(self._id, self._backup.manifest.created_at) is not Answer.OK:
            raise TargetInUse(f"another backup was restored into {target} just now. Choose another target")

    def write(self) -> None:
        """Delete what an interrupted restore has left, and write the archive and all keys."""
        kept = [self._keys.restore_hold]
        if self._archive and self._target.interrupted_archive():
            self._archive.clear()
        if self._archive_id:
            self._target.begin_archive(self._archive_id)
            kept.append(self._archive_key)
        left = (name for name in self._target.names() if name not in kept)
        while names := list(islice(left, BATCH)):
            self._target.delete(names)
        if self._archive and (contents := self._backup.manifest.archive):
            self._archive.write(self._backup, contents)
        self._write_keys(kept)

    def _write_keys(self, kept: Sequence[str]) -> None:
        commands: list[Command] = []
        size = done = 0
        last = None
        with self._backup.store() as lines:
            for line in lines:
                record = Record.parse(line)
                if self._keys.namespace + record.name not in kept:
                    commands += record.commands(self._keys.namespace)
                size, done, last = size + len(line), done + (record.name != last), record.name
                if len(commands) >= BATCH or size >= BLOCK:
                    self._target.apply(commands)
                    commands, size = [], 0
                    self._progress(f"restoring keys: {done:,} of {self._backup.manifest.keys:,} …")
        self._target.apply(commands)

    def finish(self) -> Restored:
        """Migrate the store, store the updates that waited, and mark the restore as complete."""
        self._migrate()
        self._progress("storing results that waited …")
        updates = store_waiting_updates(self._store, self._client)
        statuses = [*(status for status in reversed(Status) if status in IN_PROGRESS), Status.PENDING]
        unfinished = [task for status in statuses for task in self._listed(status)]
        counts, machines = self._store.counts(), self._store.ownerships()
        if self._control.end_restore(self._id, led=self._backup.manifest.led) is not Answer.OK:
            raise BackupError(TAKEN_OVER)
        return Restored(counts, unfinished, updates, bool(self._archive_id), machines)

    def _migrate(self) -> None:
        store = self._archive.reading_store(self._store) if self._archive and self._archive_id else self._store
        with MigrationLock(store) as lock:
            run_migrations(store, lock, lambda line: self._progress(f"{line} …"))

    def _occupied_by(self, key: str) -> str:
        if self._target.has_work():
            return f"has data of dts already, like the key {key}"
        return f"has no tasks or schedules, but a process of dts has used it, and left keys like {key}"

    def _listed(self, status: Status) -> Iterator[Task]:
        cursor = ""
        for _ in range(LISTED // PAGE):
            page = self._store.page(status, PAGE, cursor)
            yield from page.tasks
            if not (cursor := page.next_cursor):
                return
