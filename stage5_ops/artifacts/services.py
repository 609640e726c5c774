"""Internal. Gives the operations of a task-manager its limits for files. They need no background service."""

from collections.abc import Sequence

from common.process.resources import Resources
from common.process.service import Service
from common.store.tasks import TaskStore
from stage5_ops.artifacts.manager.store import SETTINGS


def manager_services(resources: Resources, store: TaskStore) -> Sequence[Service]:
    """An abandoned upload needs no cleaning: it is recognized by its age, and deleted with its task."""
    SETTINGS[store] = resources.settings
    return []
