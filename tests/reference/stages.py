"""The generated parts of the stages' READMEs: links to lines of the code, which a hosting site can follow."""

import tomllib
from pathlib import Path

from dts_tools.lab.stages import BUILT_IN
from dts_tools.learning_path.reading import reading_guide
from dts_tools.learning_path.source import Excerpt, Place, cut
from tests.reference.blocks import table

DESIGN = tomllib.loads(Path(__file__).with_name("stage_design.toml").read_text(encoding="utf-8"))
IDEA = {"en": "What the real code adds", "zh-CN": "完整版多做了什么"}
FULL_STOP = {"en": ".", "zh-CN": "。"}


def design(stage: str, language: str) -> str:
    """Return the table from each requirement of a stage to its interface, its implementation and its wiring."""
    links = {name: _link_to_definition(name, file) for name, file in DESIGN["names"].items()}
    rows = []
    for row in DESIGN[stage]:
        requirement, implementation = row[language]
        interface = row.get(f"interface_{language}", row["interface"])
        wiring = cut(Place(f"{BUILT_IN[stage]}/__main__.py", first=row["line"]))
        chosen_in = f"[`__main__.py:{wiring.first}`](__main__.py#L{wiring.first})"
        rows.append((requirement, interface.format_map(links), implementation.format_map(links), chosen_in))
    return table(DESIGN["head"][language], rows)


def excerpts(stage: str, language: str) -> str:
    """Return the comparisons of `dts read` with links to their lines. The site shows the code itself in their place."""
    guide = reading_guide(int(stage), language)
    rows = []
    for comparison in guide.comparisons:
        idea = f"**{comparison.title}{FULL_STOP[language]}** {comparison.problem} {comparison.remedy}"
        solution = " ".join(map(_link_to_lines, comparison.solution))
        real = " ".join(map(_link_to_lines, comparison.real))
        rows.append((idea, solution, real))
    script = guide.script
    lua = {excerpt.file for excerpt in script.excerpts if excerpt.file.endswith(".lua")}
    script_links = " ".join(f"[`{Path(file).name}`](../{file})" for file in sorted(lua))
    rows.append((f"**{script.title}**", "", script_links))
    return table((IDEA[language], guide.solution_heading, guide.real_heading), rows)


def _link_to_definition(name: str, file: str) -> str:
    return f"[`{name}`](../{file}#L{cut(Place(file, name)).first})"


def _link_to_lines(excerpt: Excerpt) -> str:
    return f"[`{Path(excerpt.file).name}:{excerpt.first}`](../{excerpt.file}#L{excerpt.first}-L{excerpt.last})"
