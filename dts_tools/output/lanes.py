"""Lanes: the columns and arrows of a sequence diagram, as text."""

from collections.abc import Collection, Sequence
from itertools import accumulate


class Lanes:
    """A column for each name, at least `narrowest` characters wide."""

    def __init__(self, names: Sequence[str], narrowest: int = 0) -> None:
        cells = [name.center(max(narrowest, len(name) + 1)) for name in names]
        starts = accumulate(map(len, cells), initial=0)
        self._middles = {name: start + len(cell) // 2 for name, cell, start in zip(names, cells, starts, strict=False)}
        self.head = "".join(cells)
        """The line with the names. Each row is as long."""

    def row(
        self,
        source: str = "",
        target: str = "",
        *,
        dashed: bool = False,
        arrives: bool = True,
        busy: Collection[str] = (),
    ) -> str:
        """Return an arrow, or a star at `source` if `target` has no column. `busy` columns are thick."""
        marks = dict.fromkeys(self._middles.values(), "│")
        start, end = self._middles.get(source, -1), self._middles.get(target, -1)
        if end >= 0:
            step = 1 if end > start else -1
            marks |= dict.fromkeys(range(start + step, end, step), "╌" if dashed else "─")
            marks[end - step] = "✗" if not arrives else ("▶" if step > 0 else "◀")
        marks |= {self._middles.get(name, -1): "┃" for name in busy}
        marks[start] = "●" if end >= 0 else "✱"
        return "".join(marks.get(column, " ") for column in range(len(self.head)))
