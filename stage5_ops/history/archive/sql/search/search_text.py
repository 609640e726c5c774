"""The text that is searched for, and the words by which the index finds logs that may contain it.

The databases differ in what they count as a letter and in how they fold case, and PostgreSQL even by its locale. So
they see only words of ASCII letters and digits, and only propose logs. Python decides whether one matches.
"""

import re
from bisect import bisect_left, bisect_right
from collections.abc import Sequence
from dataclasses import dataclass
from functools import lru_cache
from itertools import accumulate
from string import ascii_lowercase, digits

from common.domain.query import Query

BEFORE, AFTER = 80, 160
"""How many characters of a long line are returned before and after the match."""

_ALPHABET = digits + ascii_lowercase
_ONLY_WORDS = bytes(code if chr(code) in _ALPHABET else ord(" ") for code in range(256))
"""Replaces all else by spaces. With `split`, that is three times as fast as a regular expression."""
_NOT_ASCII = re.compile(r"[^\x00-\x7f]+")


@dataclass(frozen=True, slots=True)
class SearchRequest:
    """What to search for, and in which tasks."""

    text: str
    query: Query
    patterns: Sequence[str] | None = None
    """If given, only the runs of these jobs are searched."""
    quick: bool = False
    """Whether to search only the excerpts of archived logs."""


@dataclass(frozen=True, slots=True)
class MatchingLine:
    """A line of an attempt's output. `line[start:end]` is the text that was found."""

    attempt: int
    line: str
    start: int
    end: int


def index_words(text: str) -> list[str]:
    """Return the different words of a text. If a text contains another, each word of that one is part of one of these.

    A character outside ASCII becomes three letters, so even one or two Chinese characters have trigrams.
    """
    folded = text.casefold()
    if not folded.isascii():
        folded = _NOT_ASCII.sub(lambda run: "".join(map(_letters, run[0])), folded)
    return list(dict.fromkeys(folded.encode().translate(_ONLY_WORDS).decode().split()))


@lru_cache(maxsize=8192)
def _letters(character: str) -> str:
    # The factor spreads neighbouring characters over all letters.
    number = ord(character) * 7919
    return _ALPHABET[number // 36**2 % 36] + _ALPHABET[number // 36 % 36] + _ALPHABET[number % 36]


def matching_line(wanted: str, text: str, attempt: int) -> MatchingLine | None:
    """Return the last line of `text` that contains `wanted` in any case, or None. A long line is shortened."""
    needle, folded = wanted.casefold(), text.casefold()
    at = folded.rfind(needle)
    if at < 0:
        return None
    line = text.split("\n")[folded.count("\n", 0, at)]
    at -= folded.rfind("\n", 0, at) + 1
    start, end = at, at + len(needle)
    if len(folded) != len(text):
        # Folding makes some characters longer: ß becomes ss.
        ends = list(accumulate(map(len, map(str.casefold, line))))
        start, end = bisect_right(ends, start), bisect_left(ends, end) + 1
    before = line[:start].lstrip() if start <= BEFORE else "…" + line[start - BEFORE : start]
    after = line[end:].rstrip() if len(line) - end <= AFTER else line[end : end + AFTER] + "…"
    return MatchingLine(attempt, before + line[start:end] + after, len(before), len(before) + end - start)
