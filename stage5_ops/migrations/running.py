"""Runs the migrations that a store still needs."""

from functools import partial

from common.features.upgrades.formats import FORMAT, read_format
from common.process.failpoints import failpoint
from common.store.tasks import TaskStore
from stage5_ops.migrations.catalog import MIGRATIONS, Progress
from stage5_ops.migrations.lock_store import MigrationLock


def run_migrations(store: TaskStore, lock: MigrationLock, progress: Progress) -> None:
    """Bring the store to FORMAT. No process may work with it meanwhile. Raises Outdated and Unavailable."""
    found = read_format(store.redis, store.keys)
    # From here on, earlier releases refuse the store.
    lock.record_format(found)
    for migration in MIGRATIONS:
        if migration.format <= found:
            continue
        step = f"migrating to format {migration.format} of {FORMAT}: {migration.title}"
        progress(step)
        migration.run(store, partial(_report, lock, progress, step))
        failpoint("migration-done")
        lock.record_format(migration.format)
        failpoint("migration-recorded")


def _report(lock: MigrationLock, progress: Progress, step: str, detail: str) -> None:
    lock.renew()
    progress(f"{step}, {detail}")
