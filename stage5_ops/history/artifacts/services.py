"""Internal. The background service that watches the uploads of files."""

from collections.abc import Sequence

from common.process.service import Service
from common.startup.resources import Resources
from common.store.tasks import TaskStore
from stage5_ops.history.archive.handle import archive_of
from stage5_ops.history.artifacts.manager.lost_uploads import LostUploadScan


def manager_services(resources: Resources, store: TaskStore) -> Sequence[Service]:
    """An abandoned upload needs no cleaning: it is recognized by its age, and deleted with its task."""
    return [LostUploadScan(store, resources.settings.artifacts_wait, resources.clock)] if archive_of(store) else []
