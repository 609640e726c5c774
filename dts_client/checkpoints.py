"""A task's progress: one line that people can watch, and that the next attempt gets back."""

import os
import re
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from datetime import datetime
from typing import Any

VARIABLE = "TASK_PROGRESS"
LONGEST = 1024
"""The longest value in bytes, without its line end."""
READ_BYTES = LONGEST + 8
"""Enough for the longest value with a byte order mark and a line end, and to see that a file has more."""
DROPPED = "progress-dropped"
"""The kind of the warning about a value that was not kept."""
FLAWS = {
    "too-long": "a progress value was dropped, because it has more than 1,024 bytes. Write a position, not the data",
    "lines": "a progress value was dropped, because it has several lines. Write one line, with `>` and not `>>`",
    "unfinished": "a progress value was dropped, because it has no line end. Write whole lines, as `echo` does",
    "not-text": "a progress value was dropped, because it is not text in UTF-8. Convert it with iconv or base64",
    "secret": "a progress value was dropped, because it contains a secret. Leave the secret out",
    "not-a-file": "$TASK_PROGRESS is not a readable, regular file of the task's user. Write to it with `>`",
}
"""The messages of that warning. None quotes the value, which may have a part of a secret."""

_NUMBER = r"(\d{1,3}(?:,\d{3}){1,5}|\d{1,18}(?:\.\d+)?)"
# A date like 10/12/2026 is not a fraction.
_LEADING = re.compile(rf"\s*{_NUMBER} ?(?:%|/ *{_NUMBER}(?![/\d]|[.,-]\d))", re.ASCII)


@dataclass(frozen=True, slots=True)
class TaskProgress:
    """The last value that a task has reported. `str` returns its text."""

    text: str
    attempt: int = 0
    """The attempt that wrote it."""
    updated_at: str = ""
    seconds_left: float | None = None
    """While that attempt runs: the estimated time from `updated_at` to its end."""

    def __str__(self) -> str:
        return self.text

    @property
    def fraction(self) -> float | None:
        """From 0 to 1 if the text begins like `30/200` or `15%`; otherwise None."""
        return fraction_of(self.text)

    def seconds_left_at(self, now: float) -> int | None:
        """Return the estimate at this time, in seconds since 1970; None if there is none, or it has passed."""
        if not self.seconds_left:
            return None
        passed = max(0.0, now - datetime.fromisoformat(self.updated_at).timestamp())
        left = round(self.seconds_left - passed)
        return left if left > 0 else None

    def document(self) -> dict[str, Any]:
        """Return it as the API shows it."""
        return {
            "text": self.text,
            "fraction": self.fraction,
            "secondsLeft": self.seconds_left,
            "attempt": self.attempt,
            "updatedAt": self.updated_at,
        }


def progress(value: str | int | None) -> None:
    """Report how far this task is, like "30/200 orders". Call it after the work that the value describes.

    It only writes a local file, and is thread-safe. With None, or outside of a task, it does nothing. Raises OSError.
    """
    if value is None:
        return
    line = str(value).rstrip("\r\n")
    if (path := os.environ.get(VARIABLE)) and line.strip():
        _overwrite(path, f"{line}\n".encode(errors="surrogatepass"))


def last_progress() -> str | None:
    """Return the last value of this task, which at first is that of an earlier attempt; None if there is none."""
    if path := os.environ.get(VARIABLE):
        with suppress(FileNotFoundError, BadProgress), _locked(path, os.O_RDONLY) as file:
            return parse_value(os.read(file, READ_BYTES)) or None
    return None


def _overwrite(path: str, data: bytes) -> None:
    """Emptying or replacing the file would make ext4 write to the disk each time."""
    with _locked(path, os.O_RDWR | os.O_CREAT) as file:
        size = os.fstat(file).st_size
        # With this padding, the value is valid even if the process is killed before the next line.
        os.write(file, data.ljust(size, b"\n"))
        if size > len(data):
            os.ftruncate(file, len(data))


@contextmanager
def _locked(path: str, flags: int) -> Iterator[int]:
    """Open and lock the file, so that nobody reads a mix of two values."""
    file = os.open(path, flags | getattr(os, "O_BINARY", 0), 0o666)
    try:
        _set_lock(file, locked=True)
        yield file
    finally:
        # A child that another thread has just forked would keep the lock.
        _set_lock(file, locked=False)
        os.close(file)


def _set_lock(file: int, *, locked: bool) -> None:
    # Windows lacks this module, and runs only the test mode.
    with suppress(ImportError):
        import fcntl

        fcntl.flock(file, fcntl.LOCK_EX if locked else fcntl.LOCK_UN)


class BadProgress(ValueError):
    """A value can't be kept. The error's text is a key of FLAWS."""


def parse_value(data: bytes) -> str:
    """Return the value in the first READ_BYTES of the file; '' if it is empty. Raises BadProgress."""
    line = data.removeprefix(b"\xef\xbb\xbf").rstrip(b"\r\n")
    if not line.strip():
        return ""
    if b"\n" in line:
        raise BadProgress("lines")
    if len(line) > LONGEST:
        raise BadProgress("too-long")
    if not data.endswith(b"\n"):
        raise BadProgress("unfinished")
    if b"\0" not in line:
        with suppress(UnicodeDecodeError):
            return line.decode()
    raise BadProgress("not-text")


def fraction_of(text: str) -> float | None:
    """See TaskProgress.fraction."""
    if not (found := _LEADING.match(text)):
        return None
    done = float(found[1].replace(",", ""))
    total = float((found[2] or "100").replace(",", ""))
    return done / total if total and done <= total else None


def read_progress(document: Mapping[str, Any] | None) -> TaskProgress | None:
    """Read the field `progress` of a task or step."""
    if not document:
        return None
    return TaskProgress(document["text"], document["attempt"], document["updatedAt"], document["secondsLeft"])
