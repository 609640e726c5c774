"""Mistake and Advice: what a check has found in one field."""

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from typing import Any

from common.domain.task import TaskSpec
from common.text.phrases import phrase
from common.text.syntax.expansion import COMMENT
from common.text.syntax.ignores import Kind, ignored, with_ignore_advice, with_script_advice
from common.text.syntax.values import line_of
from common.text.syntax.word_lists import split_script

Path = tuple[str, ...]
MOST = 20
"""How many mistakes or warnings one answer has."""


@dataclass(frozen=True, slots=True)
class Mistake:
    """The field at `path`, which contains the text `written`, certainly does not do what it says. It is refused.

    A check that can be wrong about a correct definition must not yield one.
    """

    path: Path
    written: str
    why: str

    @property
    def message(self) -> str:
        return phrase("in-field", "{}: {}", ".".join(self.path)[:200], self.why)

    def line(self, values: Mapping[str, Any], text: str) -> int:
        """Return its line in the text that `values` were read from, also inside a script; 0 if that is unknown."""
        first, written = line_of(values, self.path), re.compile(rf"{re.escape(self.written)}(?!\w)", re.ASCII)
        if not self.written:
            return first
        lines = enumerate(text.split("\n")[max(first - 1, 0) :], max(first, 1))
        return next((number for number, line in lines if written.search(line) and not COMMENT.match(line)), first)


@dataclass(frozen=True, slots=True)
class Advice(Mistake):
    """A warning about something that dts can't control, like a container. The definition is accepted."""


def unless_ignored(task: TaskSpec, kind: Kind, mistake: Mistake) -> Iterator[Mistake]:
    """Yield the mistake with the way to turn it off, unless the task's script has done that."""
    if kind in ignored(task.content):
        return
    if task.type not in ("SHELL", "PYTHON") or not task.content:
        yield mistake
    elif split_script(task.content)[0]:
        yield replace(mistake, why=with_ignore_advice(mistake.why, kind))
    else:
        yield replace(mistake, why=with_script_advice(mistake.why, kind))
