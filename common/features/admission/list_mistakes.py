"""Finds the mistakes of a command that is a list, and so runs without a shell. Messages never quote it."""

import re
from collections.abc import Iterator, Sequence

from common.domain.task import TaskSpec
from common.features.admission.mistake import Mistake, Path
from common.features.admission.variables import VARIABLES
from common.text.phrases import phrase
from common.text.syntax.word_lists import are_commands, is_command_line, shell_syntax

_MOST_ITEMS = 100
_LONGEST_ITEM = 1000
_SPECIAL = re.compile(r"""[ \t\n'"`\\$&|;<>(){}\[\]#]""")


def list_mistakes(path: Path, task: TaskSpec) -> Iterator[Mistake]:
    """Yield a mistake if the list of the task at `path` is written like a script."""
    content = task.content
    words = _checked_part([*content, *task.args])
    english = (
        "a list is one program and its arguments, not a list of commands. "
        "Write `content` as one text, with `&&` between the commands; if the rest are arguments, move them to `args`"
    )
    if is_command_line(words[0]) or are_commands(words[: len(content)]):
        yield Mistake((*path, "content"), "content", phrase("shell.list-of-commands", english))
    elif found := shell_syntax(words, {*VARIABLES, *task.env, *task.secrets, *task.secret_files}):
        index, written = found
        field = "content"
        if index >= len(content):
            field = "args"
            index -= len(content)
        english = (
            "item {} is passed as plain text, because a list runs without a shell. "
            "Write the whole command as one text in `content`. In that text, single quotes keep the item literal"
        )
        yield Mistake((*path, field), written, phrase("shell.list-item", english, index + 1))


def as_script(words: Sequence[str]) -> str:
    """Return a script for the checks of texts. Items that would need quotes there are replaced by `_`."""
    return " ".join("_" if _SPECIAL.search(word) else word for word in _checked_part(words))


def _checked_part(words: Sequence[str]) -> list[str]:
    return [word[:_LONGEST_ITEM] for word in words[:_MOST_ITEMS]]
