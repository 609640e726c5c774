"""A task's output. If it exceeds `output_limit`, its beginning and its end are kept, and the middle is only counted.

The result is the attempt's log: the head, which is streamed while the task runs; then, added at the end, a line that
marks the cut; then the tail. The original bytes are kept, in any encoding, and passed on as text in which bytes that
are not UTF-8 are escaped (see as_text). Until the end, the tail is published apart from the log, as the live tail.
"""

import re
import threading
from codecs import getincrementaldecoder
from typing import NamedTuple

from common.text.error_line import SEARCHED, error_line, quoted_lines
from dts_client.text import encoding_of_parts

_TRUNCATION_MARKER = re.compile(rb"\n(?:\.\.\.|\xe2\x80\xa6) ([\d,]+) bytes cut by dts (?:\.\.\.|\xe2\x80\xa6)\n")
"""Stored logs can also have the mark with an ellipsis in place of the three dots."""
MARK_WITHIN = 80
"""How many bytes to search for a mark. It begins at most 16 bytes before the middle of the limit."""
EXCERPT_HEAD = 1024
"""The size of an excerpt's beginning, in bytes."""
EXCERPT_TAIL = 3072
"""The size of an excerpt's end, in bytes."""
_MAX_ERROR_LINE_BYTES = 800
"""How much an excerpt keeps of the lines that `error_line` quotes."""
_MAX_UTF8_BYTES = 4
"""The size of the longest UTF-8 character."""
LAST_POSITION = 10**15 - 1
"""The largest position in an output. The numbers of Lua and JavaScript are exact up to here."""
LINE_WITHIN = 1024
"""How many bytes are left out at most, so that output after a gap begins with a whole line."""


class TailPart(NamedTuple):
    """Output beyond the head. `text` (see as_text) begins at this `position` in all bytes that were printed."""

    position: int
    text: str

    @property
    def end(self) -> int:
        """The position of the next part."""
        return self.position + len(as_bytes(self.text))


class TaskOutput:
    """A contracts.Output for one attempt. One thread may write while another drains. Never blocks.

    `limit` is the size of the stored log in bytes: half for the head, the rest for the tail. The line that marks the
    cut is not counted. Drained parts of the head are freed, so memory stays below about half of `limit` if the
    output is drained regularly.

    While the task runs, call `drain()` regularly and publish the returned text. After the executor has
    returned, publish `finish()`. Together, these parts are the log.
    """

    def __init__(self, limit: int, *, encoding: str = "") -> None:
        """Keep up to `limit` bytes of output: its beginning (the head) and, if there is more, its end (the tail)."""
        self._lock = threading.Lock()
        self._limit = limit
        self._encoding = encoding
        self._excerpt_start = bytearray()
        """A copy of the first KiB, for excerpts."""
        self._head = bytearray()
        """The part of the head that is still in memory. Older bytes are freed after they have been published."""
        self._evicted_head_bytes = 0
        """How many bytes of the head were published, and then removed from memory."""
        self._published_head_bytes = 0
        """How many bytes of the head `drain` has returned. This never splits a character."""
        self._tail: _Ring | None = None
        """Created when the head is full."""
        self._total = 0

    @property
    def total(self) -> int:
        """The number of bytes written so far, including those that were not kept."""
        return self._total

    def write(self, data: bytes) -> None:
        """Append output: to the head of the log until that is full, and then to the tail, a ring buffer."""
        with self._lock:
            self._total += len(data)
            if self._tail is None:
                data = self._fill_head(data)
            # Not `else`: `_fill_head` creates the tail when the head overflows.
            if self._tail is not None:
                self._tail.write(data)

    def drain(self) -> tuple[int, str]:
        """Return new text of the head since the last call, which may be empty, and its byte offset in the log."""
        with self._lock:
            offset = self._published_head_bytes
            data = self._undrained()
            if self._tail is None:
                # The rest of the last character may still be written.
                data = _trim_partial_end(data)
            self._published_head_bytes += len(data)
            self._free_drained_head()
            return offset, as_text(data)

    def full_head(self) -> int:
        """Return the length of the head if more output has followed it and all of it was drained; otherwise 0."""
        with self._lock:
            head_is_full = self._tail is not None
            if head_is_full and self._published_head_bytes == self._head_length():
                return self._published_head_bytes
            return 0

    def newest(self, position: int, most: int, otherwise: int) -> TailPart:
        """Return the tail from `position` on.

        If that is more than `most` bytes, or more than the tail keeps, return only the last `otherwise` bytes.
        """
        with self._lock:
            if self._tail is None:
                return TailPart(position, "")
            count = self._total - position
            if count > min(most, self._tail.size):
                count = min(count, otherwise)
            data = self._tail.last(count)
            return TailPart(self._total - len(data), as_text(data))

    def before(self, position: int, most: int) -> TailPart:
        """Return up to `most` bytes of the tail that end at `position`."""
        with self._lock:
            if self._tail is None:
                return TailPart(position, "")
            # The position of the tail's oldest byte: after the head, and after the bytes that were overwritten.
            oldest = self._limit - self._tail.size + self._tail.lost
            start = max(oldest, position - most)
            if start >= position:
                return TailPart(position, "")
            from_start = self._tail.last(self._total - start)
            return TailPart(start, as_text(from_start[: position - start]))

    def finish(self) -> tuple[int, str]:
        """Return the rest of the log after the last `drain`, as offset and text. Can be called repeatedly.

        If the middle of the output was dropped, a line between head and tail says how many bytes are missing.
        """
        with self._lock:
            if self._tail is None:
                return self._published_head_bytes, as_text(self._undrained())
            dropped_bytes, tail = self._read_tail()
            mark = truncation_marker(dropped_bytes) if dropped_bytes else ""
            return self._published_head_bytes, as_text(self._undrained()) + mark + as_text(tail)

    def excerpt(self, encoding: str = "") -> str:
        """Return up to about 4 KiB of the output as text. Of a longer output, the middle is replaced with a marker.

        The excerpt then has the first KiB and the last three. An empty `encoding` means the byte order mark, or else
        UTF-8. Invalid bytes are replaced.
        """
        with self._lock:
            encoding = self._encoding_or_utf8(encoding)
            is_short = self._tail is None and self._total <= EXCERPT_HEAD
            if is_short:
                return decoded_part(bytes(self._excerpt_start), encoding, last=True)[0]
            # A log that exceeds its size limit is kept as: head, dropped bytes, tail.
            # The excerpt is smaller still: the `beginning` and the `end` of what is kept.
            dropped_bytes, tail = self._read_tail()
            kept_bytes = self._head_length() + len(tail)
            beginning = bytes(self._excerpt_start)
            end = self._last_kept_bytes(EXCERPT_TAIL, tail, has_cut=dropped_bytes > 0)
        fits_in_excerpt = not dropped_bytes and kept_bytes <= EXCERPT_HEAD + EXCERPT_TAIL
        if fits_in_excerpt:
            # The beginning and the end may share bytes, which must appear only once.
            overlap = max(0, len(beginning) + len(end) - kept_bytes)
            return decoded_part(beginning + end[overlap:], encoding, last=True)[0]
        beginning = _trim_partial_end(beginning)
        end = from_character_start(end, kept_bytes + dropped_bytes - len(end), encoding)
        marker = truncation_marker(kept_bytes + dropped_bytes - len(beginning) - len(end))
        return decoded_part(beginning, encoding, last=True)[0] + marker + end.decode(encoding, "replace")

    def failure_excerpt(self, encoding: str = "") -> str:
        """Return an excerpt that also has the lines that `error_line` quotes, even above a long stack trace.

        If `excerpt` lacks them, they replace a part of the first KiB, each between two marks.
        """
        excerpt = self.excerpt(encoding)
        if self._total <= EXCERPT_HEAD + EXCERPT_TAIL:
            return excerpt
        encoding = self._encoding_or_utf8(encoding)
        # The search splits lines at the byte of a newline, which would cut the characters of these encodings.
        is_utf_16_or_32 = _encode_without_bom("\n", encoding) != b"\n"
        if is_utf_16_or_32:
            return excerpt
        lines = self._last_lines()
        texts = [line.decode(encoding, "replace") for line in lines]
        indexes = sorted(set(quoted_lines(texts)))
        missing = [index for index in indexes if len(b"\n".join(lines[index:])) >= EXCERPT_TAIL]
        if not missing or error_line("\n".join(texts)) == error_line(excerpt):
            return excerpt
        return self._excerpt_with(lines, missing).decode(encoding, "replace")

    def _encoding_or_utf8(self, declared: str) -> str:
        return encoding_of_parts(bytes(self._excerpt_start[:4]), declared) or "utf-8"

    def _excerpt_with(self, lines: list[bytes], indexes: list[int]) -> bytes:
        """Return the beginning, the chosen ones of the last `lines`, and the end, with marks between them."""
        by_position = {}
        for index in indexes:
            rest = b"\n".join(lines[index:])
            line = _trim_partial_end(lines[index][: _MAX_ERROR_LINE_BYTES // len(indexes)])
            by_position[self._total - len(rest)] = line
        max_first_bytes = EXCERPT_HEAD - sum(MARK_WITHIN + len(part) for part in by_position.values())
        last = _trim_partial_start(rest[len(line) :][-EXCERPT_TAIL:])
        by_position[self._total - len(last)] = last
        excerpt = _trim_partial_end(bytes(self._excerpt_start[: min(max_first_bytes, *by_position)]))
        end = len(excerpt)
        for position, part in by_position.items():
            excerpt += truncation_marker(position - end).encode() + part
            end = position + len(part)
        return excerpt

    def _last_lines(self) -> list[bytes]:
        """Return the lines in which `failure_excerpt` searches for the error.

        These are the whole lines in the last SEARCHED bytes that are kept, or one empty line.
        """
        with self._lock:
            dropped_bytes, tail = self._read_tail()
            end = self._last_kept_bytes(SEARCHED, tail, has_cut=dropped_bytes > 0)
        if len(end) < self._total:
            # The first line may be incomplete.
            _, _, end = end.partition(b"\n")
        return end.split(b"\n")

    def _last_kept_bytes(self, count: int, tail: bytes, *, has_cut: bool) -> bytes:
        """Return up to `count` bytes from the end of the output. They include the head only if no cut follows it."""
        from_tail = tail[-count:]
        if has_cut:
            return from_tail
        from_head = bytes(self._head[-count:])
        return (from_head + from_tail)[-count:]

    def _head_length(self) -> int:
        """Return the length of the head, including the bytes that were freed."""
        return self._evicted_head_bytes + len(self._head)

    def _undrained(self) -> bytes:
        """Return the bytes of the head that `drain` has not returned yet."""
        return bytes(self._head[self._published_head_bytes - self._evicted_head_bytes :])

    def _free_drained_head(self) -> None:
        """Free the drained part of the head, except for the last SEARCHED bytes, which `failure_excerpt` reads."""
        freeable = min(self._published_head_bytes - self._evicted_head_bytes, len(self._head) - SEARCHED)
        if freeable > 0:
            del self._head[:freeable]
            self._evicted_head_bytes += freeable

    def _fill_head(self, data: bytes) -> bytes:
        """Add data to the head, the first half of the log, until it is full. Returns the rest, for the tail."""
        head_limit = self._limit // 2
        # Bytes that were published and evicted from memory still count towards the limit.
        free_bytes = head_limit - self._evicted_head_bytes - len(self._head)
        taken = data[:free_bytes]
        # Keep a separate copy of the first KiB for excerpts.
        if len(self._excerpt_start) < EXCERPT_HEAD:
            self._excerpt_start += taken[: EXCERPT_HEAD - len(self._excerpt_start)]
        self._head += taken
        if len(data) <= free_bytes:
            return b""
        # The head must not split a character: an incomplete one belongs to the tail.
        end_of_head = len(self._head) - _incomplete_length(self._head)
        partial_character = bytes(self._head[end_of_head:])
        del self._head[end_of_head:]
        self._tail = _Ring(self._limit - self._head_length())
        return partial_character + data[free_bytes:]

    def _read_tail(self) -> tuple[int, bytes]:
        """Return how many bytes were dropped between head and tail, and the tail."""
        if self._tail is None:
            return 0, b""
        raw = self._tail.last(self._tail.size)
        lost = self._tail.lost
        if not lost:
            return 0, raw
        partial_length = len(raw) - len(_trim_partial_start(raw))
        cut = lost + partial_length
        # The mark must not shift the characters of UTF-16 and UTF-32. So cut more bytes until the tail is aligned.
        code_unit = len(_encode_without_bom("\n", self._encoding_or_utf8(self._encoding)))
        while (len(truncation_marker(cut)) - cut) % code_unit:
            cut += 1
        return cut, raw[cut - lost :]


class _Ring:
    """A ring buffer with the last `size` bytes, and a count of those before them."""

    def __init__(self, size: int) -> None:
        self.size = size
        self.lost = 0
        self._bytes = bytearray()
        self._next = 0
        """The position of the next byte once the ring is full."""

    def write(self, data: bytes) -> None:
        view = memoryview(data)
        if free_bytes := self.size - len(self._bytes):
            self._bytes += view[:free_bytes]
            view = view[free_bytes:]
        # The ring is full now, so each further byte replaces an old one.
        self.lost += len(view)
        view = view[-self.size :]
        before_end = min(self.size - self._next, len(view))
        with memoryview(self._bytes) as ring:
            ring[self._next : self._next + before_end] = view[:before_end]
            ring[: len(view) - before_end] = view[before_end:]
        self._next = (self._next + len(view)) % self.size

    def last(self, count: int) -> bytes:
        """Return up to `count` of the newest bytes, oldest first."""
        newer_start = max(0, self._next - count)
        newer = self._bytes[newer_start : self._next]
        # The remaining bytes were written before the ring wrapped around, so they are at the end of the buffer.
        remaining = count - len(newer)
        older_start = max(self._next, len(self._bytes) - remaining)
        older = self._bytes[older_start:]
        return bytes(older + newer)


def _incomplete_length(data: bytes | bytearray) -> int:
    """Return the length of an incomplete UTF-8 character at the end."""
    for length in range(1, min(_MAX_UTF8_BYTES, len(data) + 1)):
        byte = data[-length]
        if _is_continuation_byte(byte):
            continue
        is_incomplete = length < _character_width(byte)
        return length if is_incomplete else 0
    return 0


def _is_continuation_byte(byte: int) -> bool:
    """Return whether this is the second, third or fourth byte of a UTF-8 character."""
    return byte & 0b1100_0000 == 0b1000_0000


def _character_width(first_byte: int) -> int:
    """Return the length in bytes of the UTF-8 character that begins with this byte."""
    if first_byte >= 0xF0:
        return 4
    if first_byte >= 0xE0:
        return 3
    if first_byte >= 0xC2:
        return 2
    return 1


def _trim_partial_end(raw: bytes) -> bytes:
    """Remove an incomplete character at the end."""
    return raw[: len(raw) - _incomplete_length(raw)]


def _trim_partial_start(raw: bytes) -> bytes:
    """Remove the rest of a character at the beginning whose first byte was cut off."""
    start = 0
    for byte in raw[: _MAX_UTF8_BYTES - 1]:
        if not _is_continuation_byte(byte):
            break
        start += 1
    return raw[start:]


def from_character_start(data: bytes, position: int, encoding: str = "") -> bytes:
    """Remove the rest of a character from output that begins at this position."""
    code_unit = len(_encode_without_bom("\n", encoding))
    return data[-position % code_unit :] if code_unit > 1 else _trim_partial_start(data)


def truncation_marker(count: int) -> str:
    """Return the line that replaces `count` bytes that were not kept."""
    return f"\n... {count:,} bytes cut by dts ...\n"


def gap_marker(start: int, stop: int, encoding: str = "") -> bytes:
    """Return the line that replaces the bytes between these positions, in this encoding; b'' if there are none."""
    if stop <= start:
        return b""
    # In UTF-16 and UTF-32, zeros complete the code unit that the gap has cut.
    code_unit = len(_encode_without_bom("\n", encoding))
    padding = bytes(-start % code_unit)
    return padding + _encode_without_bom(truncation_marker(stop - start), encoding)


def from_line_start(data: bytes, position: int, encoding: str = "") -> bytes:
    """Remove the incomplete line at the start of output that follows a gap.

    If no line ends within LINE_WITHIN bytes, remove only an incomplete character.
    """
    line_end = _encode_without_bom("\n", encoding)
    code_unit = len(line_end)
    bytes_until_aligned = -position % code_unit
    data = data[bytes_until_aligned:]
    search_end = min(LINE_WITHIN, len(data) - code_unit)
    for index in range(0, search_end, code_unit):
        if data.startswith(line_end, index):
            return data[index + code_unit :]
    if encoding:
        return data
    return _trim_partial_start(data)


def _encode_without_bom(text: str, encoding: str) -> bytes:
    """Encode ASCII text for the middle of a log, where no byte order mark belongs."""
    if not encoding.startswith(("utf-16", "utf-32")):
        return text.encode()
    byte_order_mark = "".encode(encoding)
    return text.encode(encoding).removeprefix(byte_order_mark)


class Cut(NamedTuple):
    """The offsets at which the mark in a log begins and ends, and how many bytes it replaces."""

    start: int
    stop: int
    missing: int


def find_cut(piece: bytes, offset: int = 0) -> Cut | None:
    """Return the first truncation marker in this part of a log, which begins at `offset`."""
    match = _TRUNCATION_MARKER.search(piece)
    if match is None:
        return None
    digits = match[1].replace(b",", b"")
    return Cut(offset + match.start(), offset + match.end(), missing=int(digits or 0))


def shortest_head(limit: int) -> int:
    """Return the least length of a full head. A character that would be split belongs to the tail."""
    return limit // 2 - _MAX_UTF8_BYTES + 1


def truncated_bytes(piece: bytes) -> int:
    """Return how many bytes the first truncation marker in this part of a log replaces; 0 without a marker."""
    cut = find_cut(piece)
    return cut.missing if cut else 0


def marker_offset(limit: int) -> int:
    """Return the offset in a cut log from which the mark follows within MARK_WITHIN bytes."""
    return max(0, limit // 2 - 16)


def is_complete(excerpt: str, size: int, limit: int) -> bool:
    """Return whether the excerpt has the whole output of `size` bytes. `limit` is the task's output limit."""
    fits = size <= min(EXCERPT_HEAD + EXCERPT_TAIL, limit)
    return fits and not truncated_bytes(excerpt.encode(errors="replace"))


def decoded_part(data: bytes, encoding: str = "", *, last: bool) -> tuple[str, int]:
    """Decode a part of a log; return the text and the number of decoded bytes. '' means UTF-8. Bad bytes are replaced.

    An incomplete character at the end is left for the next part, unless this is the `last`. A big-endian log needs
    the `encoding` from `encoding_of_parts`.
    """
    if encoding in ("utf-16", "utf-32"):
        # Only the first part has a byte order mark, and these decoders refuse a part without one.
        marks = tuple("\ufeff".encode(f"{encoding}-{order}") for order in ("le", "be"))
        if not data.startswith(marks):
            encoding += "-le"
    decoder = getincrementaldecoder(encoding or "utf-8")("replace")
    text = decoder.decode(data, last)
    if encoding.endswith("-be"):
        text = text.removeprefix("\ufeff")
    undecoded, _ = decoder.getstate()
    return text, len(data) - len(undecoded)


def as_text(data: bytes) -> str:
    """Convert any bytes to text, so that `as_bytes` can restore them (PEP 383)."""
    return data.decode(errors="surrogateescape")


def as_bytes(text: str) -> bytes:
    """Convert text, also from `as_text`, to its bytes."""
    return text.encode(errors="surrogateescape")
