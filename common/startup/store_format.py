"""Before a process works with the store, the store gets the format of this release."""

import logging
from collections.abc import Callable
from contextlib import closing

from common.domain.errors import Unavailable
from common.features.upgrades.formats import needs_migration
from common.process.plugins import Hook
from common.redis_client.connect import connect
from common.settings import Settings
from common.store.keys import Keys

log = logging.getLogger("dts.migration")

RETRY_INTERVAL = 0.3
"""Seconds."""
MIGRATE = Hook[Callable[[Settings], None]]("stage5_ops.migrations.first_start:migrate_at_start")


def wait_for_format(
    settings: Settings, pause: Callable[[float], bool], migrate: Callable[[Settings], None] | None = None
) -> None:
    """Migrate the store if it has an earlier format, or wait until another process has done that.

    `pause` waits for so many seconds, and returns True if this process is to stop. `migrate` replaces MIGRATE.
    Raises Outdated if the format is newer than ours, and BadSetting if a process of an earlier release is running.
    """
    logged = ""
    with closing(connect(settings.redis_url)) as redis:
        while not pause(0):
            try:
                if needs_migration(redis, Keys(settings.namespace)):
                    (migrate or MIGRATE.target)(settings)
                return
            except Unavailable as error:
                if str(error) != logged:
                    log.warning("waiting: %s", error)
                logged = str(error)
                pause(RETRY_INTERVAL)
