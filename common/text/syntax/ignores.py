"""The comment `# dts: ignore[KIND]`, which turns off one kind of check for a whole script."""

import re
from collections.abc import Sequence
from enum import StrEnum

from common.text.phrases import Phrase, phrase

_COMMENT = re.compile(r"#[ \t]*+dts:[ \t]*+ignore\b(?: ?\[([^\]\n#]{0,200}+)\])?")


class Kind(StrEnum):
    """The checks that can find text which its author means."""

    ARGS = "args"
    BACKGROUND = "background"
    CONTAINER = "container"
    PIPE = "pipe"
    PLAIN_TEXT = "plain-text"
    VARIABLE = "variable"


def ignored(script: str | Sequence[str]) -> frozenset[str]:
    """Return the kinds that the comments of a script name, also unknown ones. A list is searched item by item."""
    text = script if isinstance(script, str) else "\n".join(script)
    if "dts:" not in text:
        return frozenset()
    return frozenset(kind.strip() for kinds in _COMMENT.findall(text) for kind in kinds.split(","))


def with_ignore_advice(warning: str, kind: Kind) -> Phrase:
    """Return the warning, followed by the comment that turns it off."""
    if warning.endswith("?"):
        english = "{} If not, add the comment `# dts: ignore[{}]` to `content` (in YAML, under `|`)"
        return phrase("shell.ignore-if-not", english, warning, kind.value)
    english = "{}. If this is intended, add the comment `# dts: ignore[{}]` to `content` (in YAML, under `|`)"
    return phrase("shell.ignore", english, warning, kind.value)


def with_script_advice(warning: str, kind: Kind) -> Phrase:
    """Like `with_ignore_advice`, for a `content` that can't have a comment."""
    english = "{}. If this is intended, write `content` as a script with `# dts: ignore[{}]` (in YAML, under `|`)"
    return phrase("shell.ignore-list", english, warning, kind.value)
