"""Lays out two built-in stages side by side, for a terminal of 80 columns and 24 lines."""

from collections.abc import Iterator
from itertools import zip_longest

from rich.cells import cell_len
from rich.text import Text

from dts_tools.demo.engine.texts import Texts, load
from dts_tools.demo.terminal.wrapping import paragraphs
from dts_tools.lab.stages import StageSpec, stage
from dts_tools.learning_path.overview.facts import FIRST_FILES, design_of, guarantees_of, roles_of

TEXTS = "dts_tools.learning_path.overview"
ROLES = ("agent", "scheduler", "manager", "api")
LABEL_WIDTH = 16
GAP = 2


def overview_lines(before: StageSpec, after: StageSpec, language: str, width: int) -> Iterator[Text]:
    """Yield the table of both stages, then the faults, the trade-off and the files of the later stage."""
    texts = load(TEXTS, language)
    stages = (before, after)
    yield from _row("", [texts("stage", number=spec.number) for spec in stages], width, "bold")
    table = {"processes": [_processes(spec, texts) for spec in stages]}
    for spec in stages:
        for subject, choice in design_of(spec).items():
            table.setdefault(subject, []).append(texts(f"{subject}.{choice}"))
    for subject, (old, new) in table.items():
        yield from _row(texts(f"{subject}.label"), [old, new], width, "dim" if old == new else "")
    yield Text()
    earlier, later = sorted(spec.number for spec in stages)
    faults = [fault for number in range(earlier + 1, later + 1) for fault in _faults(number, texts)]
    if faults:
        label = texts("gained" if after.number == later else "lost")
        yield from _row(label, [texts("semicolon").join(faults)], width)
    elif earlier != later:
        yield from _row(texts("kept"), [texts("same_faults")], width)
    yield from _row(texts("trade.label"), [texts(f"trade.{later}")], width)
    yield from _row(texts("files"), ["\n\n".join(FIRST_FILES[later])], width)
    yield Text(texts("more", number=later), style="dim")


def _processes(spec: StageSpec, texts: Texts) -> str:
    roles = roles_of(spec)
    names = [texts(f"processes.{role}", count=roles[role]) for role in ROLES if roles[role]]
    # Two on a line, because Chinese would otherwise be broken within a name.
    return "\n\n".join(texts("comma").join(pair) for pair in (names[:2], names[2:]) if pair)


def _faults(number: int, texts: Texts) -> Iterator[str]:
    """Yield the faults that this stage is the first to survive."""
    for guarantee in guarantees_of(stage(str(number))).holds:
        if fault := texts.get(f"fault.{guarantee}"):
            yield fault


def _row(label: str, cells: list[str], width: int, style: str = "") -> Iterator[Text]:
    """Yield the lines of a row whose cells share the width beside the label."""
    cell_width = (width - LABEL_WIDTH + GAP) // len(cells)
    columns = [paragraphs(cell, cell_width - GAP) for cell in cells]
    for heading, *parts in zip_longest([label], *columns, fillvalue=""):
        content = "".join(_pad(part, cell_width) for part in parts).rstrip()
        yield Text.assemble((_pad(heading, LABEL_WIDTH), "cyan"), (content, style))


def _pad(text: str, width: int) -> str:
    return text + " " * (width - cell_len(text))
