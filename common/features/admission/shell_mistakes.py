"""Finds what a shell would not do as written, and what only a shell would do. Internal.

Messages never quote a command or a variable's value, because it may contain a password.
"""

import re
from collections.abc import Iterator

from common.domain.task import TaskSpec
from common.features.admission.mistake import Mistake, Path
from common.text.phrases import Phrase, phrase
from common.text.syntax.containers import container_mistakes
from common.text.syntax.shell import CHECKED, expanded, script_mistakes, shell_and_script

_READS_ARGUMENTS = re.compile(r"\$\{?[1-9@*#]|\b(?:getopts|shift|BASH_ARGV|argv|for \w++\s*+;?\s*+do)\b")
_WORTH_CHECKING = re.compile(r"[&\[{<\x80-\uffff]|RANDOM|source|docker|podman|nerdctl")
"""Everything that `script_mistakes` finds contains one of these. Most commands don't, which keeps a batch fast."""
_EXPANSION = re.compile(
    r"(?<![^:])~(?=/)|(?<![^\s:=/])\$(?!ORIGIN|LIB\b)[A-Z][A-Z0-9_]++(?![^\s:/@.])"
    r"|\$\{(?!ORIGIN)[A-Z][A-Z0-9_]*+(?:\}|:-)|\$\((?=[a-z]++[ )])"
)


def shell_mistakes(path: Path, task: TaskSpec) -> Iterator[Mistake]:
    """Yield the mistakes in the command and the variables of the task or step at `path`."""
    for name, value in task.env.items():
        if not name.endswith(("PS4", "_COMMAND", "_CMD")) and (written := unexpanded(value)):
            english = '~ and $ stay plain text here. Write the full value, or in a shell command: export {}="$HOME/…"'
            yield Mistake((*path, "env", name), written, phrase("shell.env", english, name))
    if isinstance(task.content, str) and not (task.args or _WORTH_CHECKING.search(task.content, 0, CHECKED)):
        return
    shell, script = shell_and_script(task.content)
    if task.type != "SHELL":
        return
    if shell and task.args and isinstance(task.content, str) and len(script) <= CHECKED:
        yield from _unread_arguments((*path, "args"), script)
    mistakes = script_mistakes(shell, script[: CHECKED + 1]) if shell else _program_mistakes(task)
    for written, why in mistakes:
        yield Mistake((*path, "content"), written, why)


def unexpanded(value: str) -> str:
    """Return the part of a variable's value that seems to be written for a shell, like ~ or $PATH; otherwise ''."""
    found = ("$" in value or "~" in value) and _EXPANSION.search(value[:CHECKED])
    return found[0] if found else ""


def _program_mistakes(task: TaskSpec) -> list[tuple[str, Phrase]]:
    """Return the mistakes of a command that is a list, and runs without a shell."""
    if isinstance(task.content, str):
        return []
    words = (word for word in (*task.content, *task.args) if " " not in word)
    return container_mistakes(" ".join(words)[:CHECKED])


def _unread_arguments(path: Path, script: str) -> Iterator[Mistake]:
    if not _READS_ARGUMENTS.search(expanded(script)):
        english = (
            "the shell gets them as $1, $2 …, and the command does not use those. "
            'Write "$@" where they belong, or `content` as a list: [PROGRAM, ARGUMENT]'
        )
        yield Mistake(path, "args", phrase("shell.args", english))
