"""Migrates the store at the first start of a newer release, once all processes of earlier ones have stopped."""

import logging
import time
from collections.abc import Callable
from contextlib import closing
from functools import partial

from common.clock import SystemClock
from common.contracts import Registry
from common.domain.errors import BadSetting, Unready
from common.features.upgrades.formats import FORMAT, read_format
from common.redis_client.connect import connect
from common.registries.factory import create_registry
from common.settings import Settings
from common.store.tasks import TaskStore
from stage5_ops.base.target import ANSWER_WITHIN
from stage5_ops.history.archive.handle import archive_of
from stage5_ops.history.archive.reading.store import open_store
from stage5_ops.history.archive.store.binding import bound_id
from stage5_ops.migrations.lock_store import MigrationLock
from stage5_ops.migrations.older_processes import await_older_processes
from stage5_ops.migrations.running import run_migrations

log = logging.getLogger("dts.migration")

PROGRESS_INTERVAL = 2.0
"""Seconds between two lines about the same work."""


def migrate_at_start(settings: Settings) -> None:
    """For an agent, scheduler or task-manager. Raises BadSetting, Outdated and Unavailable; then it can be repeated."""
    client = partial(connect, settings.redis_url)
    with closing(create_registry(settings, client, SystemClock())) as registry:
        migrate(settings, registry)


def migrate(
    settings: Settings, registry: Registry | None = None, save_backup: Callable[[TaskStore], None] | None = None
) -> None:
    """Like `migrate_at_start`. Only `registry` shows task-apis. `save_backup` is called before anything is changed."""
    with (
        closing(connect(settings.redis_url, answer_within=ANSWER_WITHIN)) as redis,
        open_store(redis, settings) as store,
    ):
        _check_whole(store)
        await_older_processes(store, registry, settings.session)
        with MigrationLock(store) as lock:
            found = read_format(redis, store.keys)
            if found == FORMAT:
                return
            # After an interruption, a second backup would replace the good one by a half-migrated one.
            if save_backup and not lock.was_interrupted():
                save_backup(store)
                # That can take long enough for somebody to start one.
                await_older_processes(store, registry, settings.session)
            began = time.monotonic()
            log.info("the store has format %d, and is migrated to format %d", found, FORMAT)
            run_migrations(store, lock, ProgressLog())
            log.info("migrated the store to format %d in %.1f s", FORMAT, time.monotonic() - began)


def _check_whole(store: TaskStore) -> None:
    """Raise unless this process can see all the data."""
    hold = store.hold()
    if hold and not hold.complete:
        raise BadSetting(f"data is missing in Redis: {hold.reason}")
    if archive_of(store) is None and bound_id(store.redis, store.keys):
        raise Unready(
            "the store must be migrated together with its archive. Start a task-manager of this release, with "
            "DTS_ARCHIVE_URL and DTS_ARCHIVE_FILES"
        )


class ProgressLog:
    """Logs the first line about each subject, and then one every few seconds. The subject ends at the first comma."""

    def __init__(self) -> None:
        self._subject = ""
        self._logged_at = 0.0

    def __call__(self, line: str) -> None:
        subject = line.partition(",")[0]
        if subject != self._subject or time.monotonic() - self._logged_at >= PROGRESS_INTERVAL:
            log.info("%s", line)
            self._subject = subject
            self._logged_at = time.monotonic()
