"""Work: defines when two runs do the same work."""

import re
from collections.abc import Mapping
from dataclasses import dataclass
from hashlib import sha256
from typing import Self

from common.features.stage5.jobs.periods import type_of_label
from dts_client.param_texts import as_text

DATE = re.compile(r"\d{4}-\d\d-\d\d")


@dataclass(frozen=True, slots=True)
class Work:
    """Two runs of a job do the same work if their parameters are equal. An empty value counts as a missing one."""

    digests: Mapping[str, str]
    """Of the values, by name. They are small enough to store."""

    @classmethod
    def of(cls, params: Mapping[str, object]) -> Self:
        """Return the work of a run, given all its values."""
        return cls({name: _digest(value) for name, value in params.items() if value not in (None, "", [])})

    @classmethod
    def without_dates(cls, params: Mapping[str, object]) -> Self:
        """Return the work that a schedule repeats: the values that are not an hour, a day or a month."""
        return cls.of({name: value for name, value in params.items() if not _is_period(value)})

    def differences(self, other: Work) -> set[str]:
        """Return the names of the parameters that differ."""
        return {name for name, _ in self.digests.items() ^ other.digests.items()}


def _is_period(value: object) -> bool:
    items = value if isinstance(value, list) else [value]
    return all(map(type_of_label, items))


def _digest(value: object) -> str:
    if isinstance(value, float) and value.is_integer():
        value = int(value)
    return sha256(as_text(value).encode(errors="replace")).hexdigest()[:12]
