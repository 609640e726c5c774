"""Parses tags and labels that users type into one field."""

import re

from common.text.decoding import trimmed

NEXT = re.compile(r"\s*[\r\n]+\s*|[\s,;]+(?=[^\s:=,;]+[:=](?!//))")
"""The separator of two pairs: a line end, or spaces and commas before the next name."""


def parse_pairs(text: str) -> list[tuple[str, str, str]]:
    """Return (name, sign, value) for each `name:value` or `name=value`. Without a sign, both others are empty."""
    found = []
    for pair in filter(None, NEXT.split(trimmed(text))):
        name, sign, value = re.fullmatch(r"([^:=]*)([:=]?)(.*)", pair, re.DOTALL).groups()  # type: ignore[union-attr]
        found.append((name.strip(), sign, value.strip()))
    return found
