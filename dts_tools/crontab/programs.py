"""Finds the program that does the work in a crontab's command. Use dts_tools.crontab.parsing."""

import re
import shlex
from itertools import groupby
from pathlib import PurePosixPath

from common.text.patterns import lazy_pattern

_PREPARES = lazy_pattern(
    r"cd|test|\[\[?|sleep|command|which|type|source|\.|export|set|umask|ulimit|mkdir|mountpoint|for"
)
_ENDS = ("exit", "true", "fi", "done", "}")
_WRAPPERS = {
    **dict.fromkeys(("if", "then", "else", "do", "!", "{", "exec", "nohup", "chronic", "cronic", "run-one"), ""),
    "env": "-u -C",
    "flock": "-w -E --wait --timeout",
    "ionice": "-c -n",
    "nice": "-n",
    "su": "-s",
    "sudo": "-u -g --user",
    "systemd-cat": "-t -p",
    "time": "-f -o",
    "timeout": "-k -s --signal",
}
"""Programs that start another one, with their options that take a value."""
_WITH_OPERAND = ("flock", "su", "timeout")
"""Their command follows a lock file, a user or a duration."""
_SHELL = lazy_pattern(r"(ba|da|z|k)?sh")
_INTERPRETER = lazy_pattern(r"(python|php|perl|ruby|node|java)[0-9.]*")
_SUBSTITUTION = lazy_pattern(r"\$\((?:[^()]|\([^()]*\))*\)|`[^`]*`")


def main_program(command: str) -> str:
    """Return `certbot` for `sleep 60 && nice certbot renew`, and `a.py` for `python3 /opt/a.py`; otherwise ''."""
    lexer = shlex.shlex(
        _SUBSTITUTION.sub("$_", re.sub(r"[<>]&|&>", ">", command)), posix=True, punctuation_chars=";&|()"
    )
    lexer.whitespace_split = True
    try:
        parts = [list(words) for between, words in groupby(lexer, _is_operator) if not between]
    except ValueError:
        return ""
    return next(filter(None, map(_program, parts)), "")


def _is_operator(word: str) -> bool:
    return bool(re.fullmatch(r"[;&|()]+", word))


def _program(words: list[str]) -> str:
    """Return the program of a simple command, or '' if that only prepares another command."""
    while words:
        first, *words = words
        name = PurePosixPath(first).name or first
        if "=" in first:
            continue
        if _INTERPRETER.fullmatch(name):
            return _script(name, words)
        if name not in _WRAPPERS and not _SHELL.fullmatch(name):
            skipped = _PREPARES.fullmatch(name) or name in _ENDS or re.search("[<>]", first) or name.startswith("$")
            return "" if skipped else name.partition("%")[0]
        operand = name in _WITH_OPERAND
        while words and (words[0].startswith("-") or operand):
            word, *words = words
            if word in _WRAPPERS.get(name, "").split():
                words = words[1:]
            elif re.fullmatch("-[a-z]*c", word) and words:
                return main_program(words[0])
            operand = operand and word.startswith("-")
    return ""


def _script(interpreter: str, words: list[str]) -> str:
    """Return the script or module. Code and the values of options are never used, because they may be secret."""
    first = next((word for word in words if word not in ("-u", "-q", "-f", "-m", "-jar")), "")
    if re.fullmatch(r"[\w/.~$][-\w/.]*", first):
        return PurePosixPath(first).name
    return "" if "sleep" in " ".join(words) else interpreter
