"""Escapes: finds a secret in which any of the special characters are escaped, each in any way.

All spellings of its first characters are searched as seeds. The rest is compared character by character.
"""

from collections.abc import Iterable, Iterator
from functools import lru_cache
from itertools import takewhile

from stage5_ops.agents.secrets.pieces import WRAP, reveals

_SHORTEST_SEED = 4
_STEP = 6
"""A seed grows by at most so many characters at once."""
_LONGEST_SPELLING = 24
_NAMED = {
    "&": ["&amp;"],
    "<": ["&lt;"],
    ">": ["&gt;"],
    '"': ["&quot;", '""', '`"'],
    "'": ["&apos;", "''", r"'\''", r"'\\''", "'\"'\"'", "'\"'", "\"'\"'"],
    "$": ["$$", "`$"],
    "%": ["%%"],
    " ": ["+"],
    "\t": [r"\t"],
}


class Escapes:
    """The spellings of these texts, which have one line each."""

    def __init__(self, texts: Iterable[str]) -> None:
        self.seeds: dict[bytes, list[tuple[str, int]]] = {}
        """A seed -> the texts that can begin with it, and how many of their characters it has."""
        for text in texts:
            if not _is_plain(text):
                self._add_seeds(b"", text, 0)

    def around(self, data: bytes, seed: bytes, found: int) -> Iterator[tuple[int, int, bool]]:
        """Like `Pieces.around`, for the texts that begin at `found`."""
        for text, _ in self.seeds[seed]:
            end, count, unfinished = _follow(data, found, text)
            yield found, end if reveals(text[:count].encode(), text.encode()) else found, unfinished

    def narrow(self, seed: bytes) -> None:
        """Replace a seed that is common in this output with longer ones."""
        for text, count in self.seeds.pop(seed):
            self._add_seeds(seed, text, count)

    def _add_seeds(self, begun: bytes, text: str, count: int) -> None:
        """Continue `begun`, which spells `count` characters, with the next one and the letters that follow it."""
        letters = "".join(takewhile(_is_plain, text[count + 1 : count + _STEP]))
        following = count + 1 + len(letters)
        for spelling in _spellings(text[count]) if count < len(text) else [b""]:
            seed = begun + spelling + letters.encode()
            if len(seed) < _SHORTEST_SEED and following < len(text):
                self._add_seeds(seed, text, following)
            else:
                self.seeds.setdefault(seed, []).append((text, following))


def _follow(data: bytes, start: int, text: str) -> tuple[int, int, bool]:
    """Return how far the data and the text agree in each of the two, and whether more data could change that."""
    # There can be several ends: a backslash is a character, or begins an escape.
    ends, unfinished = {start}, False
    for count, character in enumerate(text):
        spellings = _spellings(character)
        wrapped = {gap.end() for at in ends if (gap := WRAP.match(data, at))}
        following = set(wrapped) if character == " " else set()
        for at in ends | wrapped:
            following.update(at + len(spelling) for spelling in spellings if data.startswith(spelling, at))
            if len(data) - at < _LONGEST_SPELLING:
                unfinished |= any(spelling[:-1].startswith(data[at:]) for spelling in spellings)
        if not following:
            return min(ends), count, unfinished
        ends = following
    return max(ends), len(text), unfinished


def _is_plain(text: str) -> bool:
    return text.isascii() and text.isalnum()


@lru_cache(maxsize=512)
def _spellings(character: str) -> frozenset[bytes]:
    """Return how shells, URLs, JSON, XML, YAML, SQL and programming languages write a character."""
    data, code = character.encode(), ord(character)
    if _is_plain(character):
        return frozenset([data])
    units = memoryview(character.encode("utf-16")).cast("H")[1:]
    # More backslashes, and %25, come from escaping twice.
    found = ["\\" * count + character for count in range(4)]
    found += [*_NAMED.get(character, ()), f"&#{code};", f"&#{code:03};", "".join(f"\\{byte:03o}" for byte in data)]
    for case in "xX":
        found += ["".join(f"{mark}{byte:02{case}}" for byte in data) for mark in ("%", "%25", r"\x")]
        found += ["".join(f"{mark}{unit:04{case}}" for unit in units) for mark in (r"\u", r"\\u")]
        found += [f"&#x{code:{case}};", f"\\U{code:08{case}}" if code > 0xFFFF else f"\\x{code:02{case}}"]
    return frozenset(spelling.encode() for spelling in found)
