"""Lays out the guide to the real code for a terminal or a pipe."""

from collections.abc import Iterator, Sequence
from itertools import zip_longest

from rich.console import Console
from rich.syntax import Syntax
from rich.text import Text

from dts_tools.demo.terminal.wrapping import paragraphs
from dts_tools.learning_path.reading import Comparison, Legend, ReadingGuide
from dts_tools.learning_path.source import Excerpt

WIDE = 160
"""From this many columns on, the two versions are side by side."""
NARROWEST_SOLUTION = 56
"""The columns that the course's solution keeps beside long lines of real code."""
PROSE = 100
"""The longest line of prose, in columns."""
UNWRAPPED = 1_000
"""A width at which no line of code is wrapped."""
GUTTER = len("123  ")
DIVIDER = " │ "


def guide_lines(guide: ReadingGuide, columns: int | None) -> Iterator[Text]:
    """Yield the styled lines of a guide. `columns` is the width of the terminal, or None in a pipe.

    Code is never cut off. A terminal gets long lines wrapped, and a pipe gets them as they are.
    """
    prose = min(columns or PROSE, PROSE)
    yield from map(Text, paragraphs(guide.interface.text, prose))
    yield Text()
    yield from _listing(guide.interface.title, guide.interface.excerpts, columns or UNWRAPPED)
    yield from _legend(guide.names_heading, guide.interface.names, prose)
    yield Text()
    yield from map(Text, paragraphs(guide.introduction, prose))
    for number, comparison in enumerate(guide.comparisons, 1):
        yield Text()
        yield from (Text(line, "bold") for line in paragraphs(f"{number}. {comparison.title}", prose))
        yield from map(Text, paragraphs(f"{comparison.problem}\n\n{comparison.remedy}", prose))
        yield Text()
        if columns and columns >= WIDE:
            yield from _side_by_side(guide, comparison, columns)
        else:
            yield from _listing(guide.solution_heading, comparison.solution, columns or UNWRAPPED)
            yield Text()
            yield from _listing(guide.real_heading, comparison.real, columns or UNWRAPPED)
        yield from _legend(guide.names_heading, comparison.names, prose)
    yield from _script(guide, prose, columns or UNWRAPPED)
    yield Text()
    yield from map(Text, paragraphs(guide.library, prose))
    yield Text()


def _script(guide: ReadingGuide, prose: int, width: int) -> Iterator[Text]:
    """Yield the stage's script: the notation that it uses, and then each passage below its explanation."""
    script = guide.script
    yield Text()
    yield from (Text(line, "bold") for line in paragraphs(script.title, prose))
    yield from map(Text, paragraphs(script.introduction, prose))
    yield from _legend(script.notation_heading, script.notation, prose)
    for passage in script.passages:
        yield Text()
        yield from map(Text, paragraphs(passage.text, prose))
        yield from _numbered(passage.excerpts, width)
    yield from _legend(guide.names_heading, script.names, prose)


def _legend(heading: str, legend: Legend, width: int) -> Iterator[Text]:
    """Yield a heading, and each name with its explanation."""
    if not legend:
        return
    yield Text()
    yield Text(heading, "bold")
    for name, text in legend.items():
        first, *others = paragraphs(f"{name}: {text}", width - GUTTER)
        line = Text(f"  {first}")
        line.stylize("cyan", 0, len(f"  {name}"))
        yield line
        yield from (Text(" " * GUTTER + other) for other in others)


def _side_by_side(guide: ReadingGuide, comparison: Comparison, columns: int) -> Iterator[Text]:
    room = columns - len(DIVIDER)
    real = list(_listing(guide.real_heading, comparison.real, room - NARROWEST_SOLUTION))
    solution = list(_listing(guide.solution_heading, comparison.solution, room - max(line.cell_len for line in real)))
    width = max(line.cell_len for line in solution)
    for left, right in zip_longest(solution, real, fillvalue=Text()):
        yield Text.assemble(left, " " * (width - left.cell_len), (DIVIDER, "dim"), right)


def _listing(heading: str, excerpts: Sequence[Excerpt], width: int) -> Iterator[Text]:
    yield Text(heading, "bold")
    yield from _numbered(excerpts, width)


def _numbered(excerpts: Sequence[Excerpt], width: int) -> Iterator[Text]:
    """Yield each excerpt with its file and line numbers."""
    for excerpt in excerpts:
        yield from _wrapped(Text(excerpt.label, "underline"), width)
        syntax = Syntax("", Syntax.guess_lexer(excerpt.file), theme="ansi_dark", background_color="default")
        for number, line in enumerate(syntax.highlight(excerpt.code).split("\n"), excerpt.first):
            gutter = f"{number:>3}"
            for part in _wrapped(line, width - GUTTER):
                yield Text.assemble((gutter.ljust(GUTTER if part else 0), "dim"), part)
                gutter = ""


def _wrapped(line: Text, width: int) -> Iterator[Text]:
    """Break a line at spaces where possible. Its continuations are indented more than the line itself."""
    if line.cell_len <= width:
        yield line
        return
    depth = len(line.plain) - len(line.plain.lstrip())
    indent = " " * min(depth, width // 3)
    parts = line[depth:].wrap(Console(), max(1, width - len(indent) - 4), overflow="fold", no_wrap=False)
    for number, part in enumerate(parts):
        part.rstrip()
        yield Text.assemble(indent, "    " if number else "", part)
