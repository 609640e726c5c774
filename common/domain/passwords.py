"""Recognises values that look like passwords, so that commands and diffs don't print them. Internal."""

import re

_NAME = re.compile(
    r"PASSW(?:OR)?D|PASSPHRASE|SECRET|CREDENTIAL|APIKEY|TOKEN(?![A-Z])|(?<![A-Z])(?:PG|DB|SSH|FTP|SMTP)?PASS(?![A-Z])"
    r"|_PWD?$|_(?:KEY|AUTH)$",
    re.IGNORECASE,
)
_ABOUT = re.compile(r"(?:FILE|PATH|DIR|COMMAND|CMD|_ID|_NAME|_USER|_TTL|_DAYS|_URL|PUBLIC_KEY)$", re.IGNORECASE)
"""Names like PGPASSFILE, whose values only say where or how."""
_IN_TEXT = re.compile(
    r"://[^\s:/@]*:(?P<in_url>[^\s/'\"]+)@"
    r"|(?<![\w$-])(?:--)?(?P<name>[A-Za-z_][\w-]{0,60})=(?P<value>'[^'\n]+'|\"[^\"\n]+\"|[^\s;&|'\"()]+)"
)


def is_password(name: str, value: str) -> bool:
    """Return whether a variable's name says that it is a password, or its value has one, like postgres://u:pw@db."""
    return _named_like_password(name, value) or bool(passwords_in(value))


def passwords_in(text: str) -> list[tuple[str, int, int]]:
    """Return the passwords in URLs and in words like PGPASSWORD=x: each with its name ('' in a URL), start and end."""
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
    return found


def hide_passwords(text: str) -> str:
    """Return the text with *** for each password in it."""
    for _, start, end in reversed(passwords_in(text)):
        text = f"{text[:start]}***{text[end:]}"
    return text


def _named_like_password(name: str, value: str) -> bool:
    switch = value.lower() in ("", "0", "1", "true", "false", "yes", "no")
    return bool(_NAME.search(name)) and not _ABOUT.search(name) and not switch
