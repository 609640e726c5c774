"""The background services of the archive, which every task-manager with an archive runs. Internal."""

from collections.abc import Sequence

from common.process.resources import Resources
from common.process.service import Service
from common.store.tasks import TaskStore
from stage5_ops.archive.binding import check_binding
from stage5_ops.archive.handle import archive_of


def manager_services(resources: Resources, store: TaskStore) -> Sequence[Service]:
    """Return the archiver. Raises BadSetting if the store has another archive than the settings."""
    archive = archive_of(store)
    check_binding(store.redis, store.keys, archive)
    if archive is None:
        return []
    # Imported here, because it needs SQLAlchemy.
    from stage5_ops.archive.moving.archiver import Archiver
    from stage5_ops.archive.moving.mover import Mover, Timing

    return [Archiver(Mover(store, archive, resources.member, Timing.of(resources.settings)), resources.clock)]
