"""Recognises values that look like passwords, so that commands, diffs and answers to viewers don't show them."""

import re
from collections.abc import Sequence

from common.text.patterns import lazy_pattern

HIDDEN = "***"
_NAME = lazy_pattern(
    r"PASSW(?:OR)?D|PASSPHRASE|SECRET|CREDENTIAL|APIKEY|TOKEN(?![A-Z])|(?<![A-Z])(?:PG|DB|SSH|FTP|SMTP)?PASS(?![A-Z])"
    r"|_PWD?$|_(?:KEY|AUTH)$",
    re.IGNORECASE,
)
_ABOUT = lazy_pattern(r"(?:FILE|PATH|DIR|COMMAND|CMD|_ID|_NAME|_USER|_TTL|_DAYS|_URL|PUBLIC_KEY)$", re.IGNORECASE)
"""Names like PGPASSFILE, whose values only say where or how."""
_IN_TEXT = lazy_pattern(
    r"://[^\s:/@]*:(?P<in_url>[^\s/'\"]+)@"
    r"|(?<![\w$-])(?:--)?(?P<name>[A-Za-z_][\w-]{0,60})=(?P<value>'[^'\n]+'|\"[^\"\n]+\"|[^\s;&|'\"()]+)"
)
_HIDDEN_WORD = lazy_pattern(r"\*\*\*(?![*/])")
"""Not the replacement in a command like sed s/password=.*/password=***/."""
_WORD = r"""('[^'\n]+'|"[^"\n$`]+"|[^\s;&|'"()<>$`-][^\s;&|'"()<>]*)"""
_IN_QUOTES = r"""([^\s;&|'"$`]+)(?![^\s;&|'"])"""
_IN_OPTIONS = [
    (name, re.compile(pattern))
    for name, pattern in (
        ("MYSQL_PASSWORD", rf"\b(?:mysql|mariadb)[\w-]*(?= )[^;&|\n]{{0,300}}? -p{_WORD}"),
        ("SSH_PASSWORD", rf"\bsshpass +-p *{_WORD}"),
        ("REDIS_PASSWORD", rf"\b(?:redis|valkey)-cli[^;&|\n]{{0,300}}? -a +{_WORD}"),
        ("HTTP_PASSWORD", rf"\bcurl[^;&|\n]{{0,300}}? (?:-\w*u|--user) +[^\s:]+:{_IN_QUOTES}"),
        ("HTTP_TOKEN", rf"(?i)\b(?:authorization: *(?:bearer|basic|token) +|x-api-key: *){_IN_QUOTES}"),
        ("PASSWORD", rf" --password +{_WORD}"),
    )
]
"""How well-known programs take a password, and a name for it."""


def is_password(name: str, value: str) -> bool:
    """Return whether a variable's name says that it is a password, or its value has one, like postgres://u:pw@db."""
    return _named_like_password(name, value) or bool(passwords_in(value))


def is_password_header(name: str, value: str) -> bool:
    """Return whether an HTTP header has a password itself, and not a variable for one."""
    if re.search(r"(?<!\w)\$[{A-Za-z_]", value) or name.lower().endswith("idempotency-key"):
        return False
    is_login = name.lower().endswith(("authorization", "cookie"))
    return is_login or _named_like_password(name.replace("-", "_"), value)


def passwords_in(text: str) -> list[tuple[str, int, int]]:
    """Return the passwords in URLs, options and words like PGPASSWORD=x.

    Each has its name ('' in a URL), its start and its end.
    """
    found, at = [], 0
    while match := _IN_TEXT.search(text, at):
        group = "in_url" if match["in_url"] else "value"
        value = match[group]
        computed = ("$" in value[:2] and not value.startswith("'")) or value.startswith(("`", '"`'))
        if not computed and (match["in_url"] or _named_like_password(match["name"].replace("-", "_"), value)):
            found.append((match["name"] or "", *match.span(group)))
            at = match.end()
        else:
            # Another variable's value may have a URL with a password.
            at = match.start(group)
    for name, pattern in _IN_OPTIONS:
        for start, end in (option.span(1) for option in pattern.finditer(text)):
            if all(end <= first or last <= start for _, first, last in found):
                found.append((name, start, end))
    return sorted(found, key=lambda password: password[1])


def hide_passwords(text: str) -> str:
    """Return the text with *** for each password in it."""
    parts, at = [], 0
    for _, start, end in passwords_in(text):
        parts += [text[at:start], HIDDEN]
        at = end
    return "".join([*parts, text[at:]])


def hide_in_field(path: Sequence[str], value: str) -> str:
    """Return the text of a field of a task, like ("env", "PGPASSWORD"), with *** for all of it or for its passwords."""
    return HIDDEN if _is_password_field(path, value) else hide_passwords(value)


def is_hidden_in_field(path: Sequence[str], value: str) -> bool:
    """Return whether such a text has *** in place of a password."""
    if _is_password_field(path, value):
        return value == HIDDEN
    return any(_HIDDEN_WORD.match(value, start, end) for _, start, end in passwords_in(value))


def _is_password_field(path: Sequence[str], value: str) -> bool:
    if "http" in path:
        # The keys in its JSON have the same names for passwords as its headers.
        return is_password_header(path[-1], value)
    return tuple(path[-2:-1]) == ("env",) and _named_like_password(path[-1], value)


def _named_like_password(name: str, value: str) -> bool:
    switch = value.lower() in ("", "0", "1", "true", "false", "yes", "no")
    return bool(_NAME.search(name)) and not _ABOUT.search(name) and not switch
