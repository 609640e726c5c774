"""Adds source code to the READMEs of the stages: tiny files, and excerpts of real files."""

import re
from collections.abc import Iterable
from pathlib import Path

from dts_tools.demo.engine.texts import Texts
from dts_tools.learning_path.reading import Comparison, ReadingGuide, as_markdown
from dts_tools.learning_path.source import Excerpt
from dts_tools.tiny.shows import TOUR, shows_of

EXCERPTS = re.compile(r"<!-- make reference: excerpts .*?<!-- /reference -->", re.DOTALL)
"""The table of links to the excerpts, which a README has for readers of the repository."""
FAULT_ROW = re.compile(r"^(\| .+)( \| `dts tiny \d --show ([\w-]+)` \|)", re.MULTILINE)
HEADING = re.compile(r"^(##+) ", re.MULTILINE)


def fault_lines(root: Path, stage: int) -> dict[str, tuple[str, int]]:
    """Return the file and line number of each fault. Raises ValueError if its `cause` is not in exactly one line."""
    found = {}
    for name, show in shows_of(stage).items():
        if name == TOUR:
            continue
        file, _, code = show.cause.partition(": ")
        lines = (root / file).read_text(encoding="utf-8").splitlines() if file else []
        numbers = [number for number, line in enumerate(lines, 1) if code in line]
        if len(numbers) != 1:
            raise ValueError(f"dts_tools/tiny/shows.toml: `cause` of {stage}.{name} must quote one line of a tiny file")
        found[name] = file, numbers[0]
    return found


def with_code(root: Path, stage: int, readme: str, texts: Texts) -> str:
    """Return a README with the tiny files before its table of faults, in the order in which it names them."""
    faults = fault_lines(root, stage)
    paths = [*root.glob(f"stage{stage}_*/tiny_*.py"), *sorted(root.glob(f"stage{stage}_*/tiny/[!_]*.py"))]
    tiny = [path.relative_to(root).as_posix() for path in paths]
    tiny.sort(key=readme.index)
    for file in tiny:
        readme = readme.replace(f"](../{file})", f"](#{Path(file).stem})")

    def link_fault(row: re.Match[str]) -> str:
        if row[3] == TOUR:
            return row[0]
        file, number = faults[row[3]]
        label = texts("line", file=Path(file).name, number=number)
        return f'{row[1]}<br><a href="#line-{Path(file).stem}-{number}">{label}</a>{row[2]}'

    readme = FAULT_ROW.sub(link_fault, readme)
    *_, heading = HEADING.finditer(readme, 0, readme.index('<a href="#line-'))
    listings = [_listing(root, file, {number for name, number in faults.values() if name == file}) for file in tiny]
    section = [f"{heading[1]} {texts('tiny_code')}", texts("marked"), *listings]
    return "\n\n".join([readme[: heading.start()], *section, readme[heading.start() :]])


def with_excerpts(readme: str, guide: ReadingGuide) -> str:
    """Return a README with the excerpts of `dts read`. Raises ValueError if it has no marker for them."""
    before, after = EXCERPTS.split(readme)
    return before + as_markdown(guide, _side_by_side) + after


def _side_by_side(guide: ReadingGuide, comparison: Comparison) -> str:
    """Return both versions as the two columns of `.comparison` in docs/theme/site.css."""
    columns = [
        "\n".join([f"<div><p>{heading}</p>", *map(_excerpt_listing, excerpts), "</div>"])
        for heading, excerpts in ((guide.solution_heading, comparison.solution), (guide.real_heading, comparison.real))
    ]
    return "\n".join(['<div class="comparison">', *columns, "</div>"])


def _excerpt_listing(excerpt: Excerpt) -> str:
    options = f'{Path(excerpt.file).suffix} title="{excerpt.file}" linenums="{excerpt.first}"'
    return f"````{{{options}}}\n{excerpt.code}\n````"


def source_page(root: Path, file: str) -> str:
    """Return a page that shows a source file. The search leaves it out."""
    settings = "search: {exclude: true}\nhide: [navigation, toc]"
    return f"---\n{settings}\n---\n# `{Path(file).name}`\n\n{_listing(root, file)}\n"


def _listing(root: Path, file: str, marked: Iterable[int] = ()) -> str:
    """Return a code block. With `line_spans` of docs/site.yml, line 7 of agent.py has the anchor `line-agent-7`."""
    path = root / file
    options = f'{path.suffix} #{path.stem} title="{file}" linenums="1"'
    if numbers := " ".join(map(str, sorted(marked))):
        options += f' hl_lines="{numbers}"'
    return f"````{{{options}}}\n{path.read_text(encoding='utf-8')}````"
