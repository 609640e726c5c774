"""Internal. Errors about one object. They are `Unavailable`, so that no reader takes them for "no such task"."""

from common.domain.errors import Unready


class MissingObject(Unready):
    """The object store answers, but doesn't have this object."""

    @classmethod
    def named(cls, name: str, place: str) -> "MissingObject":
        return cls(f"the archive has no file {name} in {place}; check DTS_ARCHIVE_FILES, or restore it from a backup")


class DamagedObject(Unready):
    """An object is not as it was written."""
