"""Reads the header in which a Python script names its dependencies (PEP 723)."""

import tomllib
from dataclasses import dataclass
from datetime import date
from itertools import takewhile
from typing import Any

from packaging.requirements import InvalidRequirement, Requirement
from packaging.specifiers import InvalidSpecifier, SpecifierSet
from packaging.utils import canonicalize_name

from common.text.phrases import phrase

FIRST_LINE, LAST_LINE = "# /// script", "# ///"
MAX_HEADER = 65_536
"""The largest header, in characters."""
_EXAMPLE = '# dependencies = ["requests<3"]'


@dataclass(frozen=True, slots=True)
class ScriptHeader:
    """What a script needs. Headers that differ only in order and spelling are equal."""

    dependencies: tuple[str, ...] = ()
    requires_python: str = ""
    exclude_newer: str = ""
    """Packages that were published after this time are not used."""


def read_header(script: str) -> ScriptHeader:
    """Return the header of a script. Raises ValueError if it is missing or invalid."""
    try:
        table = tomllib.loads(_toml_of(script))
    except (tomllib.TOMLDecodeError, RecursionError) as error:
        raise ValueError(phrase("header.toml", "the script's header is not valid TOML: {}", str(error))) from None
    options = _uv_options(table)
    # Ignoring an index of the script could install another package of the same name.
    unknown = sorted(table.keys() - {"dependencies", "requires-python", "tool"})
    unknown += [f"tool.uv.{name}" for name in options if name != "exclude-newer"]
    if unknown:
        english = (
            "the script's header has {}, but dts reads only dependencies, requires-python and tool.uv.exclude-newer. "
            "Package indexes are set on the agents"
        )
        raise ValueError(phrase("header.unknown", english, repr(unknown[0][:100])))
    listed = table.get("dependencies", [])
    if not isinstance(listed, list):
        raise _invalid("dependencies", listed, '["requests<3"]')
    dependencies = tuple(sorted(set(map(_requirement, listed))))
    return ScriptHeader(dependencies, _versions(table.get("requires-python", "")), _time(options.get("exclude-newer")))


def _toml_of(script: str) -> str:
    """Return the header without its comment signs. Its lines keep their numbers, for errors."""
    lines = script.removeprefix("\ufeff").replace("\r\n", "\n").replace("\r", "\n").split("\n")
    if FIRST_LINE not in lines:
        english = "the script has no PEP 723 header. Add these three lines, without indentation: `{}`, `{}`, `{}`"
        raise ValueError(phrase("header.missing", english, FIRST_LINE, _EXAMPLE, LAST_LINE))
    start = lines.index(FIRST_LINE) + 1
    comment = _comment_at(lines, start)
    if LAST_LINE not in comment:
        english = "the header in line {} has no end: each of its lines must start with `# `, and the last must be `{}`"
        raise ValueError(phrase("header.open", english, start, LAST_LINE))
    inside = comment[: len(comment) - 1 - comment[::-1].index(LAST_LINE)]
    if FIRST_LINE in lines[start:] and LAST_LINE in _comment_at(lines, lines.index(FIRST_LINE, start)):
        raise ValueError(phrase("header.twice", "the script has two headers: merge them into one"))
    if sum(map(len, inside)) > MAX_HEADER:
        raise ValueError(phrase("header.long", "the script's header has more than {} characters", f"{MAX_HEADER:,}"))
    return "\n" * start + "\n".join(line[2:] for line in inside)


def _comment_at(lines: list[str], start: int) -> list[str]:
    return list(takewhile(lambda line: line == "#" or line.startswith("# "), lines[start:]))


def _uv_options(table: dict[str, Any]) -> dict[str, Any]:
    tools = table.get("tool", {})
    options = tools.get("uv", {}) if isinstance(tools, dict) else tools
    if not isinstance(options, dict):
        raise _invalid("tool.uv", options, '{ exclude-newer = "2026-01-31" }')
    return options


def _requirement(text: object) -> str:
    # A line end in a URL would add an option to the file that uv reads.
    if isinstance(text, str) and text.isprintable():
        try:
            requirement = Requirement(text)
        except InvalidRequirement, RecursionError:
            pass
        else:
            requirement.name = canonicalize_name(requirement.name)
            return str(requirement)
    raise _invalid("dependencies", text, '"requests>=2.31,<3"')


def _versions(text: object) -> str:
    if isinstance(text, str):
        try:
            return str(SpecifierSet(text))
        except InvalidSpecifier:
            pass
    raise _invalid("requires-python", text, '">=3.11"')


def _time(value: object) -> str:
    if isinstance(value, date):
        return value.isoformat()
    if value is None or (isinstance(value, str) and value.isprintable()):
        return value or ""
    raise _invalid("tool.uv.exclude-newer", value, '"2026-01-31"')


def _invalid(key: str, value: object, example: str) -> ValueError:
    english = "{} in the script's header has the invalid value {}; write it like {}"
    return ValueError(phrase("header.value", english, key, repr(value)[:100], example))
