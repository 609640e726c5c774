"""Patterns: finds many byte strings at once, and the beginning of one at the end of a text. Internal."""

from bisect import bisect_right
from collections.abc import Callable, Iterable, Iterator

Span = tuple[int, int]
"""The offsets of the first byte, and of the one after the last."""
Search = Callable[[bytes], Iterable[tuple[int, int, int]]]
"""Returns the index of the head, the start and the end of each occurrence of a head, including overlapping ones."""

HEAD = 24
"""Only so many bytes of each pattern are searched, and the rest is compared. So long values need no large automaton."""
_WORTH_AN_AUTOMATON = 200_000
"""After so many bytes, `bytes.find` has taken about as long as building an automaton. Most tasks print less."""
_BYTES_PER_CALL = 200
"""What a search costs at least, so that many short writes count too."""
_MOST_IN_A_TABLE = 1000
"""Up to so many heads get the fastest kind of automaton, which takes about 10 kB for each."""


class Patterns:
    """A set of byte strings, none of them empty. For one thread."""

    def __init__(self, patterns: Iterable[bytes]) -> None:
        self._sorted = sorted(set(patterns))
        self._longest = max(map(len, self._sorted), default=0)
        self._by_head: dict[bytes, list[bytes]] = {}
        for pattern in self._sorted:
            self._by_head.setdefault(pattern[:HEAD], []).append(pattern)
        self._heads = list(self._by_head)
        self._search: Search | None = None
        self._searched = 0

    def scan(self, data: bytes) -> tuple[list[Span], int]:
        """Return all occurrences in order, and the offset from which `data` ends with an unfinished one.

        Without an unfinished one, that offset is the length of `data`.
        """
        spans, unfinished = [], len(data)
        for index, start, _ in self._find_heads(data):
            for pattern in self._by_head[self._heads[index]]:
                if data.startswith(pattern, start):
                    spans.append((start, start + len(pattern)))  # noqa: PERF401 - a generator would cost more
            if len(data) - self._longest < start < unfinished and self._begins_one(data[start:]):
                unfinished = start
        # Less than a head is left here, so the search can't have found it.
        for start in range(max(0, len(data) - HEAD + 1), unfinished):
            if self._begins_one(data[start:]):
                return sorted(spans), start
        return sorted(spans), unfinished

    def beginnings(self, data: bytes) -> Iterator[Span]:
        """Yield where at least the head of a pattern occurs, as far as it matches."""
        for index, start, end in self._find_heads(data):
            for pattern in self._by_head[self._heads[index]]:
                same = end - start
                while same < len(pattern) and data[start + same : start + same + 1] == pattern[same : same + 1]:
                    same += 1
                yield start, start + same

    def _begins_one(self, text: bytes) -> bool:
        """Return whether a longer pattern begins with this text."""
        following = bisect_right(self._sorted, text)
        return following < len(self._sorted) and self._sorted[following].startswith(text)

    def _find_heads(self, data: bytes) -> Iterable[tuple[int, int, int]]:
        if self._search is None:
            self._searched += len(data) + _BYTES_PER_CALL
            if self._searched < _WORTH_AN_AUTOMATON:
                return self._one_by_one(data)
            self._search = _automaton(self._heads) or self._one_by_one
        return self._search(data)

    def _one_by_one(self, data: bytes) -> Iterator[tuple[int, int, int]]:
        for index, head in enumerate(self._heads):
            start = data.find(head)
            while start >= 0:
                yield index, start, start + len(head)
                start = data.find(head, start + 1)


def _automaton(heads: list[bytes]) -> Search | None:
    """Return a search by Aho-Corasick; None if the library is not installed."""
    try:
        # Imported here, because most agents never need its memory.
        from ahocorasick_rs import BytesAhoCorasick, Implementation
    except ImportError:
        return None
    kind = Implementation.DFA if len(heads) <= _MOST_IN_A_TABLE else Implementation.ContiguousNFA
    automaton = BytesAhoCorasick(heads, implementation=kind)
    return lambda data: automaton.find_matches_as_indexes(data, overlapping=True)
