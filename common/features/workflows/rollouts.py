"""The forms of `atOnce`, and `onEach: {reached: STEP}`."""

import re
from itertools import accumulate
from typing import Annotated

from pydantic import BaseModel, Field, StringConstraints

from common.domain.parsing.validation import DOCUMENT_CONFIG
from common.text.phrases import phrase

MOST_AT_ONCE, MOST_WAVES = 10_000, 10
NOT_REACHED = "skipped: {} never began"
OTHER_SKIPS = {
    "skipped: nothing has begun since the retry": "skipped.idle-retry",
    "skipped: none of the work that it guards has begun": "skipped.nothing-begun",
    "skipped: its run never got its turn": "skipped.no-turn",
    "skipped: two runs with oneAtATime wait for each other; start a new run": "skipped.deadlock",
}
"""The ids of errors that scripts write."""
_PERCENT = r"^(100|[1-9][0-9]?)%$"
_Width = Annotated[int, Field(ge=1, le=MOST_AT_ONCE)] | Annotated[str, StringConstraints(pattern=_PERCENT)]
AtOnce = _Width | Annotated[list[_Width], Field(min_length=1, max_length=MOST_WAVES)]


class Reached(BaseModel):
    """The machines on which another step has begun."""

    model_config = DOCUMENT_CONFIG

    reached: str = Field(min_length=1, max_length=100, description="a step with onEach")


def check_at_once(value: object) -> None:
    """Raise ValueError unless this is a valid `atOnce`."""
    widths = value if isinstance(value, list) else [value]
    if not (0 < len(widths) <= MOST_WAVES and all(map(_is_width, widths))):
        english = 'write a number from 1 to {}, a share from "1%" to "100%", or up to {} of these, like [1, "25%"]'
        raise ValueError(phrase("reference.at-once", english, MOST_AT_ONCE, MOST_WAVES))


def turn_fields(at_once: AtOnce | None, count: int) -> dict[str, str]:
    """Return the fields `atOnce` and `waves` for each of the `count` tasks of a step (groups.lua)."""
    if not at_once:
        return {}
    *waves, rest = (
        width if isinstance(width, int) else max(1, count * int(width[:-1]) // 100)
        for width in (at_once if isinstance(at_once, list) else [at_once])
    )
    return {"atOnce": str(rest), "waves": " ".join(map(str, accumulate(waves)))}


def _is_width(value: object) -> bool:
    if isinstance(value, str):
        return bool(re.fullmatch(_PERCENT, value))
    return type(value) is int and 0 < value <= MOST_AT_ONCE
