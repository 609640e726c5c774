"""ReadWatch: finds out whether any process has opened or read a file, with Linux's inotify."""

import os
import struct
from pathlib import Path

READ, OPENED = 0x1, 0x20
"""The events IN_ACCESS and IN_OPEN."""
_EVENT = struct.Struct("iIII")
"""The watch, mask, cookie and length of an event."""


class ReadWatch:
    """Watches one file for one kind of event, until it is closed. Raises OSError."""

    def __init__(self, file: str | Path, event: int) -> None:
        import ctypes  # Most agents never need it.

        libc = ctypes.CDLL(None, use_errno=True)
        self._event = event
        self._handle = libc.inotify_init1(os.O_CLOEXEC | os.O_NONBLOCK)
        if self._handle < 0 or libc.inotify_add_watch(self._handle, os.fsencode(file), event) < 0:
            number = ctypes.get_errno()
            self.close()
            raise OSError(number, f"inotify: {os.strerror(number)}")

    def has_happened(self) -> bool:
        """Return whether the event has happened. Call it only once."""
        try:
            first = os.read(self._handle, _EVENT.size)
        except BlockingIOError:
            return False
        # The only other event is the last one, which reports that the file was deleted.
        return bool(_EVENT.unpack(first)[1] & self._event)

    def close(self) -> None:
        """Stop watching. Repeating the call is safe."""
        if self._handle >= 0:
            os.close(self._handle)
            self._handle = -1
