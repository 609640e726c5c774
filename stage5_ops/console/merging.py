"""Merges what somebody has changed in a form with what others have stored since it was opened.

Every form that edits something stored follows this rule. It compares three versions: the one that the user has seen,
the user's own, and the current one. Only a field that both sides have changed, to different values, is a conflict.
"""

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from flask import request

from common.text.syntax.json_reader import load_json
from common.text.syntax.values import BadSyntax, DuplicateKey
from stage5_ops.console.page_request import FlashMessage

CHANGED_MEANWHILE = 412
"""The status of a page that shows a form again because of somebody else's change."""
_ABSENT: Any = object()


@dataclass(frozen=True, slots=True)
class Conflict:
    """A field that both sides have changed. Its `path` is like `task.content`, and a removed value is ''."""

    path: str
    mine: str
    theirs: str


@dataclass(frozen=True, slots=True)
class Merge:
    """The changes of both sides. In a conflict, `fields` has the user's value, and must be shown instead of stored."""

    fields: dict[str, Any]
    conflicts: Sequence[Conflict]
    has_their_changes: bool

    @property
    def messages(self) -> list[FlashMessage]:
        """What the next page says about the merge, once it is stored."""
        return [FlashMessage("merge.kept", "note")] if self.has_their_changes else []


def merge(seen: Mapping[str, Any], mine: Mapping[str, Any], theirs: Mapping[str, Any]) -> Merge:
    """Merge two changes of `seen`. Mappings are merged key by key, and any other value, like a list, is one field."""
    conflicts: list[Conflict] = []
    fields = _merge_mappings(seen, mine, theirs, "", conflicts)
    return Merge(fields, conflicts, has_their_changes=fields != mine)


def seen_values() -> dict[str, Any]:
    """Return the stored values that the sent form was opened with. The macro `seen` of merge-parts.html adds them."""
    try:
        seen = load_json(request.form.get("seen", ""))
    except BadSyntax, DuplicateKey, RecursionError:
        return {}
    return seen if isinstance(seen, dict) else {}


def seen_texts() -> dict[str, str]:
    """Like `seen_values`, for a form that has only texts."""
    return {name: text for name, text in seen_values().items() if isinstance(text, str)}


def _merge_mappings(
    seen: Mapping[str, Any], mine: Mapping[str, Any], theirs: Mapping[str, Any], prefix: str, conflicts: list[Conflict]
) -> dict[str, Any]:
    # The order matters, for example that of a job's parameters.
    is_reordered = [name for name in mine if name in seen] != [name for name in seen if name in mine]
    merged = {}
    for name in {**mine, **theirs} if is_reordered else {**theirs, **mine}:
        old, own, other = (side.get(name, _ABSENT) for side in (seen, mine, theirs))
        if isinstance(own, Mapping) and isinstance(other, Mapping):
            value = _merge_mappings(old if isinstance(old, Mapping) else {}, own, other, f"{prefix}{name}.", conflicts)
        elif own == old:
            value = other
        else:
            value = own
            if other not in (old, own):
                conflicts.append(Conflict(prefix + name, _as_text(own), _as_text(other)))
        if value is not _ABSENT:
            merged[name] = value
    return merged


def _as_text(value: object) -> str:
    if value is _ABSENT:
        return ""
    return value if isinstance(value, str) else json.dumps(value, ensure_ascii=False)
