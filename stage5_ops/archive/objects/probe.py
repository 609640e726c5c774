"""Internal. Checks that an object store can be written, read and cleaned."""

import secrets

from stage5_ops.archive.objects.errors import DamagedObject
from stage5_ops.archive.objects.store import ObjectStore


def probe(objects: ObjectStore) -> None:
    """Write, read and delete a small object. Raises Unavailable."""
    name = f"probe-{secrets.token_hex(8)}"
    objects.put(name, name.encode())
    found = objects.get(name)
    objects.delete([name])
    if found != name.encode():
        raise DamagedObject(f"{objects.place} returns other bytes than were written; check DTS_ARCHIVE_FILES")
