"""Internal. Gives the operations of a task-manager its limits for files, and watches the uploads."""

from collections.abc import Sequence

from common.process.service import Service
from common.startup.resources import Resources
from common.store.tasks import TaskStore
from stage5_ops.history.archive.handle import archive_of
from stage5_ops.history.artifacts.manager.lost_uploads import LostUploadScan
from stage5_ops.history.artifacts.manager.store import SETTINGS


def manager_services(resources: Resources, store: TaskStore) -> Sequence[Service]:
    """An abandoned upload needs no cleaning: it is recognized by its age, and deleted with its task."""
    SETTINGS[store] = resources.settings
    return [LostUploadScan(store, resources.settings.artifacts_wait, resources.clock)] if archive_of(store) else []
