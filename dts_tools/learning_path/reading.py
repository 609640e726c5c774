"""Internal. The guide to a stage's real code. It is a section of the stage's README."""

import re
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from dts_tools.demo.engine.purposes import LINK, PATH, ROW
from dts_tools.demo.engine.texts import load
from dts_tools.demo.terminal.wrapping import paragraphs
from dts_tools.lab.stages import stage
from dts_tools.learning_path.directions import SOURCE_ROOT, TEXTS


@dataclass(frozen=True, slots=True)
class ReadingGuide:
    """`text` is Markdown. `files` are in reading order, and relative to SOURCE_ROOT."""

    readme: Path
    text: str
    files: tuple[str, ...]


def reading_guide(number: int, language: str) -> ReadingGuide:
    """Return the section on the code with its first subsection, which compares it with the tiny version."""
    readme = SOURCE_ROOT / stage(str(number)).package / ("README.md" if language == "en" else f"README.{language}.md")
    heading = f"\n## {load(TEXTS, language)('read.section')}\n"
    section = readme.read_text(encoding="utf-8").partition(heading)[2].partition("\n## ")[0]
    parts = re.split(r"(?m)^(?=### )", section)[:2]
    files = tuple(file for cell, _ in ROW.findall(parts[0]) for file in PATH.findall(cell) if file.endswith(".py"))
    return ReadingGuide(readme, LINK.sub(r"\1", "".join(parts)).strip(), files)


def plain_lines(markdown: str, width: int) -> Iterator[str]:
    """Lay out a guide for a terminal. Each cell of a table gets its own line, because columns would cut the paths."""
    for block in markdown.split("\n\n"):
        if block.startswith("```"):
            yield from block.splitlines()[1:-1]
        elif block.startswith("|"):
            header, _, *rows = (row.strip("| ").split(" | ") for row in block.replace("`", "").splitlines())
            yield " → ".join(header)
            for first, *others in rows:
                yield f"  {first}"
                for cell in others:
                    yield "    → " + "\n      ".join(paragraphs(cell, width - 6))
        else:
            yield from paragraphs(block.lstrip("# "), width)
        yield ""
