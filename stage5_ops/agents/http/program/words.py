"""Searches an answer for the words of `expect.text`. Internal.

The content decides whether an answer is JSON or markup, because applications often send a wrong Content-Type.
"""

import json
import re
from enum import Enum, auto
from typing import Any

_MARKUP_IN_WORDS = re.compile(r"""<[/!?\w]|[\w/"']>|"\s*:|=["']|&#?\w+;""")
_MARKUP_IN_ANSWER = re.compile(
    r"</[\w:.-]++\s*+>|<[\w:.-]++(?:\s*+/>|\s++[\w:.-]++=)|<(?:!--|!doctype|\?xml|(?:html|body|br|p|script)>)",
    re.IGNORECASE,
)
_HUGE_REFERENCE = re.compile(r"&#[0-9]{100,}")


class Place(Enum):
    """Where an answer has the words."""

    TEXT = auto()
    """In what a reader sees, or anywhere if the words contain markup themselves."""
    KEY = auto()
    MARKUP = auto()
    NOWHERE = auto()


def find_words(answer: str, words: str) -> Place:
    """Return the best place. Words that are literally in the answer are never NOWHERE."""
    is_literal = has_words(answer.replace("\r\n", "\n"), words)
    literal_place = Place.TEXT if is_literal else Place.NOWHERE
    if _MARKUP_IN_WORDS.search(words):
        return literal_place
    if strings := _json_strings(answer):
        keys, values = strings
        if _reads_as(values, words):
            return Place.TEXT
        # Other literal words include JSON's own punctuation, like `"ok"` or `[]`.
        return Place.KEY if is_literal and has_words(keys, words) else literal_place
    is_markup = bool(_MARKUP_IN_ANSWER.search(answer))
    if any(_reads_as(text, words) for text in _decoded_texts(answer, is_markup=is_markup)):
        return Place.TEXT
    has_syntax = any(character in words for character in '<>"')
    return Place.MARKUP if is_literal and is_markup and not has_syntax else literal_place


def has_words(text: str, words: str) -> bool:
    """The word "ok" is not in "broken". Only ASCII counts, because Chinese has no blanks between words."""
    before = r"\b" if re.match(r"\w", words[0], re.ASCII) else ""
    after = r"\b" if re.match(r"\w", words[-1], re.ASCII) else ""
    return bool(re.search(before + re.escape(words) + after, text, re.ASCII))


def _reads_as(text: str, words: str) -> bool:
    """Like `has_words`, but any white space counts as one blank."""
    return has_words(" ".join(text.split()), " ".join(words.split()))


def _json_strings(answer: str) -> tuple[str, str] | None:
    """Return all keys and all values of a JSON answer, or None. NUL separates them, so that no match spans two."""
    try:
        # Numbers keep their spelling.
        pending: list[Any] = [json.loads(answer, parse_int=str, parse_float=str, parse_constant=str, strict=False)]
    except (ValueError, RecursionError):
        return None
    keys: list[str] = []
    values: list[str] = []
    while pending:
        value = pending.pop()
        if isinstance(value, dict):
            keys += value
            pending += value.values()
        elif isinstance(value, list):
            pending += value
        else:
            values.append(value if isinstance(value, str) else json.dumps(value))
    return "\0".join(keys), "\0".join(values)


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
