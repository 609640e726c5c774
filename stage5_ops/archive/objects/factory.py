"""Internal. Chooses the object store that the settings name."""

from pathlib import Path

from common.process.settings import Settings
from stage5_ops.archive.objects.folder import FolderStore
from stage5_ops.archive.objects.store import ObjectStore


def open_objects(settings: Settings) -> ObjectStore:
    """Return the store of DTS_ARCHIVE_FILES, without contacting it. Raises BadSetting."""
    return FolderStore(Path(settings.archive_files))
