"""Parses tags and labels that users type into one field."""

import re

from common.text.decoding import trimmed

_BETWEEN = r"\s,;，；、"
"""The characters that people put between two pairs, also with a Chinese keyboard."""
_LABEL = "[A-Za-z0-9][A-Za-z0-9._/-]*"
_NEXT_PAIR = rf"\s*[\r\n]+\s*|[{_BETWEEN}]+(?=[^{_BETWEEN}:=]+[:=](?!//)|{_LABEL}[：＝])"
"""The separator of two pairs: a line end, or spaces and commas before the next name."""
_NEXT_LABEL = rf"(?<![{_BETWEEN}])[{_BETWEEN}]++(?={_LABEL} *[=＝]|$)|,"
"""The separator of two labels: any of those characters before the next name or at the end, or else a comma."""


def parse_pairs(text: str) -> list[tuple[str, str, str]]:
    """Return (name, sign, value) for each `name:value` or `name=value`. Without a sign, both others are empty."""
    found = []
    for pair in filter(None, re.split(_NEXT_PAIR, trimmed(text))):
        name, sign, value = re.fullmatch(r"([^:=：＝]*)([:=：＝]?)(.*)", pair, re.DOTALL).groups()  # type: ignore[union-attr]
        found.append((name.strip(), sign, value.strip()))
    return found


def typed_pair(text: str) -> str:
    """Return one `name=value` without the spaces around its parts, and with the sign of an English keyboard."""
    return "=".join(map(trimmed, re.split("[=＝]", text, maxsplit=1)))


def parse_labels(text: str) -> list[tuple[str, str, str]]:
    """Return (name, sign, value) for each label of an agent in `role=db, zone=b`. A value has no comma."""
    found = []
    for label in filter(trimmed, re.split(_NEXT_LABEL, text)):
        name, sign, value = label.replace("＝", "=").partition("=")
        found.append((trimmed(name), sign, trimmed(value)))
    return found


def has_several_labels(text: str) -> bool:
    """Return whether a text that should be one `name=value` has more labels, like `role=db zone=b`."""
    return sum(1 for _, sign, _ in parse_labels(text) if sign) > 1
