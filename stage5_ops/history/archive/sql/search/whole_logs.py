"""Searches whole logs, one piece at a time."""

import codecs
from collections.abc import Callable, Iterator
from dataclasses import dataclass

from stage5_ops.history.archive.sql.records import ArchivedOutput, ListEntry
from stage5_ops.history.archive.sql.search.excerpts import plain_text, without_surrogates
from stage5_ops.history.archive.sql.search.search_text import MatchingLine, matching_line

PIECE = 1024 * 1024
"""How many bytes are read at once: a multiple of the blocks of archived output."""
OVERLAP = 16 * 1024
"""How many characters of an unfinished line are searched again with the next piece. Colours can make a text long."""

ReadRange = Callable[[int, int], bytes]
"""Returns the bytes [start:end] of a log."""


@dataclass(frozen=True, slots=True)
class CandidateLog:
    """The log of an archived attempt that may contain the text."""

    attempt: int
    excerpt: str
    """'' if it lacks a word of the text."""
    whole: ArchivedOutput | None
    """The log to read, if the excerpt has only a part of it."""


@dataclass(frozen=True, slots=True)
class Candidate:
    """An archived task with the logs that may contain the text, the latest first."""

    entry: ListEntry
    encoding: str
    logs: tuple[CandidateLog, ...]


def search_log(wanted: str, size: int, read: ReadRange, encoding: str, attempt: int) -> MatchingLine | None:
    """Return the last line that contains `wanted` in a log of `size` bytes, or None. The encoding '' is UTF-8."""
    found, unfinished = None, ""
    for piece in _decoded_pieces(size, read, encoding or "utf-8"):
        text = unfinished + piece
        found = matching_line(wanted, plain_text(text), attempt) or found
        unfinished = text[-OVERLAP:].rpartition("\n")[2]
    return found


def _decoded_pieces(size: int, read: ReadRange, encoding: str) -> Iterator[str]:
    decoder = None
    for start in range(0, size, PIECE):
        end = min(start + PIECE, size)
        data = read(start, end)
        try:
            decoder = decoder or _decoder(encoding, data)
            text = decoder.decode(data, end == size)
        except LookupError, UnicodeError:
            decoder = _decoder("utf-8", data)
            text = decoder.decode(data, end == size)
        yield text if encoding == "utf-8" else without_surrogates(text)


def _decoder(encoding: str, beginning: bytes) -> codecs.IncrementalDecoder:
    name = codecs.lookup(encoding).name
    marks = codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE, codecs.BOM_UTF32_BE
    if name in ("utf-16", "utf-32") and not beginning.startswith(marks):
        # Unlike bytes.decode, these decoders refuse a text without a byte order mark.
        name += "-le"
    return codecs.getincrementaldecoder(name)("replace")
