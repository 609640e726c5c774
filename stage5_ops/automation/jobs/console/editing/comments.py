"""Finds comments in YAML, because a stored job does not keep them."""

from contextlib import suppress

import yaml


def first_comment_line(text: str) -> int:
    """Return the line of the first comment, or 0. A # in a script or in quotes is part of a value."""
    if "#" not in text:
        return 0
    end = 0
    with suppress(yaml.YAMLError):
        for token in yaml.scan(text, yaml.SafeLoader):
            assert token.start_mark and token.end_mark  # noqa: S101, PT018 - the scanner sets both
            start = token.start_mark.index
            if isinstance(token, yaml.ScalarToken) and token.style in ("|", ">"):
                # The value of a block begins on the next line.
                start = text.find("\n", start)
            if (found := text.find("#", end, start)) >= 0:
                return text.count("\n", 0, found) + 1
            end = token.end_mark.index
    return 0
