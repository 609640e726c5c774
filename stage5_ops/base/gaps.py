"""The gaps of a returned value: its parts that are masked, or that no task has returned.

They are stored as JSON in the field `gaps` of a task's hash, beside the value.
"""

import json
from collections.abc import Iterable
from typing import Any

from pydantic_core import from_json

from common.features.stage5.secret_values import MASKED

type Gaps = str | dict[str, Gaps]
"""Why a whole value is a gap, or the gaps of its parts by their keys and positions. Empty if it has none."""
MASK = "***"
SKIPPED, FAILED, CANCELLED = MISSING = "skipped", "failed", "cancelled"
"""How the task has ended that should have returned this part."""
LONGEST_REPORT = 8192
"""The most characters in the gaps that an agent reports."""


def encode_gaps(gaps: Gaps) -> str:
    """Return the text of the field."""
    return json.dumps(gaps, separators=(",", ":")) if gaps else ""


def decode_gaps(text: str) -> Gaps:
    """Read the field. Raises ValueError."""
    gaps: Gaps = from_json(text) if text else ""
    return gaps


def gaps_of_parts(parts: Iterable[tuple[str | int, Gaps]]) -> Gaps:
    """Return the gaps of a list or an object, given those of each position or key."""
    return {str(key): gaps for key, gaps in parts if gaps}


def has_mask(value: object) -> bool:
    """Return whether MASK occurs anywhere in a value."""
    return MASK in json.dumps(value)


def masked_gaps(before: str, after: str) -> str:
    """Return the field for a value, given its JSON before and after its secrets were masked."""
    if before == after:
        return ""
    try:
        text = encode_gaps(_masked_parts(json.loads(before), json.loads(after)))
    except ValueError:
        return encode_gaps(MASKED)
    return text if len(text) <= LONGEST_REPORT else encode_gaps(MASKED)


def _masked_parts(before: Any, after: Any) -> Gaps:
    if before == after:
        return ""
    # Its parts are listed only to distinguish masks from asterisks that the task has returned itself.
    if has_mask(before) and isinstance(after, list) and len(before) == len(after):
        return gaps_of_parts(enumerate(map(_masked_parts, before, after, strict=False)))
    if has_mask(before) and isinstance(after, dict) and before.keys() == after.keys():
        return gaps_of_parts((key, _masked_parts(before[key], part)) for key, part in after.items())
    return MASKED
