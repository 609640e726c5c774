"""Pieces: finds what is left of a secret in a line that was wrapped or shortened.

A few bytes of each text, at regular distances, are searched as seeds. A match then grows in both directions.
"""

import re
from collections.abc import Iterable, Iterator

from stage5_ops.access.secrets.parts import LONG, alternations

SEED = 7
_DISTANCE = LONG - SEED + 1
"""Each piece of LONG bytes contains a whole seed."""
_BY_CHANCE = 3
"""So many bytes of a secret are often the beginning or end of an ordinary line."""
_SHORTEST_END = 10
"""The beginning or end of a text is masked from so many bytes, if it looks random."""
_MOST_PLACES = 16
"""Limits the work for a text that repeats itself."""

WRAP = re.compile(rb"[ \t]{0,200}\\?(?:\r?\n[ \t]{0,200}|\r?\Z)")
"""A line break with its padding and indentation, or what may become one."""
_WRAP_REVERSED = re.compile(rb"[ \t]*\n\r?\\?[ \t]*")
_WORDS = re.compile(rb"(?:(?:[A-Z]?[a-z]{1,14}|[A-Z]{1,14}|[0-9]{1,4})?(?:[ ._/:@=-]|\Z))+")


class Pieces:
    """The pieces of these texts, which have one line each."""

    def __init__(self, texts: Iterable[str]) -> None:
        encoded = sorted(text.encode() for text in texts if len(text) > SEED)
        self._all = b"\n".join(text[:-1] for text in encoded)
        """Without their last bytes, because a piece that has reached the end can't go on."""
        self.seeds: dict[bytes, list[tuple[bytes, int]]] = {}
        """A seed -> the texts that have it, and where."""
        for text in encoded:
            for at in (*range(0, len(text) - SEED, _DISTANCE), len(text) - SEED):
                self.seeds.setdefault(text[at : at + SEED], []).append((text, at))
        # Logs are full of zeros and rules.
        self.seeds = {seed: places for seed, places in self.seeds.items() if seed.strip(seed[:1])}

    def around(self, data: bytes, seed: bytes, found: int) -> Iterator[tuple[int, int, bool]]:
        """Yield the start and end of each piece with the seed at `found`, and whether more data could continue it.

        A piece that is too short to mask ends at its start.
        """
        for text, at in self.seeds[seed][:_MOST_PLACES]:
            before = data[max(0, found - 2 * at - 400) : found]
            back, left, _ = _follow(before[::-1], 0, text[:at][::-1], _WRAP_REVERSED)
            end, right, unfinished = _follow(data, found, text[at:], WRAP)
            first, last, start = at - left, at + right, found - back
            # Different characters of UTF-8 can begin or end with the same bytes.
            while _inside_character(text, first):
                first, start = first + 1, start + 1
            while _inside_character(text, last):
                last, end = last - 1, end - 1
            yield start, end if reveals(text[first:last], text) else start, unfinished

    def narrow(self, seed: bytes) -> None:
        """Replace a seed that is common in this output with the pieces around it. Drop a piece that is as common."""
        for text, at in self.seeds.pop(seed):
            if len(seed) < LONG <= len(text):
                for first in range(max(0, at + SEED - LONG), min(at, len(text) - LONG) + 1):
                    self.seeds.setdefault(text[first : first + LONG], []).append((text, first))

    def unfinished(self, data: bytes) -> int:
        """Return the offset from which `data` ends with a piece that may be too short for a seed; else its length."""
        line, size = data[-LONG:].rpartition(b"\n")[2], _BY_CHANCE
        while size < len(line) and line[-size - 1 :] in self._all:
            size += 1
        return len(data) - size if size > _BY_CHANCE else len(data)


def reveals(piece: bytes, text: bytes) -> bool:
    """Return whether a piece of a text must be masked. A few plain words or a rule can also be ordinary output."""
    if piece == text or len(piece) >= 4 * LONG:
        return True
    at_an_end = text.startswith(piece) or text.endswith(piece)
    if at_an_end and len(piece) >= _SHORTEST_END and alternations(piece.decode()) > 1:
        return True
    if len(piece.decode()) < LONG or len(set(piece)) <= _BY_CHANCE:
        return False
    return len(piece) >= min(2 * LONG, len(text) * 2 // 3) or not _WORDS.fullmatch(piece)


def _follow(data: bytes, at: int, text: bytes, wrap: re.Pattern[bytes]) -> tuple[int, int, bool]:
    """Compare `data` from `at` with `text`, across line breaks.

    Returns how far they agree in each of the two, and whether the data ended first.
    """
    done = _same(data[at : at + len(text)], text)
    at += done
    agreed = at, done
    while done < len(text) and (gap := wrap.match(data, at)):
        if gap.end() == len(data):
            return *agreed, True
        # A line break often replaces a space.
        rest = text[done:].lstrip(b" ")
        same = _same(data[gap.end() : gap.end() + len(rest)], rest)
        if not same:
            break
        at, done = gap.end() + same, len(text) - len(rest) + same
        if same > _BY_CHANCE or done == len(text):
            agreed = at, done
    return *agreed, False


def _same(data: bytes, text: bytes) -> int:
    """Return how many bytes at the beginning are equal. `data` is not the longer one."""
    difference = int.from_bytes(data) ^ int.from_bytes(text[: len(data)])
    return len(data) - (difference.bit_length() + 7) // 8


def _inside_character(text: bytes, at: int) -> bool:
    return at < len(text) and text[at] & 0xC0 == 0x80
