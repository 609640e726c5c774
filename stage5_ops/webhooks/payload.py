"""Reads the body of a signed delivery: its event, whether the hook wants it, and the parameters. Internal."""

import json
import re
from fnmatch import fnmatchcase
from typing import Any
from urllib.parse import unquote_to_bytes

from common.domain.phrases import phrase
from dts_client.webhooks import GITHUB
from stage5_ops.jobs.parameters import shown
from stage5_ops.webhooks.delivery import Delivery
from stage5_ops.webhooks.model import Hook

PING = "ping"
_FORM = b"payload="
_MISSING = object()


class Payload:
    """The JSON in a body, or in the field `payload` of GitHub's form."""

    def __init__(self, delivery: Delivery) -> None:
        self._delivery, body = delivery, delivery.body
        # By the body, because Content-Type is not signed.
        if body.startswith(_FORM):
            body = unquote_to_bytes(body.removeprefix(_FORM).partition(b"&")[0].replace(b"+", b" "))
        try:
            self._document: Any = json.loads(body.decode("utf-8-sig"))
        except (ValueError, RecursionError):
            self._document = _MISSING

    @property
    def is_json(self) -> bool:
        return self._document is not _MISSING

    @property
    def event(self) -> str:
        """GitHub's header, GitLab's `object_kind`, or the `type` of Standard Webhooks; '' if there is none."""
        if self._delivery.sender == GITHUB:
            return printable(self._delivery.event)
        names = (self.at("/object_kind"), self.at("/type"))
        return next((printable(name) for name in names if isinstance(name, str)), "")

    def at(self, pointer: str) -> Any:
        """Return the value at a JSON pointer (RFC 6901); None if it is missing or null."""
        value = self._document
        for part in pointer.split("/")[1:]:
            if isinstance(value, dict):
                value = value.get(part.replace("~1", "/").replace("~0", "~"))
            elif isinstance(value, list) and re.fullmatch("0|[1-9][0-9]{0,8}", part) and int(part) < len(value):
                value = value[int(part)]
            else:
                return None
        return value

    def params(self, hook: Hook) -> dict[str, Any]:
        """Return the values for the job's parameters. Missing ones are left out, so that defaults apply."""
        return {name: value for name, pointer in hook.params.items() if (value := self.at(pointer)) is not None}

    def why_other_event(self, hook: Hook) -> str:
        """Return why the hook's `events` don't include this one, or ''."""
        if not hook.events or _matches(self.event, hook.events):
            return ""
        wanted = _listed(hook.events)
        if not self.event:
            return phrase("hook.no-event", "it names no event, and the hook takes only {}", wanted)
        return phrase("hook.other-event", "the event is {}, and the hook takes only {}", shown(self.event), wanted)

    def why_other_value(self, hook: Hook) -> str:
        """Return the first condition in the hook's `only` that the body does not meet, or ''."""
        for pointer, allowed in hook.only.items():
            value, patterns = self.at(pointer), [allowed] if isinstance(allowed, str) else allowed
            if value is None:
                return phrase("hook.no-value", "it has no {}, and the hook takes only {}", pointer, _listed(patterns))
            if isinstance(value, dict | list) or not _matches(_as_text(value), patterns):
                english = "{} is {}, and the hook takes only {}"
                return phrase("hook.other-value", english, pointer, shown(value), _listed(patterns))
        return ""


def printable(text: str) -> str:
    """Return the beginning of a sender's text, without control characters and invalid Unicode."""
    return "".join(one if one.isprintable() else "?" for one in text[:100])


def _as_text(value: str | float) -> str:
    return value if isinstance(value, str) else json.dumps(value)


def _matches(text: str, patterns: list[str]) -> bool:
    # Only `*` is special, so that names like renovate[bot] match themselves.
    return any(fnmatchcase(text, re.sub(r"[?\[]", r"[\g<0>]", one)) for one in patterns)


def _listed(patterns: list[str]) -> str:
    return ", ".join(map(printable, patterns[:5])) + (", ..." if patterns[5:] else "")
