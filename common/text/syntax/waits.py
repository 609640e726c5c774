"""Finds how long a script expects to run, from its pauses and its own time limits."""

import math
import re

from common.text.durations import parse_duration
from common.text.patterns import lazy_pattern
from common.text.syntax.shell import unquoted

_COMMAND = r"(?:^|[\n;&|({]|\b(?:then|else|do|exec|sudo|nice) )[ \t]*+(?:(?:/usr)?/bin/)?"
_SPAN = r"(?:[0-9]{1,12}(?:\.[0-9]{1,9})?[smhd]?|infinity)(?![^\s;&|)])"
_SLEEP = lazy_pattern(rf"{_COMMAND}sleep((?: ++{_SPAN})++)")
_TIMEOUT = lazy_pattern(rf"{_COMMAND}timeout(?: ++(?:-[ks] |--signal |--kill-after |-)[\w=.-]++)*+ ++({_SPAN})")
_PRODUCT = r" ?[0-9]{1,9}(?: ?\* ?[0-9]{1,9}){0,4} ?"
_ARITHMETIC = lazy_pattern(rf"\$\(\(({_PRODUCT})\)\)")
_BACKGROUND = lazy_pattern(r"(?<![&<>|])&(?![&>])")
_BRANCH = lazy_pattern(r"\b(?:if|case|exit)\b|\||\(\)")
_PYTHON_SLEEP = lazy_pattern(rf"(?:^|;)[ \t]*+(?:time\.|await asyncio\.)?sleep\(({_PRODUCT})\)", re.MULTILINE)


def shell_pause(script: str) -> float:
    """Return the seconds that a shell script sleeps. If it has branches, only the longest pause counts."""
    code = _code(script)
    # A pause in the background is usually a watchdog, for which the script does not wait.
    if _BACKGROUND.search(code):
        return 0
    pauses = [sum(map(_seconds, spans.split())) for spans in _SLEEP.findall(code)]
    return max(pauses, default=0) if _BRANCH.search(code) else sum(pauses)


def shell_limit(script: str) -> float:
    """Return the most seconds that a shell script gives a command with the program `timeout`, or 0."""
    return max(map(_seconds, _TIMEOUT.findall(_code(script))), default=0)


def python_pause(script: str) -> float:
    """Return the seconds of the longest pause in a Python script."""
    return max(map(_product, _PYTHON_SLEEP.findall(script)), default=0)


def _code(script: str) -> str:
    computed = _ARITHMETIC.sub(lambda found: str(_product(found[1])), script)
    return re.split("<<|['\"]", unquoted(computed), maxsplit=1)[0]


def _product(text: str) -> int:
    return math.prod(map(int, text.split("*")))


def _seconds(span: str) -> float:
    seconds = parse_duration(span)
    return float(span) if seconds is None else seconds
