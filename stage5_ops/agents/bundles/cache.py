"""BundleCache: the packed bundles that an agent has used last."""

import logging
import os
import stat
import tempfile
import threading
import time
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path
from weakref import WeakValueDictionary

from dts_client.bundle_format import InvalidBundle
from stage5_ops.agents.bundles.copies import remove, unpack

log = logging.getLogger("dts.bundles")

MOST_BUNDLES = 1000
_PARTIAL = "partial."


class BundleCache:
    """Keeps at most `size` bytes in `folder`, beside running downloads. Thread-safe.

    Tasks of the agent's own user can write there, so a bundle is verified each time it is unpacked.
    Each project that is a `guest` on this machine has entries of its own.
    """

    def __init__(self, folder: Path, size: int) -> None:
        self.folder, self._size = folder, size
        self._lock = threading.Lock()
        self._download_locks: WeakValueDictionary[str, threading.Lock] = WeakValueDictionary()
        with suppress(OSError):
            for left_by_earlier_boot in folder.glob(f"{_PARTIAL}*"):
                remove(left_by_earlier_boot)

    def copy(self, bundle_id: str, work_dir: Path, guest: str = "") -> str | None:
        """Unpack a bundle into a new directory. Returns None if it is not cached, or damaged. Raises OSError."""
        path = self._path(bundle_id, guest)
        try:
            # Opening a named pipe would block.
            packed = open(path, "rb", opener=lambda name, flags: os.open(name, flags | os.O_NONBLOCK))  # noqa: SIM115
        except OSError:
            return None
        with packed:
            if not stat.S_ISREG(os.fstat(packed.fileno()).st_mode):
                return None
            try:
                _mark_used(packed.fileno())
                return unpack(bundle_id, packed, work_dir)
            except InvalidBundle as error:
                log.warning("%s is damaged, and will be downloaded again: %s", path, error)
                remove(path)
                return None

    def download_lock(self, bundle_id: str) -> threading.Lock:
        """Return the lock with which attempts avoid downloading one bundle at the same time."""
        with self._lock:
            return self._download_locks.setdefault(bundle_id, threading.Lock())

    def add(self, bundle_id: str, pieces: Iterable[bytes], work_dir: Path, guest: str = "") -> str:
        """Keep a bundle, and return its first copy. Raises InvalidBundle and OSError."""
        self.folder.mkdir(0o700, parents=True, exist_ok=True)
        descriptor, partial = tempfile.mkstemp(prefix=_PARTIAL, dir=self.folder)
        try:
            with os.fdopen(descriptor, "w+b") as packed:
                packed.writelines(pieces)
                packed.seek(0)
                _mark_used(descriptor)
                copy = unpack(bundle_id, packed, work_dir)
            # The copy is complete, also if somebody has just deleted the cache.
            with suppress(OSError):
                remove(self._path(bundle_id, guest))
                Path(partial).rename(self._path(bundle_id, guest))
        finally:
            remove(partial)
        self.shrink(self._size)
        return copy

    def shrink(self, size: int) -> None:
        """Delete the least recently used bundles, until at most `size` bytes are left."""
        found = []
        for path in self.folder.glob("*.gz"):
            with suppress(OSError):
                seen = path.lstat()
                found.append((seen.st_mtime_ns, seen.st_size, path))
        for newer, (_, bundle_size, path) in enumerate(sorted(found, reverse=True)):
            if bundle_size > size or newer >= MOST_BUNDLES:
                remove(path)
            else:
                size -= bundle_size

    def _path(self, bundle_id: str, guest: str) -> Path:
        return self.folder / ".".join(filter(None, (bundle_id.removeprefix("sha256:"), guest, "gz")))


def _mark_used(descriptor: int) -> None:
    # The clock of file systems is too coarse to order two uses.
    with suppress(OSError):
        os.utime(descriptor, ns=(now := time.time_ns(), now))
