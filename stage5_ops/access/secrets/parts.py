"""Finds the confidential parts of a value that is JSON, a URL, a connection string or a file.

The other parts, like hosts and user names, also occur in ordinary output.
"""

import json
import re
from collections.abc import Iterator
from contextlib import suppress
from urllib.parse import unquote

LONG = 16
"""So many characters of a secret don't occur by chance."""

_CONFIDENTIAL = re.compile(r"(?i)(pass(w(or)?d|phrase|code)?|pwd?|secret|token|key|auth|credential|sig(nature)?)s?\d*$")
_PUBLIC = re.compile(
    r"(?i)(type|host|server|endpoint|domain|address|mail|user|name|(project|client|tenant)(.?id)?|account|region|zone"
    r"|bucket|database|schema|path|file|dir|scope|description|comment|expiry|_at|identifier|arn)s?$"
)
_URL = re.compile(r"[a-z][a-z0-9+.:-]{1,30}://")
_LOGIN = re.compile(r"://([^\s:/]*)(?::(\S+))?@")
_SETTING = re.compile(
    r"""(?<![\w.-])([\w.-]+)["']?(?: *[=:] *|(?<=password)[ >])(?=("[^"\n]+"|'[^'\n]+'|[^\n]{1,500}))"""
)
_BEGINS_WITH_A_SETTING = re.compile(r"[A-Za-z][\w .-]{2,40}[=:]|machine ")
_WORD = re.compile(rf"[A-Za-z0-9+/_-]{{{LONG},}}=*")
_CHANGE = re.compile(r"[a-z](?=[A-Z0-9])|[0-9](?=[A-Za-z])|[A-Z](?=[0-9]|[A-Z][a-z])")


def confidential_parts(text: str) -> set[str] | None:
    """Return the parts, which may have parts themselves. None if the text has no structure, like a password."""
    if text.startswith(("{", "[")):
        with suppress(ValueError, RecursionError):
            return set(_in_json("", json.loads(text, parse_int=str, strict=False)))
    named = {*_settings(text), *_logins(text)}
    if _URL.match(text) and "\n" not in text:
        path = text.partition("://")[2].partition("/")[2]
        tokens = filter(_looks_random, re.split(r"[/?&=;#]", path))
        return {form for part in (*named, *tokens) for form in (part, unquote(part))}
    if "\n" in text or (named and _BEGINS_WITH_A_SETTING.match(text)):
        return named | set(filter(_looks_random, _WORD.findall(text)))
    return None


def password_of_login(text: str) -> set[str]:
    """Return the password if the text may be `user:password`, as `curl -u` takes it."""
    found = re.fullmatch(r"[\w.@-]{2,100}:(?![a-z._/-]+$)(\S{8,})", text)
    return {found[1]} if found else set()


def alternations(word: str) -> int:
    """Return how often capitals, small letters and digits alternate."""
    return len(_CHANGE.findall(word))


def _in_json(name: str, value: object) -> Iterator[str]:
    if isinstance(value, dict):
        for key, item in value.items():
            yield from _in_json(key, item)
    elif isinstance(value, list):
        for item in value:
            yield from _in_json(name, item)
    elif isinstance(value, str):
        # JSON can have half of a surrogate pair.
        yield from _in_field(name, value.encode(errors="replace").decode())


def _in_field(name: str, text: str) -> set[str]:
    if _CONFIDENTIAL.search(name):
        return {text}
    if _URL.match(text) or _PUBLIC.search(name):
        return confidential_parts(text) or set()
    return {text} if len(text) >= LONG or _looks_random(text) else set()


def _settings(text: str) -> Iterator[str]:
    for name, rest in _SETTING.findall(text):
        if not _CONFIDENTIAL.search(name):
            continue
        if rest[0] == rest[-1] and rest[0] in "\"'":
            yield rest[1:-1]
        else:
            # It ends at the next setting, a comment or a closing tag.
            yield re.split(r"[;&, ][A-Za-z][\w .-]+=|;\s*$| #|</", rest)[0]


def _logins(text: str) -> Iterator[str]:
    for user, password in _LOGIN.findall(text):
        if _looks_random(user):
            yield user
        # With postgres:postgres, *** in place of the user's name would reveal the password.
        if password and password != user:
            yield from (password, unquote(password))


def _looks_random(word: str) -> bool:
    """Return whether capitals, small letters and digits alternate more often, or last longer, than in names."""
    changes = alternations(word)
    return (len(word) >= 12 and changes >= max(3, len(word) // 8)) or bool(re.search("[A-Za-z0-9]{20}", word))
