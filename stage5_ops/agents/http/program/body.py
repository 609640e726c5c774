"""Prints the body of an answer as it arrives, in bounded memory. Internal."""

import codecs
import zlib
from collections.abc import Iterator
from dataclasses import dataclass
from itertools import chain
from typing import TextIO

from dts_client.pool import BLOCK, Response
from dts_client.task_rules import WITH_RETURNS
from stage5_ops.agents.http.program.encoders import parse_content_type
from stage5_ops.agents.http.program.messages import MAY_GO_ON, CallFailed

_COMPRESSED = ("gzip", "x-gzip", "deflate")
_GZIP_OR_ZLIB = 32 + zlib.MAX_WBITS
_SUPERSETS = {"gb2312": "gb18030", "gbk": "gb18030", "utf-8": "utf-8-sig"}
"""Browsers read these charsets so, and servers rely on it."""


@dataclass(frozen=True)
class Body:
    """A body that was read to its end."""

    text: str
    problem: str
    """Why `text` is not exactly the body, or ''. It continues "the answer …"."""
    has_end_mark: bool
    """If not, only the end of the connection has ended it, as a crash would."""


def print_body(response: Response, output: TextIO) -> Body:
    """An answer that names no charset is read in that of `output`. Raises CallFailed or Unanswered."""
    headers = response.headers
    compression = headers.get("content-encoding", "").strip().lower()
    pieces = response.body
    if compression in _COMPRESSED:
        pieces = _decompress(pieces)
    # Some applications name their charset here, which other clients ignore.
    elif compression not in ("", "identity") and not _codec(compression):
        raise CallFailed(f"the answer has the Content-Encoding {compression}; dts reads only gzip and deflate")
    first = next(pieces, b"")
    named = parse_content_type(headers.get("content-type", ""), first[:200].decode("latin-1")).charset
    charset = _codec(named) or _codec(output.encoding)
    if charset in ("utf-16", "utf-32") and not first.startswith((b"\xff", b"\xfe", codecs.BOM_UTF32_BE)):
        # Without a byte order mark, Python's decoder raises an error.
        charset += "-be"
    decoder = codecs.getincrementaldecoder(_SUPERSETS.get(charset, charset))("replace")
    kept = bytearray()
    for piece in chain([first], pieces):
        print(decoder.decode(piece), end="", file=output, flush=True)
        if len(kept) <= WITH_RETURNS:
            kept += piece
    print(decoder.decode(b"", final=True), end="", file=output, flush=True)
    is_framed = "content-length" in headers or headers.get("transfer-encoding", "").lower() == "chunked"
    return _decode(kept, charset, has_end_mark=is_framed or (compression in _COMPRESSED and bool(kept)))


def _decode(data: bytearray, charset: str, *, has_end_mark: bool) -> Body:
    if len(data) > WITH_RETURNS:
        return Body("", f"has more than {WITH_RETURNS:,} bytes", has_end_mark)
    codec = _SUPERSETS.get(charset, charset)
    try:
        return Body(data.decode(codec), "", has_end_mark)
    except UnicodeError:
        problem = f"is not valid {charset}; name its charset in its Content-Type, or in the task's `outputEncoding`"
        return Body(data.decode(codec, "replace"), problem, has_end_mark)


def _codec(charset: str) -> str:
    """Return Python's name for a charset, or ''."""
    try:
        # Unlike `lookup`, this refuses codecs that are not for text.
        b"a".decode(charset, "replace")
    except (LookupError, ValueError):
        return ""
    return codecs.lookup(charset).name


def _decompress(pieces: Iterator[bytes]) -> Iterator[bytes]:
    stream = None
    for piece in pieces:
        rest = piece
        while rest:
            if stream is None or stream.eof:
                stream = zlib.decompressobj(_GZIP_OR_ZLIB)
            try:
                yield stream.decompress(rest, BLOCK)
            except zlib.error:
                raise CallFailed("the compressed answer is damaged") from None
            rest = stream.unused_data if stream.eof else stream.unconsumed_tail
    if stream and not stream.eof:
        raise CallFailed(f"the compressed answer broke off. {MAY_GO_ON}")
