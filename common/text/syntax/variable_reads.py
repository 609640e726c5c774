"""Finds the variables that a script relies on: it reads them without a default, and neither sets nor tests them."""

import re
from collections.abc import Iterator
from enum import Enum, auto
from functools import lru_cache

from common.text.patterns import lazy_pattern
from common.text.syntax.expansion import COMMENT, expanded

_SEARCHED = 100_000
"""How many characters of a script are searched."""


class Read(Enum):
    """How a script reads a variable."""

    EXPANSION = auto()
    """$NAME in the script's own shell."""
    INNER = auto()
    """In the quoted code of a trap, an inner shell or an inner Python."""
    LOOKUP = auto()
    """From the environment, with printenv or getenv."""
    REQUIRED = auto()
    """From the environment, with an error if it is missing."""


_EXPANSION = lazy_pattern(r"\$\$|\$(\w++)|\$\{#?(\w++)(?!(?:\[\w\])?:?[-+=?])", re.ASCII)
_ARITHMETIC = lazy_pattern(r"\$\(\((?:[^()]|\([^()]*+\))*+\)\)")
_SUBSTITUTION = lazy_pattern(r"\$\((?!\()[^()]*+\)|`[^`]*+`")
_OPERAND = lazy_pattern(r"(?<![\w${])[A-Za-z_]\w*+")
_PRINTENV = lazy_pattern(r"(?:^|[\n;&|(`]|\b(?:then|else|do) )[ \t]*+printenv((?: \"?\w++\"?)++)(?![^\n;]{0,30}\|\|)")
_INNER_SHELL = lazy_pattern(r"(?:sh -[a-z]{0,5}c|\btrap) '([^']*+)'")
_GETENV = lazy_pattern(r"""(?:environ\.get|getenv)\(["'](\w++)["']\)(?! or\b)""")
_ENVIRON = lazy_pattern(r"""environ\[["'](\w++)["']\]""")
_HANDLED = lazy_pattern(
    r"""
      (?:^|[\s;&|("'{])(\w++)\+?=(?!"?\$\{?\1\b(?!:?-))          # NAME=value, but not NAME=$NAME
    | \$\{(\w++):?[?=+]
    | \bfor\ (\w++)
    | \b(?:read|local|getopts|mapfile|printf\ -v)((?:\ (?:[\w:-]++|"[^"\n]*+"|'[^'\n]*+'))++)
    | (?:\[|\btest|!|-[ao])\ ++-[defnvwz]\ ++"?\$?\{?(\w++)(?::?-)?\}?"?(?![^\s;])
    | (?:\[|\btest|!)\ ++"?x?\$\{?(\w++)(?::?-)?\}?"?(?:\ ?(?:\]|;|&&|\|\|)|\ [!=]?=\ (?:""|''|"?x\b))
    | \bcase\ "?\$\{?(\w++)\S*+\ in\s(?=[\s\S]{0,300}(?:""|''|\?\*)\))
    | environ\[["'](\w++)["']\]\ ?=(?!=)
    | setdefault\(["'](\w++)
    | ["'](\w++)["']\ (?:not\ )?in\b
    | \b(?:if|assert)\ (?:not\ )?(?:\w++\ :=\ )?(?:[\w.]++\(["'])?(\w++)(?:["']\))?(?!["']|\)|\ [=!]=\ ["']\w)
    | \b(\w++)\ or\b
    """,
    re.VERBOSE,
)
"""The ways in which a shell or Python script sets a variable, or tests whether it is empty."""
_ASSIGNMENT_GROUP = 1
_COPY = lazy_pattern(r"""\b(\w++) ?= ?(?:"?\$\{?|[\w.]++\(["'])(\w++)(?=[%#:]|\}?["']?(?![^\s;,)]))""")
_DEFAULT = lazy_pattern(r"\$\{(\w++):-[^}]")


@lru_cache(maxsize=64)
def relied_on(script: str, *, is_shell: bool) -> tuple[tuple[str, Read], ...]:
    """Return the names, each with the way in which it is read. The tasks of a batch share a script, so it is cached."""
    script = script[:_SEARCHED]
    code = COMMENT.sub("", script)
    reads = dict.fromkeys(_shell_reads(script, code) if is_shell else _python_reads(code))
    handled = _handled(code) if reads else set()
    return tuple((name, read) for name, read in reads if name not in handled)


def _shell_reads(script: str, code: str) -> Iterator[tuple[str, Read]]:
    own = expanded(script)
    yield from ((name, Read.EXPANSION) for name in _expansions(own))
    for names in _PRINTENV.findall(own):
        yield from ((name, Read.LOOKUP) for name in _OPERAND.findall(names))
    for inner in _INNER_SHELL.findall(code):
        yield from ((name, Read.INNER) for name in _expansions(inner))
    yield from ((name, Read.INNER) for name, _ in _python_reads(code))


def _expansions(code: str) -> Iterator[str]:
    yield from (found[found.lastindex] for found in _EXPANSION.finditer(code) if found.lastindex)
    for arithmetic in _ARITHMETIC.findall(code):
        yield from _OPERAND.findall(_SUBSTITUTION.sub("0", arithmetic[3:]))


def _python_reads(code: str) -> Iterator[tuple[str, Read]]:
    yield from ((name, Read.LOOKUP) for name in _GETENV.findall(code))
    if "except KeyError" not in code:
        yield from ((name, Read.REQUIRED) for name in _ENVIRON.findall(code))


def _handled(code: str) -> set[str]:
    """Return the variables that the script sets or tests. A test or a default for a copy counts for its source."""
    assigned: set[str] = set()
    tested: set[str] = set()
    for found in _HANDLED.finditer(code):
        names = assigned if found.lastindex == _ASSIGNMENT_GROUP else tested
        names.update(found[found.lastindex or 0].split())
    safe_copies = tested.union(_DEFAULT.findall(code))
    return assigned | tested | {source for copy, source in _COPY.findall(code) if copy in safe_copies}
