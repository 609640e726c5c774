"""Reads what receivers answer, and makes it safe to show: short, on one line, and without the request's secrets."""

import html
import json
import re
from collections.abc import Iterable, Mapping
from typing import Any
from urllib.parse import quote, unquote, urlsplit

from common.features.notifications.receivers import HIDDEN
from common.text.decoding import UNSAFE

SHOWN = 300
"""How many characters of an answer are shown."""


def response_fields(answer: bytes) -> dict[str, Any] | None:
    """Return the JSON object in an answer, or None if it is something else."""
    try:
        fields = json.loads(answer)
    except ValueError, RecursionError:
        return None
    return fields if isinstance(fields, dict) else None


def response_error(answer: bytes) -> str:
    """Return the error message in the answer of a chat; '' if it has none."""
    fields = response_fields(answer) or {}
    if isinstance(fields.get("error"), dict):
        # Teams has its message inside the error.
        fields = fields["error"] | fields
    names = ("errmsg", "msg", "description", "message", "error")
    return next((str(fields[name]) for name in names if fields.get(name)), "")


def is_blocked(form: str, fields: Mapping[str, Any]) -> bool:
    """Return whether DingTalk blocks the sender's address for some minutes. That answer has no error code."""
    return form == "dingtalk" and "punish" in fields


def retry_after(answer: bytes) -> float:
    """Return how many seconds Telegram asks to wait; 0 if it does not."""
    parameters = (response_fields(answer) or {}).get("parameters")
    seconds = parameters.get("retry_after") if isinstance(parameters, dict) else None
    return float(seconds) if isinstance(seconds, int) and 0 < seconds < 10**9 else 0.0


def request_secrets(url: str, headers: Mapping[str, str]) -> list[str]:
    """Return the parts of a request that may be secrets. Servers often repeat them in their answers."""
    parts = urlsplit(url)
    # Short lower-case words, like `send` or `webhook`, are part of ordinary error messages too.
    words = [
        word for word in re.split(r"[/&=:]", f"{parts.path}/{parts.query}") if not re.fullmatch(r"[a-z]{,7}", word)
    ]
    values = [part for value in headers.values() for part in (value, *value.split()[1:])]
    return [secret for secret in (parts.path, parts.query, parts.fragment, *words, *values) if len(secret) > 3]


def redact(text: str, secrets: Iterable[str]) -> str:
    """Return the beginning of a text on one line, with *** for each secret, also where it is escaped."""
    plain = {form for secret in secrets if secret for form in (secret, unquote(secret))}
    escaped = {
        form
        for spelling in plain
        for form in (quote(spelling), quote(spelling, ""), html.escape(spelling), json.dumps(spelling)[1:-1])
    }
    forms = plain | escaped | {spelling.replace("/", r"\/") for spelling in escaped}
    for form in sorted(forms, key=len, reverse=True):
        text = text.replace(form, HIDDEN)
    text = " ".join(UNSAFE.sub(" ", text).split())
    return text if len(text) <= SHOWN else f"{text[:SHOWN]}…"
