"""Tells a text from a file by the first bytes of an answer."""

import codecs
import re

FILE_SIGNATURES = (b"PK\3\4", b"\xd0\xcf\x11\xe0", b"%PDF-", b"\x1f\x8b", b"\x89PNG", b"\xff\xd8\xff")
"""ZIP, XLS, PDF, gzip, PNG and JPEG. A PDF file can begin with much valid text."""
SAMPLE_BYTES = 1024
"""How much is examined after the plain ASCII at the beginning, which says nothing about the charset."""
VALID_PER_INVALID = 4
"""A text has at least so many characters beyond ASCII for each invalid byte."""

_XML_START = b"<?xml"
_HIGH_BYTES = bytes(range(128, 256))
_NO_CHANCE = re.compile("[^\0-\u07ff]|[A-Za-z][À-ž]|[À-ž][a-z]")
"""A character of three bytes, or an accented letter in a Latin word."""
_BEGINNINGS = (*FILE_SIGNATURES, codecs.BOM_UTF8, codecs.BOM_UTF32_BE, _XML_START)
_PLAIN_ASCII = re.compile(rb"[\t\n\r -~]*")
_BINARY_CHARACTERS = re.compile("[\0\x04-\x06\x0e-\x19\x7f-\x9f]")
"""Any byte is valid in a charset like ISO-8859-1. Exports and terminals use the other control characters."""


def may_grow(first: bytes) -> bool:
    """Return whether the first bytes end within a byte order mark, a file's signature or an XML declaration."""
    if first.startswith(_XML_START):
        return b">" not in first and len(first) < SAMPLE_BYTES
    return any(beginning.startswith(first) for beginning in _BEGINNINGS)


def has_file_signature(first: bytes) -> bool:
    """A JSP or a PHP script often writes empty lines before the file."""
    return first.lstrip().startswith(FILE_SIGNATURES)


def is_plain(piece: bytes, codec: str, output_encoding: str) -> bool:
    """Return whether a piece is ASCII text that a conversion would not change."""
    if not _PLAIN_ASCII.fullmatch(piece):
        return False
    return piece.decode(codec, "replace").encode(output_encoding, "replace") == piece


def is_sample_complete(sample: bytes) -> bool:
    """The end of a line completes it too, because the next line of a slow answer can take minutes."""
    return len(sample) >= _end_of_sample(sample) or sample.endswith(b"\n")


def looks_like_text(sample: bytes, codec: str) -> bool:
    """Return whether the sample begins with text in this codec. Its last character may be cut."""
    sample = sample[: _end_of_sample(sample)]
    text = _decode(sample, codec, "replace")
    if text is None or _BINARY_CHARACTERS.search(text) or _has_many_invalid_bytes(text):
        return False
    return codec.startswith("utf-8") or not _is_mislabelled_utf8(sample, codec)


def _has_many_invalid_bytes(text: str) -> bool:
    """A report stays a text with one odd character, like a field that a database has cut in the middle of one."""
    invalid = text.count("\ufffd")
    valid = sum(not character.isascii() for character in text) - invalid
    return invalid * VALID_PER_INVALID > valid


def _is_mislabelled_utf8(sample: bytes, codec: str) -> bool:
    text = _decode(sample, "utf-8") or ""
    # A NUL byte points to UTF-16 or UTF-32.
    if text.isascii() or "\0" in text:
        return False
    # In a charset like GBK, a few words can be valid UTF-8 by chance.
    is_single_byte = len(_decode(_HIGH_BYTES, codec, "replace") or "") == len(_HIGH_BYTES)
    return is_single_byte or bool(_NO_CHANCE.search(text))


def _end_of_sample(sample: bytes) -> int:
    plain = _PLAIN_ASCII.match(sample)
    return (plain.end() if plain else 0) + SAMPLE_BYTES


def _decode(sample: bytes, codec: str, errors: str = "strict") -> str | None:
    try:
        return codecs.getincrementaldecoder(codec)(errors).decode(sample)
    except UnicodeError:
        return None
