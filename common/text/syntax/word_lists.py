"""Reads a command that is a list, and finds the items that only a shell would understand."""

from collections.abc import Container, Iterator, Sequence

from common.text.patterns import lazy_pattern

_TAKES_SCRIPT = lazy_pattern(r"(?:.*/)?(?:(?:ba|da|a|z|k)?sh|su|runuser|flock)")
_SCRIPT_OPTION = lazy_pattern("-[a-z]{0,5}c[a-z]{0,5}")
_SHELL = lazy_pattern(r"(?:r?ba|da|a|z|m?k)?sh")
_SHORT_OPTIONS = lazy_pattern("[-+][A-Za-z]+")
_BEFORE_CODE = lazy_pattern(
    rf"(?:{_SHELL.pattern}|env|sudo|nohup)(?: --)?|python[\d.]*(?: -\w+)* -c|(?:perl|ruby|node)(?: -\w+)* -e"
)
_HAS_SHELL = lazy_pattern(r"ssh|pdsh|pssh|parallel|watch|tmux|su|runuser|ansible|salt|adb|hyperfine|concurrently|dts")
"""These programs pass their arguments to a shell."""
_HAS_LANGUAGE = lazy_pattern(r"[gm]?awk|sed|perl|php|pwsh|[jy]q|[efz]?grep|rg|tr|expr|test|make|envsubst|systemd-run")
"""For these programs, $ and operators have a meaning of their own."""
_TAKES_FILES = lazy_pattern(
    r"rm|cp|mv|ln|ls|cat|ch(?:mod|own|grp)|g(?:un)?zip|xz|du|wc|head|tail|touch|\w+sum|scp|rsync"
)
"""These programs don't expand patterns."""
_OWN_SYNTAX = lazy_pattern(r"--?[\w-]*(?:sep|delim|terminat|clude|filter|format|template|pattern|regex)[\w-]*")
"""The values of these options are in the program's own syntax."""
_DELIMITER = lazy_pattern(r"\S+ -[dF]|(?:sort|join) -t|(?:column|seq) -s")
_CODE_OPTION = lazy_pattern(r"-[a-z]?[ce]|--[\w-]*(?:command|cmd|eval|exec|hook|run)[\w-]*")
_SPECIAL = lazy_pattern(r"[\s$`~*&|;<>]|sh-")
_NOT_A_PROGRAM = lazy_pattern(r"(?:cd|export|source|set|exec|umask|ulimit|\.)$|\w++=")
_OPERATOR = lazy_pattern(r"&&|\|\|?|[12&]?>>?|<|;")
_ENDING = lazy_pattern(r"&|[12]?>&[12]|[12&]?>>? ?(?:[./~]\S*+|[A-Za-z][\w-]*+\.\w++)(?: 2>&1)?")
_EXPANSION = lazy_pattern(
    r"(?<![\\$])\$(?!\{?ORIGIN)(?:\{[A-Z][A-Z0-9_]*+(?:\}|(?=[:%#]))|\([A-Z][A-Z0-9_]++\)|\((?=[a-z]++[ )]))"
    r"|(?<![^\s:=/@_.,\"'-])\$(?!ORIGIN)[A-Z][A-Z0-9_]*+(?![a-z$])|\$(?:TASK|DTS|PARAM)_\w++"
    r"|`(?=date [+-]|hostname`|pwd`)|^~(?=/)"
)
_BARE_NAME = lazy_pattern(r"\$(?!TASK_|DTS_|PARAM_)\w++")
_PATH = lazy_pattern(r"(?:--[\w-]++=)?(?:~|\$\{?\w++\}?)/[\w./-]*+|\$TASK_\w++")
_PATTERN = lazy_pattern(r"(?!-)[^\s:*]*+\*[^\s:]*+")

_FIRST_COMMAND = lazy_pattern(r"\S+\.(?:sh|bash|py)|\./[\w-]+|make|pytest|tox|date|pwd|hostname|whoami|uptime")
_WRAPPER = lazy_pattern(r"run\.|run$|runner|with|retry|wrap|entry|exec|lock|wait|time|env")
_NEXT_COMMAND = lazy_pattern(
    r"(?:[\w./-]+\.(?:sh|bash)|\./(?:deploy|publish|release|gradlew|mvnw)|make|pytest|hostname|whoami|uptime)(?: .*)?"
    r"|(?:\./[\w./-]+ -|(?:echo|cd|cp|rm|ls|df|git|npm|yarn|pip3?|python3?|mvn|cargo|docker|kubectl|bash|sh) ).*"
)
_PYTHON_PROGRAM = lazy_pattern(r"\./\S+\.py")
_COMMAND_LINE = lazy_pattern(r"(?:[\w.-]++|\S+\.(?:sh|py)|\S*/s?bin/[\w.-]++)\s++\S|\S++\s++-\S")
"""A program with arguments, and not a path with blanks."""


def program_name(word: str) -> str:
    """Return the name of a program without its folder."""
    return word.rpartition("/")[2]


def script_index(words: Sequence[str]) -> int:
    """Return the index of the script in a list like [bash, -ec, SCRIPT], or 0 if it has none."""
    in_shell = False
    for number, word in enumerate(words[:-1]):
        if in_shell and _SCRIPT_OPTION.fullmatch(word):
            return number + 1
        in_shell = in_shell or bool(_TAKES_SCRIPT.fullmatch(word))
    return 0


def shell_script_indexes(words: Sequence[str]) -> Iterator[int]:
    """Yield the index of each script in a list like [env, bash, -c, -o, pipefail, --, SCRIPT]."""
    for index, word in enumerate(words):
        if _SHELL.fullmatch(program_name(word)):
            letters, operand = _read_options(words, index + 1)
            if "c" in letters and operand < len(words):
                yield operand


def has_later_script(words: Sequence[str]) -> bool:
    """Return whether options follow a shell's -c, so that `script_index` does not find its script."""
    index = script_index(words)
    return bool(index) and next(shell_script_indexes(words), index) != index


def _read_options(words: Sequence[str], index: int) -> tuple[str, int]:
    """Return the letters of a shell's options that begin at `index`, and the index of the word after them."""
    letters = ""
    while index < len(words) and words[index].startswith(("-", "+")):
        option = words[index]
        index += 1
        if option in ("-", "--"):
            break
        if option in ("--rcfile", "--init-file"):
            index += 1
        elif _SHORT_OPTIONS.fullmatch(option):
            letters += option
            # Each -o or -O takes a value.
            index += option.lower().count("o")
    return letters, index


def runs_next_word(words: Sequence[str]) -> bool:
    """Return whether a command that begins with these words, like [python3, -c], runs the next one."""
    return bool(_BEFORE_CODE.fullmatch(" ".join(map(program_name, words))))


def split_script(content: str | Sequence[str]) -> tuple[str, list[str]]:
    """Split a command into the part that an interpreter reads, and the words that a program gets as they are."""
    if isinstance(content, str):
        return content, []
    if index := script_index(content):
        return content[index], [*content[:index], *content[index + 1 :]]
    return "", list(content)


def is_plain(words: Sequence[str]) -> bool:
    """Return whether a list has nothing that the other functions here could find. Most lists don't."""
    return not (_SPECIAL.search("".join(words)) or _NOT_A_PROGRAM.match(words[0]) or _FIRST_COMMAND.fullmatch(words[0]))


def is_command_line(word: str) -> bool:
    """Return whether the first item of a list has a program together with its arguments."""
    return bool(_COMMAND_LINE.match(word))


def are_commands(words: Sequence[str]) -> bool:
    """Return whether each item looks like a command of its own, as in the files of CI systems."""
    first, *others = words
    if not others or not _FIRST_COMMAND.fullmatch(first) or _WRAPPER.match(program_name(first)):
        return False
    return all(_NEXT_COMMAND.fullmatch(word) or ("/" in first and _PYTHON_PROGRAM.fullmatch(word)) for word in others)


def shell_syntax(words: Sequence[str], variables: Container[str]) -> tuple[int, str] | None:
    """Return the index of the first item that is written for a shell, and the part of it that shows this.

    `variables` are those that a shell would have.
    """
    if found := _NOT_A_PROGRAM.match(words[0]):
        return 0, found[0]
    script = script_index(words)
    # With more options after -c, or with eval, the later items are code too.
    if script and (has_later_script(words) or words[script].startswith("-") or "eval " in words[script]):
        return None
    has_language = False
    for index, word in enumerate(words):
        if _HAS_SHELL.fullmatch(program_name(word)):
            break
        written = "" if script and index == script else _syntax_in(words, index, has_language=has_language)
        if written and not _is_prose(word, written, variables):
            return index, written
        has_language = has_language or (_is_program(words, index) and bool(_HAS_LANGUAGE.fullmatch(program_name(word))))
    return None


def _is_prose(word: str, written: str, variables: Container[str]) -> bool:
    """Return whether the dollar sign belongs to a sentence, like "prices in $USD"."""
    return " " in word and bool(_BARE_NAME.fullmatch(written)) and written[1:] not in variables


def _is_program(words: Sequence[str], index: int) -> bool:
    # In `npm test`, it is a subcommand.
    return index == 0 or words[index] != "test"


def _syntax_in(words: Sequence[str], index: int, *, has_language: bool) -> str:
    word = words[index]
    before = words[index - 1] if index else ""
    options = (before, word.partition("=")[0])
    if " " in word and any(map(_CODE_OPTION.fullmatch, options)):
        return ""
    if found := _EXPANSION.search(word):
        is_template = any(map(_OWN_SYNTAX.fullmatch, options))
        return found[0] if _PATH.fullmatch(word) or not (has_language or is_template) else ""
    program = program_name(words[1] if index and words[0] == "sudo" else words[0])
    if _OWN_SYNTAX.fullmatch(before) or (word in "|;" and _DELIMITER.fullmatch(f"{program} {before}")):
        return ""
    if _PATTERN.fullmatch(word):
        return word if _TAKES_FILES.fullmatch(program) else ""
    return word if _is_operator(words, index, has_language=has_language) else ""


def _is_operator(words: Sequence[str], index: int, *, has_language: bool) -> bool:
    word = words[index]
    if not (_ENDING.fullmatch(word) or (_OPERATOR.fullmatch(word) and index + 1 < len(words))):
        return False
    programs = set(map(program_name, words[:index]))
    if programs & {"tr", "expr", "["} or words[0] == "test" or (word == ";" and programs & {"find", "fd"}):
        return False
    # The first argument of a program like grep is its pattern.
    is_pattern = words[index - 1].startswith("-") or _HAS_LANGUAGE.fullmatch(program_name(words[index - 1]))
    return not (has_language and is_pattern) or "make" in programs
