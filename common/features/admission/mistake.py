"""Mistake: what a check has found in one field. Internal."""

import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from common.text.phrases import phrase
from common.text.syntax.values import line_of

Path = tuple[str, ...]
COMMENT = re.compile(r"^[ \t]*+#.*", re.MULTILINE)


@dataclass(frozen=True, slots=True)
class Mistake:
    """A warning about the field at `path`, which contains the text `written`."""

    path: Path
    written: str
    why: str

    @property
    def message(self) -> str:
        return phrase("in-field", "{}: {}", ".".join(self.path)[:200], self.why)

    def line(self, values: Mapping[str, Any], text: str) -> int:
        """Return its line in the text that `values` were read from, also inside a script; 0 if that is unknown."""
        first, written = line_of(values, self.path), re.compile(rf"{re.escape(self.written)}(?!\w)", re.ASCII)
        lines = enumerate(text.split("\n")[max(first - 1, 0) :], max(first, 1))
        return next((number for number, line in lines if written.search(line) and not COMMENT.match(line)), first)
