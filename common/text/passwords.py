"""Recognises values that look like passwords, so that commands, diffs and answers to viewers don't show them."""

import re
import shlex
from bisect import bisect_right
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from itertools import accumulate

from common.text.patterns import lazy_pattern

Span = tuple[int, int]
HIDDEN = "***"
_NAME = lazy_pattern(
    r"PASSW(?:OR)?D|PASSPHRASE|SECRET|CREDENTIAL|APIKEY|TOKEN(?![A-Z])|(?<![A-Z])(?:PG|DB|SSH|FTP|SMTP)?PASS(?![A-Z])"
    r"|_PWD?$|_(?:KEY|AUTH)$",
    re.IGNORECASE,
)
_ABOUT = lazy_pattern(r"(?:FILE|PATH|DIR|COMMAND|CMD|_ID|_NAME|_USER|_TTL|_DAYS|_URL|PUBLIC_KEY)$", re.IGNORECASE)
"""Names like PGPASSFILE, whose values only say where or how."""
_IN_TEXT = lazy_pattern(r"://[^\s:/@]*:(?P<in_url>[^\s/'\"]+)@|(?<![\w$-])(?:--)?(?P<name>[A-Za-z_][\w-]{0,60})=")
_VALUE = lazy_pattern(r"'[^'\n]+'|\"[^\"\n]+\"|[^\s;&|'\"()]+")
_COMPUTED = lazy_pattern(r"""[^'\s;&|()]?\$|"?`""")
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
_IN_CODE = lazy_pattern(
    r"(?i)(?:passw(?:or)?d|passphrase|secret|token|(?:api|secret|access|private)[_-]?key|_pass|_pwd|authorization|cookie)"
    r"""(?:\\?["']\s*+:|(?:\\?["']\])? *+=)\s*+"""
    r"""("(?:\\.|[^"\\\n])*+"|'(?:\\.|[^'\\\n])*+'|\\"[^"\n]*+"|\*\*\*(?![*/"'\\]))"""
)
"""Like "password": "x" and password = 'x'. The quotes are hidden too, so a script's own "***" differs from a copy's."""
_NO_LITERAL = lazy_pattern(r"""^[\s,'"`]|\s$|(?<!\w)\$[{(A-Za-z_]|%s|\{\w*\}|^(?:\**|true|false)$""")
"""A text that the program completes or has masked itself, or the code between two texts."""
_IN_WEBHOOK = lazy_pattern(
    r"(?:hooks\.slack\.com/\w++/|/open-apis/bot/(?:v2/)?hook/|/cgi-bin/webhook/\w++\?key=|api\.telegram\.org/bot"
    r"|discord(?:app)?\.com/api/(?:v\d++/)?webhooks/|\.webhook\.office\.com/"
    r"|\.(?:logic\.azure|powerplatform)\.com[^\s'\"]{0,500}?[?&]sig=)([\w:/@*-]++)(?![${])"
)
"""The part of a chat's URL that lets anybody post there. DingTalk calls it `access_token`."""
_ENDINGS = ("x@", "x'", 'x"', 'x\\"')
"""What a cut may have removed from a password."""
_SHELL_SYNTAX = lazy_pattern(r"""[\s;&|'"()<>`]""")
_ASSIGNMENT = lazy_pattern(r"(?s)--([\w-]{1,60})=([^$].*)")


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
    """Return the passwords that a shell's variable can replace: in URLs, options and words like PGPASSWORD=x.

    Each has its name ('' in a URL), its start and its end.
    """
    found = list(_in_urls_and_variables(text))
    taken = bytearray(len(text))
    for _, start, end in found:
        taken[start:end] = b"\1" * (end - start)
    for name, pattern in _IN_OPTIONS:
        for start, end in (option.span(1) for option in pattern.finditer(text)):
            if not any(taken[start:end]):
                found.append((name, start, end))
                taken[start:end] = b"\1" * (end - start)
    return sorted(found, key=lambda password: password[1])


def hide_passwords(text: str, *, cut: bool = False) -> str:
    """Return the text with *** for each password in it. A text that was `cut` may end in the middle of one."""
    return _with_hidden(text, _spans(text, cut=cut))


def hide_in_words(words: Sequence[str], *, cut: bool = False) -> list[str]:
    """Return a program and its arguments with *** for each password."""
    return [_with_hidden(word, spans) for word, spans in zip(words, _spans_by_word(words, cut=cut), strict=True)]


def hide_in_command(command: str, *, cut: bool = False) -> str:
    """Like `hide_passwords`, for a text that may be a list of words, joined by `shlex.join`."""
    with suppress(ValueError):
        if "'" in command and shlex.join(words := shlex.split(command)) == command:
            return shlex.join(hide_in_words(words, cut=cut))
    return hide_passwords(command, cut=cut)


def hide_in_field(path: Sequence[str], value: str, *, cut: bool = False) -> str:
    """Return the text of a field of a task, like ("env", "PGPASSWORD"), with *** for all of it or for its passwords."""
    return _with_hidden(value, spans_in_field(path, value, cut=cut))


def spans_in_field(path: Sequence[str], value: str, *, cut: bool = False) -> list[Span]:
    """Return the start and the end of each part that `hide_in_field` hides, in order."""
    return [(0, len(value))] if _is_password_field(path, value) else _spans(value, cut=cut)


def is_hidden_in_field(path: Sequence[str], value: str) -> bool:
    """Return whether such a text has *** in place of a password."""
    return value == HIDDEN if _is_password_field(path, value) else _has_hidden(value, _spans(value))


def hidden_words(words: Sequence[str]) -> list[int]:
    """Return the indexes of the arguments that have *** in place of a password."""
    return [at for at, spans in enumerate(_spans_by_word(words)) if _has_hidden(words[at], spans)]


def _in_urls_and_variables(text: str) -> Iterator[tuple[str, int, int]]:
    at = 0
    while match := _IN_TEXT.search(text, at):
        # The search goes on in another variable's value, which may have a URL with a password.
        at = match.start("in_url") if match["in_url"] else match.end()
        name = (match["name"] or "").replace("-", "_")
        if _COMPUTED.match(text, at):
            continue
        if match["in_url"]:
            yield "", *match.span("in_url")
            at = match.end()
        elif _NAME.search(name) and not _ABOUT.search(name) and (value := _VALUE.match(text, at)):
            if _named_like_password(name, value[0]):
                yield match["name"], *value.span()
            at = value.end()


def _spans(text: str, *, cut: bool = False) -> list[Span]:
    spans = [(start, end) for _, start, end in passwords_in(text)]
    spans += [found.span(1) for found in _IN_WEBHOOK.finditer(text)]
    for found in _IN_CODE.finditer(text):
        literal = found[1].removeprefix("\\")[1:-1].removesuffix("\\")
        if found[1] == HIDDEN or not _NO_LITERAL.search(literal):
            spans.append(found.span(1))
    for ending in _ENDINGS if cut else ():
        spans += [(start, len(text)) for start, end in _spans(text + ending) if start < len(text) < end]
    return _merged(spans)


def _spans_by_word(words: Sequence[str], *, cut: bool = False) -> list[list[Span]]:
    spans = [_spans(word, cut=cut) for word in words]
    for at, start, end in _option_values(words):
        spans[at].append((start, end))
    return [_merged(of_word) for of_word in spans]


def _option_values(words: Sequence[str]) -> Iterator[tuple[int, int, int]]:
    """Yield the index of each word that gives an option a password, and the password's start and end in it."""
    # No shell reads the words, so its syntax must not end a password.
    line = " ".join(_SHELL_SYNTAX.sub("_", word) for word in words)
    starts = list(accumulate((len(word) + 1 for word in words), initial=0))
    # A header is in one word.
    for pattern in (pattern for name, pattern in _IN_OPTIONS if name != "HTTP_TOKEN"):
        for found in pattern.finditer(line):
            at = bisect_right(starts, found.start(1)) - 1
            yield at, found.start(1) - starts[at], found.end(1) - starts[at]
    for at, word in enumerate(words):
        if (option := _ASSIGNMENT.fullmatch(word)) and _named_like_password(option[1].replace("-", "_"), option[2]):
            yield at, *option.span(2)


def _merged(spans: Iterable[Span]) -> list[Span]:
    merged: list[Span] = []
    for start, end in sorted(spans):
        if merged and start < merged[-1][1]:
            merged[-1] = (merged[-1][0], max(end, merged[-1][1]))
        else:
            merged.append((start, end))
    return merged


def _with_hidden(text: str, spans: Iterable[Span]) -> str:
    parts = []
    at = 0
    for start, end in spans:
        parts += [text[at:start], HIDDEN]
        at = end
    return "".join([*parts, text[at:]])


def _has_hidden(text: str, spans: Iterable[Span]) -> bool:
    return any(_HIDDEN_WORD.match(text, start, end) for start, end in spans)


def _is_password_field(path: Sequence[str], value: str) -> bool:
    if "http" in path:
        # The keys in its JSON have the same names for passwords as its headers.
        return is_password_header(path[-1], value)
    return tuple(path[-2:-1]) == ("env",) and _named_like_password(path[-1], value)


def _named_like_password(name: str, value: str) -> bool:
    switch = value.lower() in ("", "0", "1", "true", "false", "yes", "no")
    return bool(_NAME.search(name)) and not _ABOUT.search(name) and not switch
