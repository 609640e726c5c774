"""Finds the ids of scheduled runs, like `hello.20261231T171000Z`, so that pages can show names instead."""

import re

SCHEDULED_ID = re.compile(
    r"""(?<![\w./'"-])(?P<schedule>\w[\w.-]{0,200}?)
    \.(?P<time>\d{8}T\d{6}Z)(?:\.run(?=(?:-\d+)*(?![\w-])))?(?:-\d+)*
    (?:\.(?P<step>\w[\w-]*(?:\.[\w-]+)*))?(?![\w-])""",
    re.VERBOSE | re.ASCII,
)
"""Also matches the ids of its copies and steps. In a path or in quotes, a text is meant literally."""


def name_in(found: re.Match[str]) -> str:
    """Return `hello` for the id of a run, and `hello / build` for that of a step."""
    return " / ".join(filter(None, found.group("schedule", "step")))


def without_times(text: str) -> str:
    """Replace each id of a scheduled run by its name."""
    return SCHEDULED_ID.sub(name_in, text)
