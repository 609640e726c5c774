"""The format of a bundle, for client, server and agent.

A bundle is one gzip stream: a line of JSON that lists the files, then their contents in that order. Its id is the
hash of that line, so it depends only on paths, executable bits and contents. The format has no links and no owners.
"""

import gzip
import hashlib
import io
import json
import re
import zlib
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import IO, NamedTuple

from dts_client.errors import Rejected

ID = r"sha256:[0-9a-f]{64}"
MAX_PACKED, MAX_UNPACKED, MAX_FILES = 64 << 20, 256 << 20, 10_000
_LONGEST_PATH, _LONGEST_NAME, _DEEPEST = 1024, 255, 64
_LONGEST_LIST, _CHUNK = 4 << 20, 1 << 20
_FORBIDDEN = re.compile(r"[\x00-\x1f\x7f\\\ud800-\udfff]")


class InvalidBundle(Rejected):
    """Files can't be packed, or a bundle is not what its id says."""


class Entry(NamedTuple):
    """A file of a bundle."""

    path: str
    size: int
    sha256: str
    executable: bool


def bundle_id(entries: Sequence[Entry]) -> str:
    """Return the id of the bundle with these files, which are sorted. Raises InvalidBundle."""
    return f"sha256:{hashlib.sha256(_list_line(entries)).hexdigest()}"


def pack(entries: Sequence[Entry], read: Callable[[Entry], bytes]) -> bytes:
    """Return the bundle with these files, which are sorted. Raises InvalidBundle."""
    packed = io.BytesIO()
    with gzip.GzipFile(fileobj=packed, mode="wb", compresslevel=6, mtime=0) as stream:
        stream.write(_list_line(entries))
        for entry in entries:
            if hashlib.sha256(data := read(entry)).hexdigest() != entry.sha256:
                raise InvalidBundle(f"{entry.path} changed while it was packed; try again")
            stream.write(data)
    if packed.tell() > MAX_PACKED:
        raise _too_large(entries, f"{MAX_PACKED >> 20} MiB packed")
    return packed.getvalue()


class Reader:
    """Unpacks an untrusted bundle, and never more of it than its list names. Raises InvalidBundle."""

    def __init__(self, expected_id: str, packed: IO[bytes]) -> None:
        self._stream = gzip.GzipFile(fileobj=packed, mode="rb")
        line = _unpacked(self._stream.readline, _LONGEST_LIST)
        try:
            self.entries = [Entry(str(row[0]), int(row[1]), str(row[2]), bool(row[3])) for row in json.loads(line)]
        except (ValueError, TypeError, LookupError, OverflowError, RecursionError):
            raise InvalidBundle("the bundle does not begin with a list of files") from None
        if bundle_id(self.entries) != expected_id:
            raise InvalidBundle("the bundle's list of files does not match its id")

    def files(self) -> Iterator[tuple[Entry, Iterator[bytes]]]:
        """Yield each file with its content. A content is verified at its end, whether or not the caller reads it."""
        for entry in self.entries:
            content = self._content(entry)
            yield entry, content
            for _ in content:
                pass
        if _unpacked(self._stream.read, 1):
            raise InvalidBundle("the bundle contains more data than its list of files declares")

    def _content(self, entry: Entry) -> Iterator[bytes]:
        digest, left = hashlib.sha256(), entry.size
        while left and (chunk := _unpacked(self._stream.read, min(left, _CHUNK))):
            digest.update(chunk)
            left -= len(chunk)
            yield chunk
        if left or digest.hexdigest() != entry.sha256:
            raise InvalidBundle(f"{entry.path} does not match the bundle's list of files")


def _unpacked(read: Callable[[int], bytes], size: int) -> bytes:
    try:
        return read(size)
    except (gzip.BadGzipFile, EOFError, zlib.error):
        raise InvalidBundle("the bundle is damaged or incomplete") from None


def _list_line(entries: Sequence[Entry]) -> bytes:
    if len(entries) > MAX_FILES:
        raise InvalidBundle(f"{entries[MAX_FILES].path!r}: a bundle has at most {MAX_FILES:,} files; name fewer")
    _check_paths(entry.path for entry in entries)
    if any(entry.size < 0 for entry in entries):
        raise InvalidBundle("the bundle lists a negative size")
    if sum(entry.size for entry in entries) > MAX_UNPACKED:
        raise _too_large(entries, f"{MAX_UNPACKED >> 20} MiB")
    line = json.dumps(entries, ensure_ascii=False, separators=(",", ":")).encode(errors="replace") + b"\n"
    if len(line) > _LONGEST_LIST:
        raise InvalidBundle("the total length of the file paths is too large; name fewer files")
    return line


def _check_paths(paths: Iterable[str]) -> None:
    seen, last = set[str](), ""
    for path in paths:
        names = path.split("/")
        if _FORBIDDEN.search(path) or {"", ".", ".."} & set(names):
            raise InvalidBundle(
                f"{path[:200]!r} must be a relative UTF-8 path without `..`, `\\` or control characters"
            )
        longest = max(len(name.encode()) for name in names)
        if len(path.encode()) > _LONGEST_PATH or longest > _LONGEST_NAME or len(names) > _DEEPEST:
            raise InvalidBundle(f"{path[:200]!r} is too long or too deep; rename it")
        if path <= last or any("/".join(names[:depth]) in seen for depth in range(1, len(names))):
            raise InvalidBundle(f"{path!r} is listed twice, out of order, or below a file")
        seen.add(last := path)


def _too_large(entries: Sequence[Entry], limit: str) -> InvalidBundle:
    largest = max(entries, key=lambda entry: entry.size)
    return InvalidBundle(
        f"the files are larger than {limit}; the largest is {largest.path} with {largest.size:,} bytes. "
        "Leave large data out, and let the task download it"
    )
