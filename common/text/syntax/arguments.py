"""Finds commands that drop their `args`, which a shell gets only as $1, $2 and so on."""

import re
from collections.abc import Sequence

from common.text.patterns import lazy_pattern
from common.text.phrases import Phrase, phrase
from common.text.syntax.ignores import Kind, ignored, with_ignore_advice
from common.text.syntax.shell import CHECKED, shell_and_script

ARGS_DROPPED = "args-dropped"
READS_ARGUMENTS = re.compile(r"\$\{?[1-9@*#]|\b(?:getopts|shift|BASH_ARGV|argv|for \w++\s*+;?\s*+do)\b")
MAY_READ_ARGUMENTS = lazy_pattern(r"(?:^|[\n;&|({!]|\b(?:if|then|else|do))[ \t]*+(?:\.|source|eval)\s|\$\{!|/cmdline")
_ONE_WORD = lazy_pattern(r"""(?:[\w./~+@:,${}-]|\\.|"[^"`(]*+"|'[^']*+')++""")
_PLAIN_PATH = lazy_pattern(r"[\w./+-]{1,200}")
_POSITIONAL = lazy_pattern(r"\$\{?[1-9@*#!]")


def drops_arguments(content: str | Sequence[str]) -> bool:
    """Return whether this is a shell script that can't read its arguments, and has no comment that allows it."""
    if not isinstance(content, str) or len(content) > CHECKED or Kind.ARGS in ignored(content):
        return False
    if is_one_word(content):
        return not _POSITIONAL.search(content)
    shell, script = shell_and_script(content)
    return bool(shell) and not (READS_ARGUMENTS.search(script) or MAY_READ_ARGUMENTS.search(script))


def is_one_word(command: str) -> bool:
    """Return whether a command only names a program."""
    return bool(_ONE_WORD.fullmatch(command.strip()))


def how_to_pass_arguments(command: str) -> Phrase:
    """Return the error for a command of one word. It does not quote the arguments, which may contain a password."""
    program = command.strip()
    if not _PLAIN_PATH.fullmatch(program):
        # A list would not expand ~ or a variable.
        return phrase("shell.args-append", 'the command would run without them. Write `"$@"` after it')
    english = (
        "the command would run without them. "
        'Keep them, and write `content` as the list `["{0}"]`, or as the text `{0} "$@"`'
    )
    return phrase("shell.args-list", english, program)


def dropped_arguments_warning() -> Phrase:
    """Return the warning for a run of such a command."""
    english = 'the command ran without its `args`. Write `"$@"` where they belong'
    return with_ignore_advice(phrase("shell.args-dropped", english), Kind.ARGS)
