"""Regular expressions of text parameters.

Python's `re` can take exponential time, so one value could block a server. pydantic's engine, Rust's `regex`, has no
look-around and no backreferences, and takes at most the pattern's size times the text's length. That can still be a
minute, as for `((.*){100}){100}`, so the product is limited, too.
"""

import re
from functools import lru_cache

from pydantic_core import SchemaError, SchemaValidator, core_schema

from common.text.phrases import Phrase

MAX_PATTERN = 500
"""Characters of a pattern."""
MAX_SIZE = 1000
"""Characters and classes of a pattern, with its counted repetitions written out."""
MAX_STEPS = 2_000_000
"""The largest product of a pattern's size and a text's length."""
_TOKEN = re.compile(
    r"""\\[pPxuU]\{[^}]*\} | \\. | \[\^?\]?(?:\\.|\[:\w+:\]|[^\]])*\]
    | \{\s*(?P<least>\d{1,10})\s*(?:,\s*(?P<most>\d{0,10})\s*)?\} | .""",
    re.VERBOSE | re.DOTALL | re.ASCII,
)
_ASCII = {r"\d": "[0-9]", r"\D": "[^0-9]", r"\w": "[0-9A-Za-z_]", r"\W": "[^0-9A-Za-z_]"}
"""As in JSON Schema and browsers. For Rust they also match the digits and letters of other scripts."""


def check_pattern(pattern: str) -> str:
    """Return the pattern if it is valid. Raises ValueError."""
    if size_of(pattern) > MAX_SIZE:
        raise ValueError(
            Phrase(
                f"is too large: with its repetitions written out, it has more than {MAX_SIZE:,} parts. "
                "Write + or * instead of {n,m}, and limit the length with maxLength",
                "job.large-pattern",
            )
        )
    try:
        # Also alone, because `a)|(b` is valid only between the brackets of `anchored`.
        _compiled(pattern)
        _compiled(anchored(pattern))
    except SchemaError as error:
        why = str(error).splitlines()[-1].strip().removeprefix("SchemaError: ").removeprefix("error: ")
        raise ValueError(Phrase(f"is not a valid regular expression: {why}", "job.bad-pattern", why)) from None
    return pattern


@lru_cache(1024)
def size_of(pattern: str) -> int:
    """Return how many characters and classes the pattern has if `a{3}` is written as `aaa`."""
    groups, last = [0], 0
    for token in _TOKEN.finditer(pattern):
        if token["least"]:
            times = max(int(token["least"]), int(token["most"] or 0), 1)
            groups[-1] += last * (times - 1)
            last *= times
        elif token[0] == "(":
            groups.append(0)
        elif token[0] == ")" and len(groups) > 1:
            last = groups.pop()
            groups[-1] += last
        elif token[0] not in "*+?":
            last = 1
            groups[-1] += 1
    return max(sum(groups), 1)


def longest_text(pattern: str) -> int:
    """Return how many characters can be checked against the pattern in a fraction of a second."""
    return MAX_STEPS // size_of(pattern)


def anchored(pattern: str) -> str:
    """Return an expression that matches only whole texts."""
    return f"^(?:{pattern})$"


def matches(pattern: str, text: str) -> bool:
    """Return whether the whole text matches a valid pattern."""
    return _compiled(anchored(pattern)).isinstance_python(text)


@lru_cache(1024)
def _compiled(pattern: str) -> SchemaValidator:
    plain = re.sub(r"\\.", lambda escape: _ASCII.get(escape[0], escape[0]), pattern)
    return SchemaValidator(core_schema.str_schema(pattern=plain, regex_engine="rust-regex"))
