"""Migrates a store in the test's process."""

from common.store.tasks import TaskStore
from stage5_ops.migrations.lock_store import MigrationLock
from stage5_ops.migrations.running import run_migrations


def migrate(store: TaskStore) -> list[str]:
    """Run the migrations that the store needs. Returns the lines of their progress."""
    lines: list[str] = []
    with MigrationLock(store) as lock:
        run_migrations(store, lock, lines.append)
    return lines
