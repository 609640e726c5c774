"""Shortens a step of a demo until it fits on the screen, and says what was left out."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass

from rich.console import Console, Group, RenderableType
from rich.text import Text

from dts_tools.demo.engine.texts import Texts
from dts_tools.demo.terminal.panels import Panel

ROWS, FEW_ROWS = 10, 3
"""The most rows of a panel, and how many it keeps for as long as something else can be left out."""
ASIDE = "dim"
"""The style of the commands beside claims."""
PROSE = "none"
"""The style of an explanation among the lines. It is never left out."""


@dataclass(slots=True)
class Fitting:
    """What one step leaves out to fit into `room` lines. It only ever leaves out more, so the screen does not jump."""

    console: Console
    phrases: Texts
    room: int
    rows: int = ROWS
    folded: bool = False
    asides: int = 0
    panels: int = 0
    lines: int = 0

    def frame(
        self, lines: Sequence[Text], panels: Sequence[Panel], draw: Callable[[Sequence[Panel]], RenderableType]
    ) -> RenderableType:
        """Return the narration, and below it the panels as `draw` draws them."""
        while True:
            kept, shown = self._lines(lines), panels[: max(1, len(panels) - self.panels)]
            frame = Group(
                *kept, Text(), draw([panel.brief(self.rows) for panel in shown]), *self._note(panels[len(shown) :])
            )
            if len(self.console.render_lines(frame)) <= self.room or not self._shorten(lines, panels):
                return frame

    def _shorten(self, lines: Sequence[Text], panels: Sequence[Panel]) -> bool:
        """Leave out the least important thing that is still shown. Return False if there is none."""
        if not self.folded:
            self.folded = True
        elif self.rows > FEW_ROWS:
            self.rows = max(FEW_ROWS, min(self.rows, max((len(panel.rows) for panel in panels), default=0)) - 1)
        elif self.asides < sum(line.style == ASIDE for line in lines):
            self.asides += 1
        elif self.rows > FEW_ROWS - 1:
            self.rows -= 1
        elif self.panels < len(panels) - 1:
            self.panels += 1
        elif self.lines < len(lines):
            self.lines += 1
        else:
            return False
        return True

    def _lines(self, lines: Sequence[Text]) -> list[Text]:
        found = self._folded(lines) if self.folded else list(lines)
        for index in reversed([index for index, line in enumerate(found) if line.style == ASIDE][: self.asides]):
            del found[index]
        # The last line is the claim or the question that the demo waits for.
        early = [index for index, line in enumerate(found[:-1]) if line.style != PROSE][: self.lines]
        if not early:
            return found
        note = Text(self.phrases("demo.earlier", count=len(early)), style="dim")
        return [note, *(line for index, line in enumerate(found) if index not in early)]

    def _folded(self, lines: Sequence[Text]) -> list[Text]:
        """Replace successive commands with the same beginning by the first one and their number."""
        found: list[Text] = []
        start, others = "", 0
        for line in lines:
            begins = line.plain.partition("'")[0] if line.plain.startswith("$ ") else ""
            if not begins or begins != start:
                found.append(line)
                start, others = begins, 0
                continue
            others += 1
            more = Text.assemble((f"    {self.phrases('demo.more', count=others)}", "dim"))
            found[len(found) - (others > 1) :] = [more]
        return found

    def _note(self, hidden: Sequence[Panel]) -> list[Text]:
        names = ", ".join(self.phrases(f"panel.{panel.id}") for panel in hidden)
        return [Text(f"  {self.phrases('demo.no_room', panels=names)}", style="dim")] if hidden else []
