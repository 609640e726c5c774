"""The archive's object store, a folder or S3, and the format of archived output."""

from stage5_ops.history.archive.objects.errors import DamagedObject, MissingObject
from stage5_ops.history.archive.objects.factory import open_objects
from stage5_ops.history.archive.objects.names import task_prefix
from stage5_ops.history.archive.objects.output import StoredOutput, pack_output, read_output
from stage5_ops.history.archive.objects.store import ObjectInfo, ObjectStore

__all__ = [
    "DamagedObject",
    "MissingObject",
    "ObjectInfo",
    "ObjectStore",
    "StoredOutput",
    "open_objects",
    "pack_output",
    "read_output",
    "task_prefix",
]
