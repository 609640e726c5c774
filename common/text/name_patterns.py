"""Patterns that choose jobs, like `report*`. Tokens of runners and secrets have a list of them.

A pattern is the id of a job, in which `*` stands for any text. Upper and lower case differ.
"""

import re
from collections.abc import Iterable, Sequence
from fnmatch import fnmatchcase

PATTERN = re.compile(r"[A-Za-z0-9*][A-Za-z0-9._*-]{0,63}")
MAX_PATTERNS = 100


def checked_patterns(patterns: Sequence[str]) -> tuple[str, ...]:
    """Return the patterns, each once. Raises ValueError with a message for users."""
    for pattern in patterns:
        if not PATTERN.fullmatch(pattern):
            raise ValueError(
                f"{pattern[:80]!r} is not a valid job pattern; write the id of a job, with * for any text: report*"
            )
    distinct = tuple(dict.fromkeys(patterns))
    if len(distinct) > MAX_PATTERNS:
        raise ValueError(f"there are {len(distinct)} job patterns, and the limit is {MAX_PATTERNS}; use * for several")
    return distinct


def matches(patterns: Iterable[str], job_id: str) -> bool:
    """Return whether one of the patterns matches the id of a job. None matches '', which means no job."""
    return bool(job_id) and any(fnmatchcase(job_id, pattern) for pattern in patterns)
