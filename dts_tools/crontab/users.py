"""Decides whether the lines of a crontab have a user before the command. Use dts_tools.crontab.parsing.

The accounts and programs of this machine don't count, because the crontab may come from another one.
"""

from collections.abc import Mapping
from pathlib import PurePath

from common.domain.errors import InvalidSchedule
from common.text.patterns import lazy_pattern
from common.text.phrases import phrase

ACCOUNTS = frozenset(("root", "www-data", "nobody"))
"""Common names of users that are not names of programs."""
_PROGRAMS = lazy_pattern(
    "cd|echo|printf|test|exec|eval|export|source|set|umask|ulimit|command|if|for|while|time|true|sleep|date"
    "|(ba|da|z|k)?sh|(python|php|perl|ruby)[0-9.]*|java|npm|npx|bundle|env|sudo|su|nice|ionice|nohup|flock|timeout"
    "|chronic|run-parts|find|rm|cp|mv|cat|ls|df|du|touch|mkdir|chmod|chown|tar|gzip|grep|sed|awk|curl|wget|rsync|ssh"
    "|scp|systemctl|logger|logrotate|mysqldump|pg_dump|psql|dts"
)
"""Common names of programs that are not names of users."""
_NAME = lazy_pattern(r"[A-Za-z_][\w.@\\-]*\$?")


def system_by_place(path: PurePath) -> bool | None:
    """Return whether cron reads a file at this absolute path as a system crontab; None if it doesn't read it."""
    folders = path.parent.parts
    if path.parent.name == "cron.d" or path.parts[-2:] == ("etc", "crontab"):
        return True
    if folders[-2:] in (("spool", "cron"), ("cron", "crontabs"), ("cron", "tabs"), ("etc", "crontabs")):
        return False
    return None


def system_by_content(jobs: Mapping[int, str]) -> bool:
    """Return whether the jobs name users. `jobs` maps line numbers to the text after the times.

    Raises InvalidSchedule if they can be read in both ways.
    """
    with_user = {number: text.split()[0] for number, text in jobs.items() if may_name_user(text)}
    known = [number for number, word in with_user.items() if word in ACCOUNTS]
    if len(known) == len(jobs):
        return bool(jobs)
    if not known and len(with_user) < len(jobs):
        # In a system crontab every line has a user.
        return False
    number = next((number for number in with_user if number not in known), None) or known[0]
    raise InvalidSchedule(
        phrase(
            "crontab.user-or-program",
            "line {}: {} may be a user or a program, so nothing was imported. Add --system if each line names a "
            "user, as in /etc/crontab, or --user if none does, as in the output of `crontab -l`",
            number,
            repr(with_user[number][:40]),
        )
    )


def may_name_user(text: str) -> bool:
    """Return whether the text after a job's times can be read as a user and a command."""
    words = text.split()
    if len(words) < 2 or not _NAME.fullmatch(words[0]) or _PROGRAMS.fullmatch(words[0]):
        return False
    # No command begins with an option, except cronie's own, or with an operator.
    return words[1] == "-n" or not words[1].startswith(("-", "|", "&", ";"))
