"""Decodes text from outside: files, request bodies, pushed messages, the environment.

People and programs save text in different ways. All input of dts goes through these functions, so that
byte-order marks, UTF-16 from PowerShell, Windows line ends and trailing blanks are handled the same everywhere.
The functions on scripts also read the interpreter in their first line.
"""

import codecs
import io
import re
import shlex
import tokenize
from io import BufferedReader
from itertools import takewhile
from typing import IO, Any

from common.text.errors import BadText

MARKS = (
    # UTF-32 first: its little-endian mark begins with that of UTF-16.
    (codecs.BOM_UTF32_LE, "utf-32-le"),
    (codecs.BOM_UTF32_BE, "utf-32-be"),
    (codecs.BOM_UTF8, "utf-8"),
    (codecs.BOM_UTF16_LE, "utf-16-le"),
    (codecs.BOM_UTF16_BE, "utf-16-be"),
)
"""Byte-order marks, and the encoding that each stands for."""
INVISIBLE = "\ufeff\u200b\u200e\u200f\u2060"
"""Invisible characters that `str.strip` leaves. They get into text that was copied from a web page."""

UNSAFE = re.compile("[\x00-\x1f\x7f-\x9f\u061c\u2028\u2029\u202a-\u202e\u2066-\u2069\ufeff\ud800-\udfff]")
"""Characters to show as escapes: controls, marks that reorder or break lines, bytes that were not UTF-8."""
LOGIN = re.compile(r"(://|^)\S*@", re.DOTALL)
_LINE_END = re.compile(r"[^\r\n]*(\r\n|\r|\n)")
_BEFORE_FIRST = re.compile(rf"\A[\s{INVISIBLE}]+(?=#!)")
"""Blanks and invisible marks before `#!`; of them only line ends are kept, so that errors name the right lines."""


def detect_encoding(data: bytes) -> str:
    """Detect the encoding from a byte-order mark or from the zero bytes of UTF-16; the default is UTF-8."""
    for mark, encoding in MARKS:
        if data.startswith(mark):
            return encoding
    # Text has no NUL characters. Where every second byte is one, it is UTF-16 without a mark.
    if data[:1] != b"\0" and data[1:4:2] == b"\0\0":
        return "utf-16-le"
    return "utf-16-be" if data[1:2] != b"\0" and data[0:4:2] == b"\0\0" else "utf-8"


def decode_text(data: bytes, name: str = "the input") -> str:
    """Decode text and remove its byte-order mark.

    Raises BadText if it is in another encoding. The message has the line number, but not the line, which may be secret.
    """
    encoding = detect_encoding(data)
    try:
        return data.decode(encoding).lstrip("\ufeff")
    except UnicodeDecodeError as error:
        line = data.count("\n".encode(encoding), 0, error.start) + 1
        raise BadText(
            f"{name} is not {encoding.upper().removesuffix('-LE').removesuffix('-BE')} text: line {line} has other "
            f"bytes. Save it as UTF-8, or convert it with `iconv -f ENCODING -t UTF-8`",
            line,
        ) from None


def decode_by_bom(data: bytes) -> str:
    """Like `decode_text`, but never raises: invalid bytes become surrogates, as with Python's `surrogateescape`.

    For files in which only comments can have such bytes.
    """
    return data.decode(detect_encoding(data), errors="surrogateescape").lstrip("\ufeff")


def as_utf8(file: Any) -> IO[bytes]:
    """Convert a binary file, read from its beginning, to UTF-8 without a byte-order mark."""
    buffered: BufferedReader = file if hasattr(file, "peek") else BufferedReader(file)
    begin = buffered.peek(4)[:4]
    encoding = detect_encoding(begin)
    buffered.read(next((len(mark) for mark, _ in MARKS if begin.startswith(mark)), 0))
    return buffered if encoding == "utf-8" else codecs.EncodedFile(buffered, "utf-8", encoding, errors="replace")


def json_document(data: bytes, name: str = "the body") -> bytes:
    """Return a JSON document without its byte-order mark. Raises BadText if it is empty or not UTF-8."""
    encoding = detect_encoding(data)
    if encoding != "utf-8":
        raise BadText(f"{name} is not UTF-8 but {encoding[:6].upper()}. Save or send it as UTF-8")
    data = data.removeprefix(codecs.BOM_UTF8)
    if not data or data.isspace():
        raise BadText(f"{name} is empty, where JSON is expected")
    if not data.isascii():
        decode_text(data, name)
    return data


def with_unix_lines(text: str) -> str:
    """Convert Windows line ends (CR LF) to LF. Other CRs stay, because programs print progress with them."""
    return text.replace("\r\n", "\n")


def trimmed(value: str) -> str:
    """Remove blanks, line ends and invisible characters from both ends of a value."""
    end = len(value)
    begin = sum(1 for _ in takewhile(_is_blank, value))
    while end > begin and _is_blank(value[end - 1]):
        end -= 1
    return value[begin:end]


def is_unicode(text: str) -> bool:
    """Return whether a text can be encoded as UTF-8. Arguments and variables with other bytes have surrogates."""
    try:
        text.encode()
    except UnicodeEncodeError:
        return False
    return True


def strip_credentials(url: str) -> str:
    """Remove user and password from one or more URLs, so that they can be logged. Works for invalid URLs too."""
    return LOGIN.sub(r"\1", url)


def _is_blank(character: str) -> bool:
    return character.isspace() or character in INVISIBLE


def interpreter_of(text: str) -> list[str]:
    """Return the interpreter in the first line (`#!`), with its option if it has one; empty without such a line.

    As in Linux, everything after the program is one argument. Blank lines before it are skipped, as at the beginning of
    a text between triple quotes.
    """
    text = text.lstrip()
    if not text.startswith("#!"):
        return []
    return text.partition("\n")[0][2:].strip().split(maxsplit=1)


def normalize_script(text: str) -> str:
    """Convert a script to Unix line ends and remove its byte-order mark, as interpreters need it.

    Only the first line decides: in a command like `printf 'GET /\\r\\n' | nc web 80` the CR is data.
    """
    text = _BEFORE_FIRST.sub(lambda found: re.sub(r"[^\r\n]", "", found[0]), text.removeprefix("\ufeff"), count=1)
    found = _LINE_END.match(text)
    if not found or found[1] == "\n" or (found[1] == "\r" and "\n" in text):
        return text
    if _quote_is_open(found[0]) and not text.endswith(found[1]):
        return text
    return with_unix_lines(text) if found[1] == "\r\n" else text.replace("\r", "\n")


def coding_of(script: bytes) -> str:
    """Return the encoding named in a script's first two lines, by Python's rules; empty for UTF-8 or none."""
    try:
        encoding, _ = tokenize.detect_encoding(io.BytesIO(script).readline)
    except SyntaxError:
        return ""
    return "" if encoding.startswith("utf-8") else encoding


def python_bytes(text: str) -> bytes:
    """Encode a Python script in the encoding that it names, or in UTF-8 if that lacks some of its characters."""
    data = text.encode()
    try:
        return text.encode(coding_of(data) or "utf-8")
    except (UnicodeError, LookupError):
        return data


def _quote_is_open(line: str) -> bool:
    try:
        shlex.split(line, comments=True)
    except ValueError as error:
        return "quotation" in str(error)
    return False
