"""The guide to a stage's real code: excerpts of it, each beside the course's last solution."""

import re
import tomllib
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from importlib.resources import files
from pathlib import Path

from dts_tools.demo.engine.texts import Texts, load
from dts_tools.lab.stages import stage
from dts_tools.learning_path.directions import SOURCE_ROOT
from dts_tools.learning_path.source import Excerpt, Place, cut

DATA = "dts_tools.learning_path.excerpts"
NAMES = f"{DATA}.names"
SCRIPTS = f"{DATA}.scripts"
LIBRARY = "common/"

Legend = Mapping[str, str]
"""Notes on names or signs in some excerpts, by name."""


@dataclass(frozen=True, slots=True)
class Comparison:
    """One idea in both versions. `problem` says what `solution` lacks, and `remedy` what `real` does about it."""

    id: str
    title: str
    problem: str
    remedy: str
    solution: tuple[Excerpt, ...]
    real: tuple[Excerpt, ...]
    names: Legend


@dataclass(frozen=True, slots=True)
class Interface:
    """The Python interface that a stage is built around. `text` says who calls it."""

    title: str
    text: str
    excerpts: tuple[Excerpt, ...]
    names: Legend


@dataclass(frozen=True, slots=True)
class Passage:
    """A few lines of a script, or its call, with the text that is shown before them."""

    id: str
    text: str
    excerpts: tuple[Excerpt, ...]


@dataclass(frozen=True, slots=True)
class Script:
    """The Lua script of a stage. `notation` explains the parts of Lua that its passages use."""

    title: str
    introduction: str
    notation_heading: str
    notation: Legend
    passages: tuple[Passage, ...]
    names: Legend

    @property
    def excerpts(self) -> list[Excerpt]:
        return [excerpt for passage in self.passages for excerpt in passage.excerpts]


@dataclass(frozen=True, slots=True)
class ReadingGuide:
    """The interface of a stage, its comparisons in reading order, and its script, with texts in one language."""

    readme: Path
    interface: Interface
    introduction: str
    comparisons: tuple[Comparison, ...]
    script: Script
    solution_heading: str
    real_heading: str
    names_heading: str
    library: str
    """Says how much of `common` a student has to read."""

    @property
    def files(self) -> list[str]:
        """The files of the real excerpts, relative to SOURCE_ROOT."""
        real = [excerpt for comparison in self.comparisons for excerpt in comparison.real]
        excerpts = [*self.interface.excerpts, *real, *self.script.excerpts]
        return list(dict.fromkeys(excerpt.file for excerpt in excerpts))


def reading_guide(number: int, language: str) -> ReadingGuide:
    """Return the guide to a stage, with excerpts from the installed source. Raises ExcerptError."""
    texts = load(DATA, language)
    notes = load(NAMES, language)
    places = tomllib.loads((files(DATA) / "places.toml").read_text(encoding="utf-8"))
    excerpts = _cut_all(places["interface"][str(number)])
    section = f"{number}.interface"
    interface = Interface(texts("interface"), texts(section), excerpts, _entries(notes, section))
    comparisons = []
    for name, sides in places[str(number)].items():
        section = f"{number}.{name}"
        solution = _cut_all(sides["solution"])
        real = _cut_all(sides["real"])
        title, problem, remedy = (texts(f"{section}.{part}") for part in ("title", "problem", "remedy"))
        names = _entries(notes, section)
        comparisons.append(Comparison(name, title, problem, remedy, solution, real, names))
    readme = SOURCE_ROOT / stage(str(number)).package / ("README.md" if language == "en" else f"README.{language}.md")
    return ReadingGuide(
        readme,
        interface,
        texts(f"{number}.introduction"),
        tuple(comparisons),
        _script(number, places["script"][str(number)], load(SCRIPTS, language), notes),
        solution_heading=texts("solution"),
        real_heading=texts("real"),
        names_heading=texts("names"),
        library=texts("library"),
    )


def _script(number: int, places: Mapping[str, Sequence[Mapping[str, str]]], texts: Texts, notes: Texts) -> Script:
    passages = tuple(Passage(name, texts(f"{number}.{name}"), _cut_all(lines)) for name, lines in places.items())
    lua = [excerpt for passage in passages for excerpt in passage.excerpts if excerpt.file.endswith(".lua")]
    return Script(
        texts(f"{number}.title"),
        texts(f"{number}.introduction"),
        texts("notation_heading"),
        _notation(lua, texts),
        passages,
        _entries(notes, f"{number}.script"),
    )


def _notation(lua: Sequence[Excerpt], texts: Texts) -> Legend:
    """Return the explanations of the words and signs of Lua that occur in these excerpts."""
    # Of a comment, only its sign counts.
    code = re.sub("--.*", "--", "\n".join(excerpt.code for excerpt in lua))
    return {sign.strip(): text for sign, text in _entries(texts, "notation").items() if sign in code}


def _entries(texts: Texts, section: str) -> Legend:
    """Return the texts of a section, like "1.queue", by their keys within it."""
    prefix = f"{section}."
    return {key.removeprefix(prefix): text for key, text in texts.items() if key.startswith(prefix)}


def _cut_all(places: Sequence[Mapping[str, str]]) -> tuple[Excerpt, ...]:
    return tuple(cut(Place(**place)) for place in places)


def as_markdown(guide: ReadingGuide, code: Callable[[ReadingGuide, Comparison], str] | None = None) -> str:
    """Return a guide as Markdown. `code` lays out both versions; by default, one is above the other."""
    listings = map(_code_block, guide.interface.excerpts)
    blocks = [f"### {guide.interface.title}", guide.interface.text, *listings, _bullets(guide.interface.names)]
    blocks.append(guide.introduction)
    for number, comparison in enumerate(guide.comparisons, 1):
        blocks += [f"### {number}. {comparison.title}", f"{comparison.problem}\n{comparison.remedy}"]
        blocks += [(code or _code_blocks)(guide, comparison), _bullets(comparison.names)]
    script = guide.script
    blocks += [f"### {script.title}", script.introduction, f"**{script.notation_heading}**", _bullets(script.notation)]
    for passage in script.passages:
        blocks += [passage.text, *map(_code_block, passage.excerpts)]
    return "\n\n".join(filter(None, [*blocks, _bullets(script.names), guide.library]))


def _code_block(excerpt: Excerpt) -> str:
    return f"`{excerpt.label}`\n\n```{Path(excerpt.file).suffix[1:]}\n{excerpt.code}\n```"


def _bullets(legend: Legend) -> str:
    return "\n".join(f"- `{name}`: {text}" for name, text in legend.items())


def _code_blocks(guide: ReadingGuide, comparison: Comparison) -> str:
    return "\n\n".join(
        f"{heading} (`{excerpt.label}`)\n\n```{Path(excerpt.file).suffix[1:]}\n{excerpt.code}\n```"
        for heading, excerpts in ((guide.solution_heading, comparison.solution), (guide.real_heading, comparison.real))
        for excerpt in excerpts
    )
