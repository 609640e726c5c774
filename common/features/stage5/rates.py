"""The values of the field `rates`, like 10/m. stage5_ops/automation/rates/scripts/rates.lua enforces them."""

import re
from dataclasses import dataclass
from typing import Annotated, Self

from pydantic import BeforeValidator, StringConstraints

from common.text.phrases import phrase

PERIODS = {"s": 1, "m": 60, "h": 3600, "d": 86_400}
"""The seconds of each unit."""
MARGIN = 0.041
"""The share that the store adds to the first second of each interval, so that it can make up for late starts."""
CEILING = 200
"""The most starts a second that one key is known to reach (docs/performance.md)."""
_RATE = r"^([1-9][0-9]{0,8})/([smhd])$"


@dataclass(frozen=True, slots=True)
class Rate:
    """At most `starts` attempts start within `period` seconds."""

    starts: int
    period: int

    @classmethod
    def parse(cls, text: object) -> Self:
        """Read a text like 10/m. Raises ValueError."""
        found = re.fullmatch(_RATE, text) if isinstance(text, str) else None
        if not found:
            english = "must be a whole number of starts per s, m, h or d, like 10/m, or 400/h for 100 in 15 minutes"
            raise ValueError(phrase("field.rate", english))
        return cls(int(found[1]), PERIODS[found[2]])

    @property
    def interval(self) -> float:
        """The seconds between two starts while tasks wait."""
        exact = self.period / self.starts
        return exact + MARGIN * min(exact, 1)


def _checked(text: object) -> object:
    Rate.parse(text)
    return text


RateText = Annotated[str, StringConstraints(pattern=_RATE), BeforeValidator(_checked)]
