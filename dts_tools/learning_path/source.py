"""Cuts excerpts from the installed source of dts, so that no copy of the code can go stale."""

import ast
import textwrap
from collections.abc import Sequence
from dataclasses import dataclass

from dts_tools.learning_path.directions import SOURCE_ROOT


class ExcerptError(Exception):
    """An excerpt is missing in its file, or ambiguous."""


@dataclass(frozen=True, slots=True)
class Place:
    """Lines of a file, chosen in one of two ways, or else the whole file.

    `name` is a function of Python or Lua, a constant, a class, or `Class.method`. Without a name, the excerpt begins at
    the only line that starts with `first`, and ends at the next line that starts with `last`. Indentation is ignored.
    Without `last`, it is one line. With a name, `last` ends the excerpt before the end of the definition.
    """

    file: str
    name: str = ""
    first: str = ""
    last: str = ""


@dataclass(frozen=True, slots=True)
class Excerpt:
    """The lines `first` to `last` of a file, counted from 1, without their common indentation."""

    file: str
    first: int
    last: int
    code: str

    @property
    def label(self) -> str:
        return f"{self.file}:{self.first}" + (f"-{self.last}" if self.last > self.first else "")


def cut(place: Place) -> Excerpt:
    """Read the lines of an excerpt from its file. Raises ExcerptError."""
    try:
        lines = (SOURCE_ROOT / place.file).read_text(encoding="utf-8").split("\n")
        spans = _spans(place, lines)
    except (OSError, UnicodeError, SyntaxError) as error:
        raise ExcerptError(f"can't read {place.file}: {error}") from error
    if len(spans) != 1:
        wanted = " to ".join(f"`{part}`" for part in (place.name, place.first, place.last) if part)
        raise ExcerptError(f"{place.file} must contain {wanted} once, but contains it {len(spans)} times")
    [(first, last)] = spans
    return Excerpt(place.file, first, last, textwrap.dedent("\n".join(lines[first - 1 : last])))


def _spans(place: Place, lines: Sequence[str]) -> list[tuple[int, int]]:
    """Return the first and last line number of each match."""
    stripped = [line.lstrip() for line in lines]
    if not place.name and not place.first:
        return [(1, len("\n".join(lines).splitlines()))]
    if not place.name:
        return _between(stripped, place.first, place.last)
    if not place.last:
        return _named(place, lines)
    shortened = []
    for first, last in _named(place, lines):
        ends = [number for number in range(first, last + 1) if stripped[number - 1].startswith(place.last)]
        shortened += [(first, end) for end in ends[:1]]
    return shortened


def _named(place: Place, lines: Sequence[str]) -> list[tuple[int, int]]:
    if place.file.endswith(".lua"):
        spans = _between(lines, f"local function {place.name}(", "end")
        # A comment in the line above a Lua function is its docstring.
        return [(first - 1 if lines[first - 2].startswith("--") else first, last) for first, last in spans]
    body = ast.parse("\n".join(lines)).body
    members = [member for node in body if isinstance(node, ast.ClassDef) for member in node.body]
    return _definitions(body, place.name) or _definitions(members, place.name) or _constants(body, place.name)


def _constants(body: Sequence[ast.stmt], name: str) -> list[tuple[int, int]]:
    spans = []
    for node in body:
        if isinstance(node, ast.Assign | ast.AnnAssign):
            target = node.targets[0] if isinstance(node, ast.Assign) else node.target
            if ast.unparse(target) == name:
                spans.append((node.lineno, node.end_lineno or node.lineno))
    return spans


def _between(lines: Sequence[str], first: str, last: str) -> list[tuple[int, int]]:
    starts = [number for number, line in enumerate(lines, 1) if line.startswith(first)]
    ends = [number for number, line in enumerate(lines, 1) if line.startswith(last)]
    return [(start, min(end for end in ends if end >= start)) for start in starts if ends and ends[-1] >= start]


def _definitions(body: Sequence[ast.stmt], name: str) -> list[tuple[int, int]]:
    outer, _, inner = name.partition(".")
    nodes = [node for node in body if isinstance(node, ast.FunctionDef | ast.ClassDef) and node.name == outer]
    if inner:
        return [span for node in nodes for span in _definitions(node.body, inner)]
    starts = [node.decorator_list[0].lineno if node.decorator_list else node.lineno for node in nodes]
    return [(start, node.end_lineno or start) for start, node in zip(starts, nodes, strict=True)]
