"""Searches an answer for the words of `expect.text`.

The content decides whether an answer is JSON or markup, because applications often send a wrong Content-Type.

Words count in the visible text of HTML or XML, and in the decoded values of JSON. They don't count in a tag, a script,
a style, a comment, a hidden element or a key, or if they span two cells, paragraphs or lines. Style sheets are not
read. Words that contain markup themselves, like `<state>OK</state>`, must be in the answer exactly as written.
"""

import json
import re
from contextlib import suppress
from enum import Enum, auto
from typing import Any

_MARKUP_IN_WORDS = re.compile(r"""<[/!?\w]|[\w/"']>|"\s*:|=["']|&#?\w+;""")
_MARKUP_IN_ANSWER = re.compile(
    r"</[\w:.-]++\s*+>|<[\w:.-]++(?:\s*+/>|\s++[\w:.-]++=)|<(?:!doctype|\?xml|(?:html|body|br|p)>)"
    r"|\A(?>.*?<!--).*?-->",
    re.IGNORECASE | re.DOTALL,
)
"""A script or a comment counts only if it ends, because it would hide the rest of a plain text that mentions one."""
_KEY = re.compile(r"""(["'])[\w.-]++\\?\1\s*+:""")
"""A quoted word before a colon. JSON inside a string has a backslash before each quote."""
_HUGE_REFERENCE = re.compile(r"&#[0-9]{100,}")


class _Number(str):
    """A number of JSON, in its own spelling."""

    __slots__ = ()


_DECODER = json.JSONDecoder(parse_int=_Number, parse_float=_Number, parse_constant=_Number, strict=False)


class Place(Enum):
    """Where an answer has the words."""

    TEXT = auto()
    """In what a reader sees, in a value of JSON, or anywhere if the words contain markup themselves."""
    KEY = auto()
    MARKUP = auto()
    NOWHERE = auto()


def find_words(answer: str, words: str) -> Place:
    """Return the best place. Words that are literally in the answer are never NOWHERE."""
    is_literal = has_words(answer.replace("\r\n", "\n"), words)
    if _MARKUP_IN_WORDS.search(words):
        return Place.TEXT if is_literal else Place.NOWHERE
    text, documents = _split_off_json(answer)
    values = _json_values(documents)
    is_markup = bool(_MARKUP_IN_ANSWER.search(text))
    readings = (values, *_decoded_texts(text, is_markup=is_markup))
    if any(_reads_as(_without_keys(reading, words), words) for reading in readings):
        return Place.TEXT
    if not is_literal:
        return Place.NOWHERE
    if not has_words(_without_keys(text.replace("\r\n", "\n"), words), words):
        return Place.KEY
    return Place.MARKUP if is_markup else Place.TEXT


def final_json(answer: str) -> Any:
    """Return the whole answer as JSON, or else the object that ends it, or None."""
    for start in (0, _last_object(answer, len(answer))):
        with suppress(ValueError, RecursionError):
            # NaN or a line break in another value must not hide a failure.
            return json.loads(answer[start:], strict=False)
    return None


def has_words(text: str, words: str) -> bool:
    """The word "ok" is not in "broken". Only ASCII counts, because Chinese has no blanks between words."""
    before = r"\b" if re.match(r"\w", words[0], re.ASCII) else ""
    after = r"\b" if re.match(r"\w", words[-1], re.ASCII) else ""
    return bool(re.search(before + re.escape(words) + after, text, re.ASCII))


def _without_keys(text: str, words: str) -> str:
    """Remove the keys that contain the words. Other keys stay, because they can be a part of the words."""
    return _KEY.sub(lambda key: "\0" if words in key[0] else key[0], text)


def _reads_as(text: str, words: str) -> bool:
    """Like `has_words`, but any white space counts as one blank. Words of one line must be in one line."""
    if "\n" not in words:
        text = text.replace("\n", "\0").replace("\r", "\0")
    return has_words(" ".join(text.split()), " ".join(words.split()))


def _split_off_json(answer: str) -> tuple[str, list[Any]]:
    """Return the text before the answer's JSON, and the JSON documents.

    They are the whole answer, or the objects at its end that each begin a line, as in NDJSON or after a notice of PHP.
    JSON in the middle of a page belongs to a script.
    """
    with suppress(ValueError, RecursionError):
        return "", [_DECODER.decode(answer)]
    end = len(answer)
    documents: list[Any] = []
    with suppress(ValueError, RecursionError):
        while answer.startswith("{", start := _last_object(answer, end), end):
            documents.append(_DECODER.decode(answer[start:end]))
            end = start
    return answer[:end], documents


def _last_object(answer: str, end: int) -> int:
    """Return where the last line before `end` that has "{" as its first character begins, or 0."""
    return answer.rfind("\n{", 0, end) + 1


def _json_values(documents: list[Any]) -> str:
    """Return all values as one text, the strings in quotes. NUL separates them, so that no match spans two."""
    pending = list(documents)
    values: list[str] = []
    while pending:
        value = pending.pop()
        if isinstance(value, dict):
            pending += value.values()
        elif isinstance(value, list):
            pending += value
        elif isinstance(value, _Number):
            values.append(value)
        else:
            values.append(f'"{value}"' if isinstance(value, str) else json.dumps(value))
    return "\0".join(values)


def _decoded_texts(answer: str, *, is_markup: bool) -> list[str]:
    # Python refuses to decode a number with thousands of digits.
    answer = _HUGE_REFERENCE.sub("\ufffd", answer)
    # Most calls need neither import, and each call starts this program.
    if is_markup:
        from stage5_ops.agents.http.program.visible_text import visible_texts

        return visible_texts(answer)
    if "&" in answer:
        from html import unescape

        return [unescape(answer)]
    return []
