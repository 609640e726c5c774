"""At the first start of a newer release, the server saves a backup, and then migrates its store."""

import logging
import threading
from functools import partial

from common.domain.errors import BadSetting
from common.features.upgrades.formats import needs_migration
from common.process.release import release
from common.settings import Settings
from common.startup.store_format import wait_for_format
from common.store.tasks import TaskStore
from stage5_ops.base.children import supervise_fork
from stage5_ops.base.data_directory import DataDirectory
from stage5_ops.base.files import PARTIAL
from stage5_ops.base.kept_untrusted import read_untrusted
from stage5_ops.hosting.server.supervisor import Supervisor

log = logging.getLogger("dts.migration")


def upgrade_store(directory: DataDirectory, settings: Settings, supervisor: Supervisor, store: TaskStore) -> None:
    """Migrate the store if it has an earlier format. Raises BadSetting, Outdated and Unavailable."""
    if needs_migration(store.redis, store.keys):
        # In a fork, because the server's parts would inherit the modules of backups and of the archive.
        work = partial(wait_for_format, settings, threading.Event().wait, partial(_migrate, directory))
        supervise_fork(work, supervisor.goes_on, "the migration of the store")


def _migrate(directory: DataDirectory, settings: Settings) -> None:
    from stage5_ops.migrations.first_start import migrate

    # The API of an older server runs beside a task-manager, which the store shows. So no registry is needed.
    migrate(settings, None, partial(_save_backup, directory, settings))


def _save_backup(directory: DataDirectory, settings: Settings, store: TaskStore) -> None:
    """Save the store and the keys. The archive is left out, because it can be large, and no migration changes it."""
    from stage5_ops.hosting.backup.errors import BackupError
    from stage5_ops.hosting.backup.saving import save
    from stage5_ops.hosting.backup.secret_keys import keys_to_save
    from stage5_ops.migrations.first_start import ProgressLog

    file = directory.path / f"before-{release()}.backup"
    for unfinished in directory.path.glob(f".{file.name}.*{PARTIAL}"):
        unfinished.unlink()
    log_progress = ProgressLog()
    try:
        save(
            store,
            file,
            lambda line: log_progress(f"saving a backup, {line}"),
            secret_keys=keys_to_save(directory, settings.secret_keys),
            replace=True,
            untrusted=read_untrusted(directory.path),
        )
    except BackupError as error:
        raise BadSetting(f"the store was not migrated, because its backup has failed: {error}") from error
    log.info("saved a backup of the store and the keys, without the archive, in %s", file)
