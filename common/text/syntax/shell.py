"""Finds what a shell would not do as its script is written. Messages never quote the script."""

import re
from collections.abc import Sequence
from functools import lru_cache

from common.text.decoding import interpreter_of
from common.text.patterns import lazy_pattern
from common.text.phrases import Phrase, phrase
from common.text.syntax.containers import container_mistakes
from common.text.syntax.ignores import Kind
from common.text.syntax.word_lists import has_later_script, program_name, script_index

CHECKED = 10_000
"""How many characters of a script or variable are searched, so that long ones don't slow down a submit."""
STRICT_OPTIONS = ("--norc", "-e", "-o", "pipefail", "-O", "inherit_errexit")
"""These make bash stop at the first command that fails, also in a pipe or in `$(…)`.

Without `--norc`, bash reads ~/.bashrc if it seems to have been started by ssh.
"""
STRICT_HEADER = "#!/bin/bash\nset -e -o pipefail; shopt -s inherit_errexit; "
"""The same as the beginning of a script. A first line can have only one option, so commands set them."""
_SHELL = lazy_pattern(r"(?:\S*/)?(?:env (?:-S )?)?((?:ba|da|a|z|k)?sh)(?: .*)?")
_ELSEWHERE = frozenset({"ssh", "docker", "docker-compose", "podman", "nerdctl", "kubectl", "chroot", "systemd-run"})
"""These programs run a command in another environment."""
_INNER_SCRIPT = lazy_pattern(r"""\b(?:(?:ba|da)?sh|su|flock)(?: [\w./-]++){0,4}? -[a-z]{0,5}c \Z""")
_QUOTED = lazy_pattern(
    r"""\\.|'[^']*+'|"(?:\\.|\$\([^()]*+\)|[^"\\])*+"|`[^`]*+`|(?<!\S)#[^\n]*|\$?\(\((?:[^()]|\([^()]*+\))*+\)\)""",
    re.DOTALL,
)
_END_OF_CODE = lazy_pattern(r"""(?<!<)<<(?!<)|['"]""")
"""A here-document, or a quote that does not end in the checked part."""
_BACKGROUND = lazy_pattern(r"(?<![&<>|;\s])&(?=\w++=)|(?<![&<>|;])&\s*+\Z")
"""The `&` of an unquoted URL, or at the end of a script. What any other one leaves running is reported by the agent."""
_PRINTED = lazy_pattern(r"\becho [^\n;&|<>]*+")
_TYPOGRAPHIC = lazy_pattern("[\xa0\u200b\u2060\ufeff]|(?<!\\S)[\u2013\u2014\u2018\u201c\u201e](?=\\S)")
_QUIET_GREP = lazy_pattern(r"(?<!\|)\|\s*+[ef]?grep(?: ++[^\s|;&]++)*? ++(?:-[A-Za-z]*[qm]|--quiet|--silent)[^|;&\n]*+")
_LONGEST_PIPE = 300
_COMMAND_END = lazy_pattern(r"[;\n]|&&|\|\|")
_CONDITION = lazy_pattern(r"(?:^|[;\n]|\b(?:then|else|do) )\s*+(?:if|elif|while|until|!) [^;\n]*+\Z")
_GOES_ON = lazy_pattern(r"&&|\|\|\s*+(?!exit\b|false\b)")
_WRITES_AT_ONCE = lazy_pattern(r"[\s({]*+(?:(?:if|elif|while|until|then|else|do|!) ++)*+(?:echo|printf) [^|]*+")


def unquoted(script: str) -> str:
    """Replace quoted text, escaped characters, arithmetic and comments by `_`, which leaves the shell's syntax."""
    return _QUOTED.sub("_", script)


def shell_and_script(content: str | Sequence[str]) -> tuple[str, str]:
    """Return the name of the shell that runs a command, and the text that it reads. The name is '' without a shell."""
    if not content:
        return "", ""
    if isinstance(content, str):
        script = content.removeprefix("\ufeff")
        program = " ".join(interpreter_of(script[:CHECKED])) or "bash"
    else:
        index = script_index(content)
        script = content[index]
        before = [program_name(word) for word in content[:index]]
        if script.startswith("-") or has_later_script(content) or not _ELSEWHERE.isdisjoint(before):
            return "", ""
        program = next(filter(_SHELL.fullmatch, before), "")
    return (found[1], script) if (found := _SHELL.fullmatch(program)) else ("", "")


@lru_cache(maxsize=64)
def script_mistakes(shell: str, script: str) -> tuple[tuple[Kind, str, str], ...]:
    """Return the kind, text and reason of each mistake. It is cached, because the tasks of a batch share a script."""
    code = _END_OF_CODE.split(unquoted(script), 1)[0]
    found = []
    ended = phrase("shell.ended", "dts ends all processes of a task when its command ends")
    if len(script) <= CHECKED and _BACKGROUND.search(code):
        english = "`&` starts a process in the background, but {}. Remove it, or quote it if it is text"
        found.append((Kind.BACKGROUND, "&", phrase("shell.background", english, ended)))
    found += [(Kind.CONTAINER, *mistake) for mistake in _container_mistakes(shell, script)]
    if not code.isascii() and (character := _TYPOGRAPHIC.search(_PRINTED.sub("", code))):
        english = "the command has typographic quotes, dashes or blanks, which a shell treats as letters. Retype them"
        found.append((Kind.PLAIN_TEXT, character[0], phrase("shell.typographic", english)))
    return tuple(found)


def has_racy_condition(script: str) -> bool:
    """Return whether a script with `pipefail` chooses a branch by a pipe into `grep -q` or `grep -m`.

    That grep exits at the first match. If the command before it writes again, it fails, and so does the condition.
    """
    code = _END_OF_CODE.split(unquoted(script.replace("\\\n", " ")), 1)[0]
    for grep in _QUIET_GREP.finditer(code):
        before = code[max(grep.start() - _LONGEST_PIPE, 0) : grep.start()]
        is_condition = _CONDITION.search(before) or _GOES_ON.match(code, grep.end())
        if is_condition and not _WRITES_AT_ONCE.fullmatch(_COMMAND_END.split(before)[-1]):
            return True
    return False


def _container_mistakes(shell: str, script: str) -> list[tuple[str, Phrase]]:
    joined = script.replace("\\\n", " ")
    code = _END_OF_CODE.split(_QUOTED.sub(_inner_code, joined), 1)[0]
    return container_mistakes(code, joined, shell)


def _inner_code(quoted: re.Match[str]) -> str:
    """Return the code of `bash -c "…"` in place of its quoted text, and `_` for any other text."""
    start = quoted.start()
    is_script = quoted[0][0] in "'\"" and _INNER_SCRIPT.search(quoted.string, max(start - 100, 0), start)
    return unquoted(quoted[0][1:-1]) if is_script else "_"
