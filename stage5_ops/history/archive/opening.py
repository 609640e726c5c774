"""Internal. Opens the archive that the settings name. Importing this module does not import SQLAlchemy."""

from dataclasses import dataclass
from typing import TYPE_CHECKING

from common.process.settings import Settings
from stage5_ops.history.archive.objects import ObjectStore, open_objects

if TYPE_CHECKING:
    from stage5_ops.history.archive.sql.database import ArchiveDatabase


@dataclass(frozen=True, slots=True)
class Archive:
    """The rows in SQL, and the objects that they name. Threads may share it."""

    tables: "ArchiveDatabase"
    objects: ObjectStore

    def close(self) -> None:
        self.tables.close()
        self.objects.close()


def open_archive(settings: Settings) -> Archive | None:
    """Return the archive, or None if the settings name none. Raises BadSetting.

    It connects on first use, so a task-manager also starts while the archive is away.
    """
    if not settings.archive_url:
        return None
    from stage5_ops.history.archive.sql.database import ArchiveDatabase

    objects = open_objects(settings)
    return Archive(ArchiveDatabase(settings.archive_url), objects)
