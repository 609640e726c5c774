"""Checks that an object store can be written, read, listed and cleaned."""

import secrets
from contextlib import suppress

from common.domain.errors import Unready
from stage5_ops.history.archive.objects.errors import DamagedObject, UnlistedObject
from stage5_ops.history.archive.objects.store import ObjectStore

PREFIX = "probes/"


def probe(objects: ObjectStore) -> None:
    """Write, read, list and delete a small object. Raises Unavailable."""
    name = f"{PREFIX}{secrets.token_hex(8)}"
    objects.put(name, name.encode())
    try:
        if objects.get(name) != name.encode():
            raise DamagedObject(f"{objects.place} returns other bytes than were written; check DTS_ARCHIVE_FILES")
        if not _is_listed(objects, name):
            raise UnlistedObject.at(objects.place)
    except Unready:
        with suppress(Unready):
            objects.delete([name])
        raise
    objects.delete([name])
    if _is_listed(objects, name):
        raise Unready(f"{objects.place} keeps files that were deleted; check that the key may delete them")


def _is_listed(objects: ObjectStore, name: str) -> bool:
    return name in [found.name for found in objects.list(PREFIX)]
