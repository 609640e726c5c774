"""Reads the body of a signed delivery: its event, whether it matches the hook, and the parameters."""

import json
import re
from collections.abc import Mapping
from fnmatch import fnmatchcase
from typing import Any

from common.features.stage5.flows.references import children_at
from common.text.phrases import phrase
from dts_client.text import text_of
from dts_client.webhooks import GITEE, GITHUB
from stage5_ops.automation.jobs.hook import Hook
from stage5_ops.automation.jobs.parameters import Parameter, shown
from stage5_ops.automation.webhooks.delivery import Delivery

PUSH_DELETE = "push_delete"
"""In `events`: a push that deletes a branch or tag, from any sender."""
_NULL_COMMITS = ("0" * 40, "0" * 64)
_NEW_COMMIT = re.compile(r"/after|/checkout_sha|/head_commit/.*|/push/changes/[^/]+/new/.*|/changes/[^/]+/toHash")
_DELETION_FLAG = re.compile(r"/deleted|/push/changes/[^/]+/closed|/changes/[^/]+/type")
_ALSO_NAMED = {"repo:push": {"push"}, "repo:refs_changed": {"push", "repo:push"}}
"""The pushes of Bitbucket Cloud and Bitbucket Server, and the other names by which `events` selects them."""
_MISSING = object()


class _Decimal(float):
    """A number that keeps its digits, so that the version 1.10 does not become 1.1."""

    __slots__ = ("written",)

    def __init__(self, written: str) -> None:
        self.written = written


class Payload:
    """The JSON in a body, or in the field `payload` of GitHub's form."""

    def __init__(self, delivery: Delivery) -> None:
        self._delivery, body = delivery, delivery.content()
        try:
            self._document: Any = json.loads(text_of(body), parse_float=_Decimal)
        except ValueError, RecursionError:
            self._document = _MISSING

    @property
    def is_json(self) -> bool:
        return self._document is not _MISSING

    @property
    def event(self) -> str:
        """The sender's header, or the name in the body; '' if there is none."""
        if self._delivery.sender == GITHUB or self._delivery.event:
            return printable(self._delivery.event)
        if self._delivery.sender == GITEE and isinstance(name := self.at("/hook_name"), str):
            return printable(name.removesuffix("_hooks"))
        names = (self.at("/object_kind"), self.at("/type"))
        return next((printable(name) for name in names if isinstance(name, str)), "")

    @property
    def deletes(self) -> bool:
        """Whether it is a push that only deletes branches or tags. Bitbucket lists several changes in one."""
        commits = self.all_at("/after") + self.all_at("/changes/*/toHash")
        deleted = [commit in _NULL_COMMITS for commit in commits] + self.all_at("/push/changes/*/closed")
        return bool(deleted) and all(deleted)

    def all_at(self, pointer: str) -> list[Any]:
        """Return the values at a JSON pointer (RFC 6901), without null. The part `*` stands for each item."""
        values = [self._document]
        for part in pointer.split("/")[1:]:
            values = [item for value in values for item in _items(value, part) if item is not None]
        return values

    def at(self, pointer: str) -> Any:
        """Return the value at a pointer; None if there is none, and a list if there are different ones."""
        values = self.all_at(pointer) or [None]
        return values[0] if values.count(values[0]) == len(values) else values

    def params(self, hook: Hook, parameters: Mapping[str, Parameter]) -> dict[str, Any]:
        """Return the values for the job's parameters. Missing ones are left out, so that defaults apply."""
        values = {name: self.at(pointer) for name, pointer in hook.params.items()}
        for name, pointer in hook.params.items():
            if parameters[name].type == "list" and "*" in pointer.split("/") and (found := self.all_at(pointer)):
                values[name] = [item for value in found for item in (value if isinstance(value, list) else [value])]
        return {name: _converted(value, parameters[name]) for name, value in values.items() if value is not None}

    def why_other_event(self, hook: Hook) -> str:
        """Return why the hook's `events` don't include this one, or ''."""
        deletes = self.deletes
        if deletes and _matches(PUSH_DELETE, hook.events or []):
            return ""
        other_names = _ALSO_NAMED.get(self.event, set())
        if not hook.events or _matches(self.event, hook.events) or other_names.intersection(hook.events):
            english = "the push deletes a branch or tag. To start the job for that, add push_delete to `events`"
            return phrase("hook.deletes", english) if deletes and not _expects_deletions(hook) else ""
        wanted = _listed(hook.events)
        if not self.event:
            return phrase("hook.no-event", "it names no event, and the hook accepts only {}", wanted)
        return phrase("hook.other-event", "the event is {}, and the hook accepts only {}", shown(self.event), wanted)

    def why_other_value(self, hook: Hook) -> str:
        """Return the first condition in the hook's `only` that the body does not meet, or ''."""
        for pointer, allowed in hook.only.items():
            values, patterns = self.all_at(pointer), [allowed] if isinstance(allowed, str) else allowed
            if not values:
                return phrase("hook.no-value", "it has no {}, and the hook accepts only {}", pointer, _listed(patterns))
            if not any(_matches(_as_text(value), patterns) for value in values if not isinstance(value, dict | list)):
                english = "{} is {}, and the hook accepts only {}"
                return phrase(
                    "hook.other-value", english, pointer, _listed([*map(shown, values[:6])]), _listed(patterns)
                )
        return ""


def printable(text: str) -> str:
    """Return the beginning of a sender's text, without control characters and invalid Unicode."""
    return "".join(character if character.isprintable() else "?" for character in text[:100])


def _items(value: object, part: str) -> list[Any]:
    if part == "*" and isinstance(value, list):
        return value
    if part == "*" and isinstance(value, dict) and part not in value:
        return list(value.values())
    return children_at(value, part)


def _converted(value: Any, parameter: Parameter) -> Any:
    """Read a value as if it were typed, because nobody can change the types that a sender uses."""
    if isinstance(value, list) and parameter.type == "list":
        item = parameter.item
        return [_converted(each, item) for each in value]
    if value is None or isinstance(value, dict | list):
        return value
    return parameter.from_text(value.written if isinstance(value, _Decimal) else _as_text(value))


def _expects_deletions(hook: Hook) -> bool:
    """Return whether the hook looks for deletions itself, or takes all events and needs no commit."""
    if any(map(_DELETION_FLAG.fullmatch, [*hook.only, *hook.params.values()])):
        return True
    if any(_NEW_COMMIT.fullmatch(pointer) and "000" in str(allowed) for pointer, allowed in hook.only.items()):
        return True
    return not hook.events and not any(map(_NEW_COMMIT.fullmatch, hook.params.values()))


def _as_text(value: str | float) -> str:
    return value if isinstance(value, str) else json.dumps(value)


def _matches(text: str, patterns: list[str]) -> bool:
    # Only `*` is special, so that names like renovate[bot] match themselves.
    return any(fnmatchcase(text, re.sub(r"[?\[]", r"[\g<0>]", pattern)) for pattern in patterns)


def _listed(patterns: list[str]) -> str:
    return ", ".join(map(printable, patterns[:5])) + (", ..." if patterns[5:] else "")
