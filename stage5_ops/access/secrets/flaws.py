"""Finds and removes what copying and editors add to a value. Nobody can look at it once it is stored."""

import re
import string
from collections.abc import Iterator

from common.text.phrases import phrase

FINAL_NEWLINE = "final-newline"
_BLANKS = string.whitespace + "\u00a0\u200b\u200e\u200f\u2060\u3000\ufeff"
_KEY = "-----BEGIN "


def trimmed(value: str) -> str:
    """Return one line without blanks at its ends, or several lines that each end with LF."""
    text = re.sub(r"\r+\n|\r", "\n", value)
    core = text.strip(_BLANKS)
    if "\n" not in core:
        return core
    if core.startswith(_KEY):
        return "".join(f"{line.strip(_BLANKS)}\n" for line in core.split("\n"))
    # In other files, indentation may have a meaning.
    return text.rstrip(_BLANKS) + "\n"


def flaws_of(name: str, value: str) -> Iterator[tuple[str, str]]:
    """Yield the kind and the message of each probable mistake. No message quotes the value."""
    core = value.strip(_BLANKS)
    if core.startswith(_KEY) and not re.search(r"[\r\n]|\\n", core):
        english = "the key has lost its line breaks. Store it again from its file: dts secret set {} < FILE"
        yield "one-line-key", phrase("secret.one-line-key", english, name)
    for kind, flaw in _trimmable(value, core):
        english = "{0}. If that is a mistake, store it again with Trim in the console, or: dts secret set {1} --trim"
        yield kind, phrase("secret.trim", english, flaw, name)


def _trimmable(value: str, core: str) -> Iterator[tuple[str, str]]:
    if not re.search("[\r\n]", core):
        if value == f"{core}\n":
            yield FINAL_NEWLINE, phrase("secret.final-newline", "the value ends with a newline")
        elif value != core:
            english = "the value begins or ends with a space, a carriage return, an empty line or another blank"
            yield "blanks", phrase("secret.blanks", english)
        return
    if "\r" in value:
        yield "crlf", phrase("secret.crlf", "the value has Windows line endings (CRLF), which OpenSSH refuses in a key")
    if core.startswith(_KEY):
        if not value.endswith("\n"):
            yield "no-final-newline", phrase("secret.no-newline", "the key lacks its last newline, which OpenSSH needs")
        if not value.startswith(_KEY) or any(line != line.strip(_BLANKS) for line in value.splitlines()):
            yield "blanks", phrase("secret.key-blanks", "the key has blanks before it or around its lines")
