"""Errors about one object. They are `Unavailable`, so that no reader takes them for "no such task"."""

from common.domain.errors import Unready

BUCKET_IN_ENDPOINT = (
    "If the host in DTS_ARCHIVE_S3_ENDPOINT begins with the bucket's name, set DTS_ARCHIVE_S3_ADDRESSING=virtual. "
    "If its path names a bucket, move that path to DTS_ARCHIVE_FILES, right after s3://"
)
LINK_IN_FOLDER = (
    "If a folder in it is a symbolic link, put the real folder in its place. "
    "To use another disk, move all of it there, and set DTS_ARCHIVE_FILES"
)


class MissingObject(Unready):
    """The object store answers, but doesn't have this object."""

    @classmethod
    def named(cls, name: str, place: str) -> MissingObject:
        return cls(f"the archive has no file {name} in {place}; check DTS_ARCHIVE_FILES, or restore it from a backup")


class MissingFolder(MissingObject):
    """The whole folder of the object store is missing or empty. Its disk may not be mounted."""


class DamagedObject(Unready):
    """An object is not as it was written."""


class UnlistedObject(Unready):
    """The object store has an object, but leaves it out of its lists."""

    @classmethod
    def at(cls, place: str) -> UnlistedObject:
        advice = BUCKET_IN_ENDPOINT if place.startswith("s3://") else LINK_IN_FOLDER
        return cls(f"{place} stores files but does not list them, so backups and deletion fail. {advice}")
