"""Finds what a shell would not do as its script is written. Messages never quote the script. Internal."""

import re
from collections.abc import Sequence
from functools import lru_cache

from common.text.decoding import interpreter_of
from common.text.phrases import Phrase, phrase
from common.text.syntax.containers import container_mistakes

CHECKED = 10_000
"""How many characters of a script or variable are searched, so that long ones don't slow down a submit."""
_SHELL = re.compile(r"(?:\S*/)?(?:env )?((?:ba|da|a|z|k)?sh)(?: .*)?")
_QUOTED = re.compile(
    r"""\\.|'[^']*+'|"(?:\\.|\$\([^()]*+\)|[^"\\])*+"|`[^`]*+`|(?<!\S)#[^\n]*|\$?\(\((?:[^()]|\([^()]*+\))*+\)\)""",
    re.DOTALL,
)
_END_OF_CODE = re.compile(r"""(?<!<)<<(?!<)|['"]""")
"""A here-document, or a quote that does not end in the checked part."""
_BACKGROUND = re.compile(r"(?<![&<>|;\s])&(?=\w++=)|(?<![&<>|;])&\s*+\Z")
"""The `&` of an unquoted URL, or at the end of a script. What any other one leaves running is reported by the agent."""
_RANDOM = re.compile(r"\$(?:\{|\(\([^()]{0,40}\b)?RANDOM\b(?!:)")
_TYPOGRAPHIC = re.compile("[\xa0\u200b\u2060\ufeff]|(?<!\\S)[\u2013\u2014\u2018\u201c\u201e](?=\\S)")
_ONLY_IN_BASH = (
    ("[[", re.compile(r"(?<![^\s;&|(])\[\[\s"), "[ … ]"),
    ("==", re.compile(r"(?<!\S)\[ (?:! )?\S++ == "), "="),
    ("source", re.compile(r"(?:^|[\n;&|({]|\b(?:then|else|do))[ \t]*+source "), ". ./FILE"),
    ("|&", re.compile(r"\|&"), "2>&1 |"),
    (">& FILE", re.compile(r"(?<!\d)>& ?[A-Za-z./]"), "> FILE 2>&1"),
    ("<<<", re.compile("<<<"), "echo TEXT |"),
    ("{1..9}", re.compile(r"\{\d++\.\.\d++\}"), "$(seq 1 9)"),
    ("{a,b}", re.compile(r"(?<!\$)\{[\w./-]*+,[\w.,/-]*+\}"), "a b"),
)
"""Each has its name, its pattern, and the spelling for all shells."""


def unquoted(script: str) -> str:
    """Replace quoted text, escaped characters, arithmetic and comments by `_`, which leaves the shell's syntax."""
    return _QUOTED.sub("_", script)


def shell_and_script(content: str | Sequence[str]) -> tuple[str, str]:
    """Return the name of the shell that runs a command, and the text that it reads. The name is '' without a shell."""
    if not content:
        return "", ""
    if isinstance(content, str):
        script = content.removeprefix("\ufeff")
        program = " ".join(interpreter_of(script[:CHECKED])) or "sh"
    else:
        program, script = (content[0], content[2]) if len(content) > 2 and content[1] == "-c" else ("", "")
    return (found[1], script) if (found := _SHELL.fullmatch(program)) else ("", "")


def expanded(script: str) -> str:
    """Return the parts in which the shell expands variables."""
    # The $1 in awk '{print $1}' is no argument. In a here-document, quotes are plain characters.
    return script if "<<" in script else _QUOTED.sub(lambda part: "" if part[0][0] in "'#\\" else part[0], script)


@lru_cache(maxsize=64)
def script_mistakes(shell: str, script: str) -> tuple[tuple[str, str], ...]:
    """Return the text and the reason of each mistake. It is cached, because the tasks of a batch share a script."""
    code, found = _END_OF_CODE.split(unquoted(script), 1)[0], []
    ended = phrase("shell.ended", "dts ends all processes of a task when its command ends")
    if shell in ("sh", "dash") and "BASH" not in script:
        if "&>" in code:
            english = "where /bin/sh is dash, as on Debian, `&>` starts the command in the background, and {}. Write {}"
            portable = "`>> FILE 2>&1`" if "&>>" in code else "`> FILE 2>&1`"
            found.append(("&>", phrase("shell.redirect", english, ended, portable)))
        english = (
            "`{}` does not work where /bin/sh is dash, as on Debian. "
            "Write `{}`, or #!/bin/bash as the first line (in a crontab: SHELL=/bin/bash)"
        )
        found += [
            (name, phrase("shell.bash", english, name, portable))
            for name, pattern, portable in _ONLY_IN_BASH
            if name[0] in code and pattern.search(code)
        ]
        if _RANDOM.search(expanded(script)) and "RANDOM=" not in script and "<<" not in script:
            found.append(("RANDOM", phrase("shell.bash", english, "$RANDOM", "$(shuf -i 0-32767 -n 1)")))
    if len(script) <= CHECKED and _BACKGROUND.search(code):
        english = "`&` starts a process in the background, but {}. Remove it, or quote it if it is text"
        found.append(("&", phrase("shell.background", english, ended)))
    found += _container_mistakes(shell, script)
    if not code.isascii() and (character := _TYPOGRAPHIC.search(code)):
        english = "the command has typographic quotes, dashes or blanks, which a shell takes for letters. Retype them"
        found.append((character[0], phrase("shell.typographic", english)))
    return tuple(found)


def _container_mistakes(shell: str, script: str) -> list[tuple[str, Phrase]]:
    joined = script.replace("\\\n", " ")
    code = _END_OF_CODE.split(unquoted(joined), 1)[0]
    return container_mistakes(code, joined, shell)
