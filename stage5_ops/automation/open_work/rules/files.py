"""Finds out whether the scripts in a job's `files` read TASK_SCHEDULED_AT."""

from common.store.tasks import TaskStore
from stage5_ops.history.bundles.store import BundleIndex


def files_read_time(store: TaskStore, bundle_id: str) -> bool:
    """Return whether a file of this bundle names TASK_SCHEDULED_AT. It needs no archive. Raises Unavailable."""
    return BundleIndex(store).reads_time(bundle_id)
