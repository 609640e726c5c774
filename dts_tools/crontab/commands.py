"""Converts the command of a crontab line to a script, and finds what would not work as its author expects.

Use dts_tools.crontab.parsing. Messages never quote a command, because it may contain a password.
"""

import re
from collections.abc import Iterator

from common.features.schedules.summary import CRON_SCRIPT, SH_LINE
from common.text.phrases import phrase
from common.text.syntax.shell import unquoted

SH = ("/bin/sh", "sh")
_INPUT = "DTS_INPUT"
"""The end mark of the here-document for a command's input, which follows a `%` in crontabs."""
_SECOND_JOB = re.compile(r"[0-9*] +[0-9*][-0-9*/,]* +[0-9*][-0-9*/,]* +\* +[0-9*][-0-9*/,]* +\S")
_CONDITION = re.compile(r"(?:^|&&)\s*(?:! +)?(?:\S*/)?(?:\[\[?|test|\(\(|grep -q\w*|mountpoint|pgrep|pidof)[ $].*&&")
_PERCENT = phrase("crontab.percent", "cron ends a command at the first % and passes the rest as its input")


def script_of(command: str, shell: str) -> str | list[str]:
    """Return a task's content that runs the command like cron: in the home directory, and in this shell.

    Raises ValueError if the command can't work.
    """
    first, given = _split(command)
    code = unquoted(first)
    if not first.strip():
        raise ValueError(phrase("crontab.no-command", "there is no command"))
    if given is not None and (re.search("['\"`]|[|&] *$", code) or code.count("(") > code.count(")")):
        raise ValueError(
            phrase(
                "crontab.percent-breaks",
                r"{}, which leaves this one incomplete. Write \% for each percent sign",
                _PERCENT,
            )
        )
    if given is None and code.endswith("\\"):
        raise ValueError(
            phrase(
                "crontab.backslash",
                "it ends with a backslash, but cron does not continue lines. Write the command on one line",
            )
        )
    if _SECOND_JOB.search(code):
        raise ValueError(
            phrase("crontab.two-jobs", "the command contains the times of another job. Give each job its own line")
        )
    text = f"cd; {first}"
    if given:
        mark = _INPUT
        while mark in given.split("\n"):
            mark += "_"
        lines = given.removesuffix("\n")
        text = f"cd\n{{ {first}\n}} <<'{mark}'\n{lines}\n{mark}"
    return SH_LINE + text if shell in SH else [shell, "-c", text]


def command_in(content: object) -> str | None:
    """Return the command, followed by its input, in a content that `script_of` made; None for any other content."""
    if isinstance(content, list) and len(content) == 3 and content[1] == "-c":
        content = content[2]
    found = CRON_SCRIPT.fullmatch(content.removeprefix(SH_LINE)) if isinstance(content, str) else None
    return (found[1] or f"{found[2]}%{found[4]}") if found else None


def notes_on(command: str, shell: str) -> Iterator[str]:
    """Yield a sentence for each part of the command that crons, or cron and dts, treat in a special way."""
    first, given = _split(command)
    code = unquoted(first)
    if given is not None:
        yield phrase("crontab.percent-input", r"{}, and so does this schedule. For a percent sign, write \%", _PERCENT)
    if "\\\\" in first:
        yield phrase(
            "crontab.two-backslashes",
            r"\\ stays as it is, as in cronie. Debian's cron makes one backslash of it: for that, write one",
        )
    if "&>" in code and shell in SH:
        yield phrase(
            "crontab.background",
            "on Debian, `&>` starts the command in the background, where dts kills it. Write `> FILE 2>&1`",
        )
    last = code.rstrip("; ").rpartition(";")[2]
    if _CONDITION.search(last) and "||" not in last:
        yield phrase(
            "crontab.condition",
            "whenever the condition before `&&` is false, the run fails. Write `if CONDITION; then COMMAND; fi`",
        )


def _split(command: str) -> tuple[str, str | None]:
    r"""Split at the first unescaped `%` into the command and its input (None without a `%`), as cronie does.

    `\%` is a percent sign. In the command `\\%` is not, because the first backslash escapes the second.
    """
    end = next((found.start() for found in re.finditer(r"\\.|%", command) if found[0] == "%"), None)
    first = command[:end].replace("\\%", "%")
    if end is None:
        return first, None
    return first, re.sub(r"\\?%", lambda found: "\n" if found[0] == "%" else "%", command[end + 1 :])
