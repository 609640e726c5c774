"""The part of a log that the index covers: its beginning and its end, as plain text."""

import re
from collections.abc import Callable
from dataclasses import dataclass

HEAD, TAIL = 512, 2048
"""How many bytes of the beginning and of the end of each attempt's output are indexed. Most errors come last."""

_SEQUENCE = re.compile(r"\x1b(?:\[[0-?]*[ -/]*[@-~]|[\]PX^_][^\x07\x1b\n]*(?:\x07|\x1b\\)|[ -/]*[0-Z\\`-~])")
"""Colours and other escape sequences of terminals."""


@dataclass(frozen=True, slots=True)
class Excerpt:
    """Lines of output without escape sequences. A new line begins where the middle of a log was left out."""

    text: str


def excerpt_of(size: int, read: Callable[[int, int], bytes], encoding: str = "") -> Excerpt:
    """Return the excerpt of a log of `size` bytes. `read(offset, length)` returns a part of it; '' means UTF-8."""
    encoding = encoding or "utf-8"
    if size <= HEAD + TAIL:
        text = _decoded(read(0, size), encoding) if size else ""
    else:
        head = read(0, HEAD)
        text = _decoded(head, encoding).rstrip("\ufffd") + "\n" + _tail(head, size, read, encoding)
    return Excerpt(plain_text(text))


def plain_text(text: str) -> str:
    """Remove escape sequences, and end each line with a newline."""
    if "\x1b" in text:
        text = _SEQUENCE.sub("", text)
    return text.replace("\r\n", "\n").replace("\r", "\n") if "\r" in text else text


def _tail(head: bytes, size: int, read: Callable[[int, int], bytes], encoding: str) -> str:
    """Decode the end of a log, which may begin inside a character."""
    if encoding.startswith(("utf-16", "utf-32")):
        start = (size - TAIL) // 4 * 4
        # The first bytes of the log may say in which order the bytes of a character come.
        return _decoded(head[:4] + read(start, size - start), encoding)[len(_decoded(head[:4], encoding)) :]
    data = read(size - TAIL, TAIL)
    text = _decoded(data, encoding)
    if encoding != "utf-8" and "\ufffd" in text:
        # Encodings like GBK don't mark the first byte of a character, so a wrong start garbles a whole line.
        text = min((_decoded(data[skip:], encoding) for skip in range(4)), key=lambda one: one.count("\ufffd"))
    return text.lstrip("\ufffd")


def _decoded(data: bytes, encoding: str) -> str:
    try:
        text = data.decode(encoding, "replace")
    except LookupError, UnicodeError:
        text = data.decode(errors="replace")
    return without_surrogates(text)


def without_surrogates(text: str) -> str:
    """Replace the halves of surrogate pairs that a few codecs return. They can't be stored or sent."""
    return text if text.isascii() else text.encode(errors="replace").decode()
