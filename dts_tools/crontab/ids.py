"""Makes readable ids for the lines of a crontab. Use dts_tools.crontab.parsing."""

import re
from collections import Counter
from collections.abc import Container, Sequence
from itertools import count, pairwise
from pathlib import PurePosixPath

from dts_tools.crontab.programs import main_program

LONGEST = 63
_BEFORE_COMMANDS = frozenset(("sudo", "nice", "ionice", "env", "exec", "sh", "bash", "flock", "timeout", "if", "then"))
"""Programs that start others, so their names don't describe a command."""
_PLAIN = re.compile(r"(?:--|[^=@]*/)?([a-z][a-z_.:-]{0,23}[0-9]{0,2})/?")
"""A word, a long option or the end of a path. Ids appear in logs and chats, so nothing that looks like a token."""
_SECRET = re.compile(r"(?i:pass|pwd|token|secret|key|auth|bearer)|^(?:-[puaPw]|--user)$")
"""A word that is a secret, or that may stand before one."""


def name_of(command: str) -> str:
    """Return the name with which the id of a new line begins."""
    return _plain(main_program(command)) or program_of(command)


def _plain(name: str) -> str:
    return re.sub(r"[^A-Za-z0-9._-]+", "-", name).strip("-._")[:40]


def program_of(command: str) -> str:
    """Return the first program, even if it is `sleep`. Up to 0.6.0 ids began with it, so the result must not change."""
    for part in re.split(r"&&|\|\||[;|&()]+", command):
        words = [word.strip("\"'`") for word in part.split() if "=" not in word and not word.startswith(("-", "$"))]
        if not words or words[0] in ("cd", "test", "[", "[["):
            continue
        names = (PurePosixPath(word).name for word in words)
        name = next((name for name in names if name not in _BEFORE_COMMANDS and not name.isdigit()), "")
        if plain := _plain(name):
            return plain
    return "cron"


def names_of(jobs: Sequence[tuple[str, str]]) -> list[str]:
    """Return a name for each pair of cron expression and command. Their order does not matter.

    It is the program. If several jobs have that program, an argument follows (`backup-small`), and if necessary the
    time of day (`backup-0230`). Jobs that differ in none of them get the same name.
    """
    programs = [name_of(command) for _, command in jobs]
    arguments = [_arguments(command) for _, command in jobs]
    lines = Counter(programs)
    uses = Counter((program, word) for program, words in zip(programs, arguments, strict=True) for word in set(words))
    names = []
    for program, words in zip(programs, arguments, strict=True):
        rare = sorted((word for word in words if uses[program, word] < lines[program]), key=lambda w: uses[program, w])
        names.append("-".join([program, *rare[:1]]))
    times = Counter(names)
    return [name if times[name] == 1 else name + _time(cron) for name, (cron, _) in zip(names, jobs, strict=True)]


def free_id(name: str, taken: Container[str]) -> str:
    """Return `name`, or the first of `name-2`, `name-3` … that is not in use. Long names are cut."""
    endings = (f"-{number}" if number > 1 else "" for number in count(1))
    return next(one for ending in endings if (one := name[: LONGEST - len(ending)] + ending) not in taken)


def _arguments(command: str) -> list[str]:
    words = ["", *(word.strip("\"';").partition("?")[0] for word in re.split(r"[0-9&]?>|%", command)[0].split())]
    public = (word for before, word in pairwise(words) if not (_SECRET.search(before) or _SECRET.search(word)))
    plain = map(_PLAIN.fullmatch, public)
    skipped = (name_of(command), program_of(command), "cd")
    return [found[1].replace(":", "-").rstrip("-._") for found in plain if found and found[1] not in skipped]


def _time(cron: str) -> str:
    if cron.startswith("@"):
        return f"-{cron[1:].lower()}"
    minute, hour = cron.split()[:2]
    return f"-{int(hour):02}{int(minute):02}" if (minute + hour).isdecimal() else ""
