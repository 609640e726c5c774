"""Patterns: finds many byte strings at once, and the beginning of one at the end of a text."""

from bisect import bisect_right
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator
from typing import Self

from stage5_ops.access.secrets.forms import Forms
from stage5_ops.agents.secrets.escapes import Escapes
from stage5_ops.agents.secrets.pieces import Pieces

Span = tuple[int, int]
"""The offsets of the first byte, and of the one after the last."""
Search = Callable[[bytes], Iterable[tuple[int, int, int]]]
"""Returns the index of the head, the start and the end of each occurrence of a head, including overlapping ones."""

HEAD = 24
"""Only so many bytes of each pattern are searched, and the rest is compared. So long values need no large automaton."""
CONTEXT = 256
"""So many bytes before the unfinished end of a stream must be scanned again, because a piece may begin in them."""
_WORTH_AN_AUTOMATON = 50_000
"""After so many bytes, `bytes.find` has taken about as long as building an automaton. Most tasks print less."""
_BYTES_PER_CALL = 200
"""What a search costs at least, so that many short writes count too."""
_MOST_IN_A_TABLE = 80_000
"""Heads with up to so many bytes in all get the fastest kind of automaton, which takes about 300 bytes for each."""
_MOST_MISSES = 500
"""A seed that led to no secret so often is an ordinary word, which has cost as much as a new automaton."""
_WORTH_A_FILTER = 2000
"""In so many bytes, `bytes.find` takes longer than ruling a head out."""


class Patterns:
    """A set of byte strings, none of them empty, and texts as in `Forms`. One search finds all. For one thread."""

    def __init__(
        self, patterns: Iterable[bytes], with_escapes: Iterable[str] = (), in_pieces: Iterable[str] = ()
    ) -> None:
        self._exact = set(patterns)
        self._escapes, self._pieces = Escapes(with_escapes), Pieces(in_pieces)
        self._by_head: dict[bytes, list[bytes]] = {}
        for pattern in self._exact:
            self._by_head.setdefault(pattern[:HEAD], []).append(pattern)
        self._misses: Counter[tuple[Escapes | Pieces, bytes]] = Counter()
        self._common: list[tuple[Escapes | Pieces, bytes]] = []
        self._searched = 0
        self._index()

    def _index(self) -> None:
        self._sorted = sorted({*self._exact, *self._escapes.seeds})
        self._longest = max(map(len, self._sorted), default=0)
        self._heads = list({*self._by_head, *self._escapes.seeds, *self._pieces.seeds})
        self._longest_head = max(map(len, self._heads), default=0)
        self._search: Search | None = None

    @classmethod
    def of(cls, forms: Collection[str], more: Iterable[bytes] = ()) -> Self:
        """Return the patterns for these texts in UTF-8, and for `more`."""
        exact = [*(form.encode(errors="replace") for form in forms), *more]
        return cls(exact, forms.with_escapes, forms.in_pieces) if isinstance(forms, Forms) else cls(exact)

    def scan(self, data: bytes) -> tuple[list[Span], int]:
        """Return all occurrences in order, and the offset from which `data` ends with an unfinished one.

        Without an unfinished one, that offset is the length of `data`.
        """
        self._narrow_common_seeds()
        spans, unfinished = [], self._pieces.unfinished(data)
        exact_end = masked_end = 0
        # At each offset the longest head comes first: an exact match spares the slower comparisons inside it.
        for start, _, index in sorted((start, -end, index) for index, start, end in self._find_heads(data)):
            head = self._heads[index]
            for pattern in self._by_head.get(head, ()):
                if data.startswith(pattern, start):
                    spans.append((start, start + len(pattern)))
                    exact_end = max(exact_end, start + len(pattern))
            if len(data) - self._longest < start < unfinished and self._begins_one(data[start:]):
                unfinished = start
            # Near the end of a piece, another form of the same text may match further.
            if start + len(head) > max(exact_end, masked_end - HEAD) or self._may_go_on(head, exact_end - start):
                for first, end, is_open in self._around(data, head, start):
                    unfinished = min(unfinished, first) if is_open else unfinished
                    if first < end:
                        spans.append((first, end))
                        masked_end = max(masked_end, end)
        # Less than a head is left here, so the search can't have found it.
        ends = range(max(0, len(data) - self._longest_head + 1), unfinished)
        return sorted(spans), next((start for start in ends if self._begins_one(data[start:])), unfinished)

    def beginnings(self, data: bytes) -> Iterator[Span]:
        """Yield where at least the head of a pattern occurs, as far as it matches."""
        for index, start, end in self._find_heads(data):
            for pattern in self._by_head.get(self._heads[index], ()):
                same = end - start
                while same < len(pattern) and data[start + same : start + same + 1] == pattern[same : same + 1]:
                    same += 1
                yield start, start + same

    def _may_go_on(self, head: bytes, masked: int) -> bool:
        """Return whether an escaped text with this head is longer than the bytes that are masked from there."""
        return head in self._escapes.seeds and any(len(text) > masked for text, _ in self._escapes.seeds[head])

    def _around(self, data: bytes, head: bytes, start: int) -> Iterator[tuple[int, int, bool]]:
        for finder in (self._escapes, self._pieces):
            if head in finder.seeds:
                found = list(finder.around(data, head, start))
                yield from found
                if not any(first < end or is_open for first, end, is_open in found):
                    self._misses[finder, head] += 1
                    if self._misses[finder, head] == _MOST_MISSES:
                        self._common.append((finder, head))

    def _narrow_common_seeds(self) -> None:
        if self._common:
            for finder, seed in self._common:
                finder.narrow(seed)
            self._common.clear()
            self._index()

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
        for index, head in enumerate(self._heads) if len(data) < _WORTH_A_FILTER else self._possible_heads(data):
            start = data.find(head)
            while start >= 0:
                yield index, start, start + len(head)
                start = data.find(head, start + 1)

    def _possible_heads(self, data: bytes) -> Iterator[tuple[int, bytes]]:
        """Wherever seven bytes occur, four of them are at an offset that is a multiple of four."""
        words = {data[at : at + 4] for at in range(0, len(data), 4)}
        for index, head in enumerate(self._heads):
            if len(head) < 7 or not words.isdisjoint((head[:4], head[1:5], head[2:6], head[3:7])):
                yield index, head


def _automaton(heads: list[bytes]) -> Search | None:
    """Return a search by Aho-Corasick; None if the library is not installed."""
    try:
        # Imported here, because most agents never need its memory.
        from ahocorasick_rs import BytesAhoCorasick, Implementation
    except ImportError:
        return None
    kind = Implementation.DFA if sum(map(len, heads)) <= _MOST_IN_A_TABLE else Implementation.ContiguousNFA
    automaton = BytesAhoCorasick(heads, implementation=kind)
    return lambda data: automaton.find_matches_as_indexes(data, overlapping=True)
