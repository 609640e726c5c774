"""Lists the faults that people cause during a demo, so that the demo can distinguish them from crashes."""

import fcntl
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path


class ManualFaults:
    """A file in a demo's home with one line for each fault. Threads and processes may share it."""

    def __init__(self, home: Path) -> None:
        self._file = home / "manual-faults"

    def begin(self) -> None:
        """Create the file. In a home without it, nothing is recorded."""
        self._file.touch()

    @contextmanager
    def recording(self, member: str, state: str) -> Iterator[None]:
        """Record that the block changes a member, which is in this state now."""
        if not self._file.exists():
            yield
            return
        with self._file.open("a", encoding="utf-8") as file:
            fcntl.flock(file, fcntl.LOCK_SH)
            # Before the fault, because a claim may fail the moment it takes effect.
            file.write(f"{member} {state}\n")
            file.flush()
            yield

    def read(self) -> list[tuple[str, str]]:
        """Return the member of each fault and its state before, oldest first."""
        if not self._file.exists():
            return []
        words = self._file.read_text("utf-8").split()
        return list(zip(words[::2], words[1::2], strict=False))

    def wait(self) -> None:
        """Block until all faults that have begun have taken effect."""
        if self._file.exists():
            with self._file.open("a", encoding="utf-8") as file:
                fcntl.flock(file, fcntl.LOCK_EX)
