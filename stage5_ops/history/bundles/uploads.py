"""BundleUploads: collects the pieces of a bundle in the object store, and verifies it with the last one."""

import hashlib
import io
import re
from contextlib import suppress
from dataclasses import dataclass

from common.domain.errors import Unavailable
from common.process.failpoints import failpoint
from dts_client.bundle_format import ID, MAX_PACKED, InvalidBundle, Reader
from stage5_ops.base.agent_api.artifact_protocol import PIECE
from stage5_ops.history.archive.objects import MissingObject, ObjectStore
from stage5_ops.history.archive.objects.names import UPLOADS
from stage5_ops.history.archive.reading.guard import Guard
from stage5_ops.history.bundles.ownership import may_read, owner_for
from stage5_ops.history.bundles.scheduled_time import reads_time
from stage5_ops.history.bundles.store import BundleIndex, BundleObject


@dataclass(frozen=True, slots=True)
class Upload:
    """A packed bundle as its sender describes it. Raises InvalidBundle."""

    bundle_id: str
    sha256: str
    size: int
    projects: frozenset[str] | None = None
    """Those of its sender; None for the whole server."""

    def __post_init__(self) -> None:
        if not (re.fullmatch(ID, self.bundle_id) and re.fullmatch(ID, f"sha256:{self.sha256}")):
            raise InvalidBundle("the bundle's id and packedSha256 must each have 64 lower-case hex digits")
        if not 0 < self.size <= MAX_PACKED:
            raise InvalidBundle(f"packedSize: must be between 1 byte and {MAX_PACKED >> 20} MiB; leave large data out")

    @property
    def prefix(self) -> str:
        """Of its pieces. Two clients may pack the same files differently, and their pieces must not mix."""
        # With the pieces of another project, the last one would be enough to get its files.
        sender = (
            "" if self.projects is None else f"-{hashlib.sha256(owner_for(self.projects).encode()).hexdigest()[:32]}"
        )
        return f"{UPLOADS}{self.bundle_id.removeprefix('sha256:')}-{self.sha256}-{self.size}{sender}/"


def is_intact(objects: ObjectStore, stored: BundleObject) -> bool:
    """Read a bundle's object, and return whether it is as it was written. Raises Unavailable."""
    digest = hashlib.sha256()
    with suppress(MissingObject):
        for chunk in objects.stream(stored.name):
            digest.update(chunk)
    return digest.hexdigest() == stored.sha256


class BundleUploads:
    """Thread-safe; raises InvalidBundle and Unavailable. Each request can be repeated, at any task-manager."""

    def __init__(self, index: BundleIndex, objects: ObjectStore) -> None:
        self._index, self._objects, self._guard = index, objects, Guard("the archive's object store")

    def append(self, upload: Upload, offset: int, data: bytes) -> int:
        """Store a piece if it is the next one. Returns the next offset, or the upload's size if it is complete."""
        if may_read(self._index, upload.bundle_id, upload.projects) and self._claim_stored(upload):
            return upload.size
        expected = self._next_offset(upload)
        if not data or offset != expected:
            return expected
        if len(data) != (length := min(PIECE, upload.size - offset)):
            raise InvalidBundle(f"dataBase64: this piece must have {length:,} bytes, not {len(data):,}")
        if offset + length < upload.size:
            self._objects.put(f"{upload.prefix}{offset}", data)
            return offset + length
        try:
            earlier = (self._objects.get(f"{upload.prefix}{at}") for at in range(0, offset, PIECE))
            packed = b"".join([*earlier, data])
        except MissingObject:
            # Another client has finished the same upload.
            return self.append(upload, 0, b"")
        self._finish(upload, packed)
        return upload.size

    def _claim_stored(self, upload: Upload) -> bool:
        """Make the sender an owner, and return whether the bundle is intact. If not, its upload repairs it."""
        bundle_id, owner = upload.bundle_id, owner_for(upload.projects)
        if self._index.claim([bundle_id], owner) or not (stored := self._index.get(bundle_id)):
            return False
        try:
            return self._guard.call(lambda: is_intact(self._objects, stored))
        except Unavailable:
            # Unchanged files can be used while the archive is unavailable.
            return stored.name not in self._index.lost()

    def _next_offset(self, upload: Upload) -> int:
        # The last piece is never stored.
        names = {piece.name for piece in self._objects.list(upload.prefix)}
        return next(at for at in range(0, upload.size, PIECE) if f"{upload.prefix}{at}" not in names)

    def _finish(self, upload: Upload, packed: bytes) -> None:
        try:
            if hashlib.sha256(packed).hexdigest() != upload.sha256:
                raise InvalidBundle("packedSha256: does not match the pieces; send them again")
            is_timed = reads_time(Reader(upload.bundle_id, io.BytesIO(packed)))
        except InvalidBundle:
            self._objects.delete_prefix(upload.prefix)
            raise
        if is_timed:
            self._index.note_reads_time(upload.bundle_id)
        # Replacing the object would break the downloads of another project that has the same files.
        if not self._claim_stored(upload):
            stored = BundleObject.new(upload.bundle_id, upload.sha256, upload.size)
            self._objects.put(stored.name, packed)
            failpoint("bundle-written")
            # Jobs may name a bundle that is stored already, so their rules are left to the search for old bundles.
            if not self._index.get(upload.bundle_id):
                self._index.note_searched(upload.bundle_id)
            self._index.add(stored)
            self._index.claim([upload.bundle_id], owner_for(upload.projects))
        self._objects.delete_prefix(upload.prefix)
