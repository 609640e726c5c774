"""Internal. The guide to a stage's real code: excerpts of it, each with the tiny lines that it replaces."""

import tomllib
from collections.abc import Callable
from dataclasses import dataclass
from importlib.resources import files
from pathlib import Path

from dts_tools.demo.engine.texts import load
from dts_tools.lab.stages import stage
from dts_tools.learning_path.directions import SOURCE_ROOT
from dts_tools.learning_path.source import Excerpt, Place, cut

DATA = "dts_tools.learning_path.excerpts"


@dataclass(frozen=True, slots=True)
class Comparison:
    """One idea in both versions. `problem` says what goes wrong in `tiny`, and `remedy` how `real` prevents it."""

    id: str
    title: str
    problem: str
    remedy: str
    tiny: tuple[Excerpt, ...]
    real: tuple[Excerpt, ...]


@dataclass(frozen=True, slots=True)
class Interface:
    """The Python interface that a stage is built around. `text` says who calls it."""

    title: str
    text: str
    excerpts: tuple[Excerpt, ...]


@dataclass(frozen=True, slots=True)
class ReadingGuide:
    """The interface of a stage and its comparisons in reading order, with texts in one language."""

    readme: Path
    interface: Interface
    introduction: str
    comparisons: tuple[Comparison, ...]
    tiny_heading: str
    real_heading: str

    @property
    def files(self) -> list[str]:
        """The files of the real excerpts, relative to SOURCE_ROOT."""
        real = [excerpt for comparison in self.comparisons for excerpt in comparison.real]
        return list(dict.fromkeys(excerpt.file for excerpt in (*self.interface.excerpts, *real)))


def reading_guide(number: int, language: str) -> ReadingGuide:
    """Return the guide to a stage, with excerpts from the installed source. Raises ExcerptError."""
    texts = load(DATA, language)
    places = tomllib.loads((files(DATA) / "places.toml").read_text(encoding="utf-8"))
    comparisons = tuple(
        Comparison(
            name,
            title=texts(f"{number}.{name}.title"),
            problem=texts(f"{number}.{name}.problem"),
            remedy=texts(f"{number}.{name}.remedy"),
            tiny=tuple(cut(Place(**place)) for place in sides["tiny"]),
            real=tuple(cut(Place(**place)) for place in sides["real"]),
        )
        for name, sides in places[str(number)].items()
    )
    excerpts = tuple(cut(Place(**place)) for place in places["interface"][str(number)])
    interface = Interface(texts("interface"), texts(f"{number}.interface"), excerpts)
    readme = SOURCE_ROOT / stage(str(number)).package / ("README.md" if language == "en" else f"README.{language}.md")
    return ReadingGuide(readme, interface, texts(f"{number}.introduction"), comparisons, texts("tiny"), texts("real"))


def as_markdown(guide: ReadingGuide, code: Callable[[ReadingGuide, Comparison], str] | None = None) -> str:
    """Return a guide as Markdown. `code` lays out both versions; by default, one is above the other."""
    listings = [f"`{excerpt.label}`\n\n```py\n{excerpt.code}\n```" for excerpt in guide.interface.excerpts]
    blocks = [f"### {guide.interface.title}", guide.interface.text, *listings, guide.introduction]
    for number, comparison in enumerate(guide.comparisons, 1):
        blocks += [f"### {number}. {comparison.title}", f"{comparison.problem}\n{comparison.remedy}"]
        blocks.append((code or _code_blocks)(guide, comparison))
    return "\n\n".join(blocks)


def _code_blocks(guide: ReadingGuide, comparison: Comparison) -> str:
    return "\n\n".join(
        f"{heading} (`{excerpt.label}`)\n\n```{Path(excerpt.file).suffix[1:]}\n{excerpt.code}\n```"
        for heading, excerpts in ((guide.tiny_heading, comparison.tiny), (guide.real_heading, comparison.real))
        for excerpt in excerpts
    )
