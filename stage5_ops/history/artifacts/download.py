"""Reads one file through the operations, a piece at a time."""

import hashlib
from collections.abc import Iterator

from common.features.operations.declarations import retry_once
from stage5_ops.history.archive.objects import DamagedObject
from stage5_ops.history.artifacts.documents import LocatedArtifact
from stage5_ops.history.artifacts.operations import StoreArtifacts


def file_pieces(service: StoreArtifacts, task_id: str, file: LocatedArtifact) -> Iterator[bytes]:
    """Yield the content of a complete file from `artifact`. Raises Unavailable.

    If the checksum is wrong, it raises instead of yielding the last piece. So no client takes such a file for whole.
    """
    offset, end, digest = file["offset"], file["offset"] + file["size"], hashlib.sha256()
    while offset < end:
        data = retry_once(lambda: service.artifact_data(task_id, file["attempt"], offset, end))  # noqa: B023
        digest.update(data)
        offset += len(data)
        if not data or (offset >= end and digest.hexdigest() != file["sha256"]):
            raise DamagedObject(f"the file {file['path']!r} of task {task_id} is damaged; restore it from a backup")
        yield data
