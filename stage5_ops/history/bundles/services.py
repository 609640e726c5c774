"""The clean-up of bundles, which every task-manager with an archive runs."""

from collections.abc import Sequence

from common.process.service import Service
from common.startup.resources import Resources
from common.store.tasks import TaskStore
from stage5_ops.history.archive.handle import archive_of
from stage5_ops.history.bundles.cleanup import BundleCleanup


def manager_services(_resources: Resources, store: TaskStore) -> Sequence[Service]:
    """Return the clean-up; nothing without an archive."""
    archive = archive_of(store)
    return [BundleCleanup(store, archive)] if archive else []
