"""Writes a backup of a running system."""

import dataclasses
import zipfile
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager, nullcontext
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING

from redis import exceptions
from redis.connection import AbstractConnection

from common.domain.batches import batches
from common.features.upgrades.versions import PROJECTS
from common.process.release import release
from common.store.tasks import TaskStore
from common.text.timestamps import from_seconds
from stage5_ops.base.kept_untrusted import Untrusted
from stage5_ops.history.archive.keys import ArchiveKeys
from stage5_ops.hosting.backup.errors import BackupError
from stage5_ops.hosting.backup.file import STORE, Manifest, Progress, new_backup, write_manifest
from stage5_ops.hosting.backup.selection import KeySelection
from stage5_ops.hosting.backup.store.at_rest import has_keys, store_at_rest
from stage5_ops.hosting.backup.store.paused import dump_in_one_step
from stage5_ops.hosting.backup.store.records import ITEMS, RecordReader
from stage5_ops.hosting.backup.store.snapshot import NoSnapshot, SyncRefused, local_servers, snapshot_of
from stage5_ops.migrations.store import epoch_and_features

if TYPE_CHECKING:
    from stage5_ops.hosting.backup.archive.saving import ArchiveBackup

EXPORT = "Export a snapshot at your provider, and back that up: `dts docs backup#hosted-redis`"
INSTALL = "Put a redis-server on PATH that is as new as that Redis and has its modules, and check the free memory"


@dataclass(frozen=True, slots=True)
class Saved:
    """The result of a backup."""

    manifest: Manifest
    foreign: int
    """How many keys were left out because they belong to other programs or namespaces."""
    no_snapshot: str
    """Why the keys were read from the store itself, which did not change meanwhile; '' if there was a snapshot."""
    paused: str = ""
    """Why other clients had to wait for the snapshot; '' if they did not."""


def save(
    store: TaskStore,
    path: Path,
    progress: Progress = lambda _: None,
    *,
    secret_keys: Mapping[str, bytes] | None = None,
    replace: bool = False,
    archived: ArchiveBackup | None = None,
    untrusted: Untrusted | None = None,
) -> Saved:
    """Write the state of the store at one moment to a new file. `secret_keys` are files of the data directory.

    `archived` is the store's archive, to include it. Raises BackupError and Unavailable;
    then no file was written or replaced.
    """
    with new_backup(path, replace=replace) as archive, archived or nullcontext():
        created_at = from_seconds(store.now())
        with ExitStack() as stack:
            no_snapshot = paused = ""
            try:
                source, paused = _open_snapshot(store, path.parent, progress, archived, stack)
                stack.enter_context(_private_server_errors())
            except NoSnapshot as error:
                if archived:
                    archived.renew()
                no_snapshot = str(error)
                source, progress = stack.enter_context(store_at_rest(store.redis, no_snapshot, progress))
                if archived:
                    archived.release()
            reader = RecordReader(source, store.keys.namespace)
            manifest, foreign = _export(reader, store, archive, created_at, progress)
        contents = archived.write(archive, path.parent, progress) if archived else None
        manifest = dataclasses.replace(manifest, archive=contents, untrusted=untrusted)
        for name, content in (secret_keys or {}).items():
            archive.writestr(name, content)
        write_manifest(archive, manifest)
    return Saved(manifest, foreign, no_snapshot, paused)


def _open_snapshot(
    store: TaskStore, folder: Path, progress: Progress, archived: ArchiveBackup | None, stack: ExitStack
) -> tuple[AbstractConnection, str]:
    """Return a connection to a copy of the store, and `Saved.paused`. Raises NoSnapshot."""
    if not local_servers():
        raise NoSnapshot(f"there is no server on this machine to read a snapshot. {INSTALL}")
    taken = archived.release if archived else lambda: None
    try:
        return stack.enter_context(snapshot_of(store.redis, folder, progress, taken)), ""
    except NoSnapshot as error:
        why = str(error)
        advice = EXPORT if isinstance(error, SyncRefused) else INSTALL
    if archived:
        archived.renew()
    try:
        dump = dump_in_one_step(store.redis, KeySelection(store.keys).pattern)
        copy = stack.enter_context(snapshot_of(store.redis, folder, progress, taken, iter([dump.rdb])))
    except NoSnapshot as error:
        raise NoSnapshot(f"{why}, and {error}. {advice}") from error
    with _private_server_errors():
        for commands in batches((command for record in dump.records for command in record.commands("")), ITEMS):
            RecordReader(copy, "").ask(commands)
    return copy, why


@contextmanager
def _private_server_errors() -> Iterator[None]:
    try:
        yield
    except (exceptions.ConnectionError, exceptions.TimeoutError) as error:
        raise BackupError(
            "the private server with the snapshot has ended. It needs as much free memory as Redis uses"
        ) from error


def _export(
    reader: RecordReader, store: TaskStore, archive: zipfile.ZipFile, created_at: str, progress: Progress
) -> tuple[Manifest, int]:
    """Write the keys of dts. Returns their manifest, and the number of foreign keys."""
    keys, selection = store.keys, KeySelection(store.keys)
    total, tasks, schedules, workflows, restoring, led, archive_id, left, projects, store_format = reader.ask(
        [
            ("DBSIZE",),
            *(("ZCOUNT", key, "-inf", "+inf") for key in (keys.all_tasks, keys.schedules, keys.workflows)),
            ("HEXISTS", keys.restore_hold, "restoring"),
            ("EXISTS", keys.epoch, *(keys.namespace + name for name in epoch_and_features.KEYS)),
            ("GET", ArchiveKeys(keys).id),
            ("HVALS", ArchiveKeys(keys).counts),
            ("SISMEMBER", keys.used_features, PROJECTS),
            ("HGET", keys.format, "number"),
        ]
    )
    if restoring:
        raise BackupError("a restore into this store has not finished, so data is missing. Run `dts restore` again")
    # SCAN may return a key twice.
    seen: set[str] = set()
    written = foreign = 0
    with archive.open(STORE, "w", force_zip64=True) as lines:
        for batch in reader.names(selection.pattern):
            new = [name for name in dict.fromkeys(batch) if name not in seen]
            seen.update(new)
            ours = [name for name in new if selection.is_ours(name)]
            foreign += len(new) - len(ours)
            last = None
            for record in reader.records([name for name in ours if selection.is_data(name)]):
                lines.write(record.line())
                written, last = written + (record.name != last), record.name
            progress(f"writing keys: {len(seen):,} of at most {total:,} …")
    if not written and (foreign or (keys.namespace and has_keys(store.redis))):
        raise BackupError(
            f"this Redis has no data of dts in the namespace {keys.namespace!r}. Check DTS_NAMESPACE and DTS_REDIS_URL"
        )
    counts = written, tasks + sum(map(int, left)), schedules, workflows
    archive_id = (archive_id or b"").decode()
    manifest = Manifest(created_at, release(), keys.namespace, bool(led), *counts, archive_id, projects=bool(projects))
    return dataclasses.replace(manifest, store_format=int(store_format or 0)), foreign
