"""The background services of the archive, which every task-manager with an archive runs."""

from collections.abc import Sequence
from contextlib import suppress

from common.domain.errors import Unavailable
from common.features.upgrades.versions import ARCHIVE, STAGE_5_FEATURES
from common.process.service import Service
from common.startup.member import RegisteredProcess
from common.startup.resources import Resources
from common.store.tasks import TaskStore
from stage5_ops.base.settings.record import SettingsRecord
from stage5_ops.base.settings.store import SharedSettings
from stage5_ops.history.archive.handle import archive_of
from stage5_ops.history.archive.keys import ArchiveKeys
from stage5_ops.history.archive.moving.archiver import Archiver
from stage5_ops.history.archive.reading.needs import NeedsRestorer
from stage5_ops.history.archive.store.binding import check_binding
from stage5_ops.history.archive.store.memory import StoreMemory
from stage5_ops.history.archive.store.place import check_place


def manager_services(resources: Resources, store: TaskStore) -> Sequence[Service]:
    """Return the archiver. Raises BadSetting if the store has another archive than the settings."""
    archive = archive_of(store)
    check_binding(store.redis, store.keys, archive)
    if archive is None:
        return []
    # Imported here, because it needs SQLAlchemy.
    from stage5_ops.history.archive.moving.mover import Mover, Timing

    settings, name = resources.settings, resources.member
    with suppress(Unavailable):
        check_place(store, archive, settings, name)
    memory = StoreMemory(store.redis, settings.redis_url)
    mover = Mover(store, archive, name, Timing.of(settings), memory=memory)
    record = SettingsRecord.of_manager(settings)

    def follow_settings() -> bool:
        check_place(store, archive, settings, name)
        return mover.follow(SharedSettings(store, f"manager {name}", record))

    archiver = Archiver(mover, resources.clock)
    archiver.follow_settings = follow_settings
    restorer, work = NeedsRestorer(store, archive, memory), resources.waker.work
    return [
        work(ArchiveKeys(store.keys).queue).subscribe(
            archiver, archiver.scan_every, standalone_sleep=min(8, 2 * archiver.scan_every)
        ),
        work(restorer.work_key).subscribe(restorer),
    ]


def announce_features(manager: RegisteredProcess, services: Sequence[Service]) -> RegisteredProcess:
    """Let a task-manager announce the features of stage 5, and ARCHIVE only if it has an archive.

    It stops if that turns out to be another than the store's, because it was away at the start.
    """
    for service in services:
        if isinstance(service, Archiver):
            service.refused = manager.lost.set
            return manager.announcing(STAGE_5_FEATURES)
    return manager.announcing(STAGE_5_FEATURES - {ARCHIVE})
