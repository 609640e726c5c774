"""Refuses numbers that a call would not send as they are written. Only the file has their text."""

from collections.abc import Callable
from typing import Any

from common.domain.errors import InvalidTask
from common.features.admission.http_numbers import changed_numbers
from common.features.admission.refusal import refuse


def with_number_check(prepare: Callable[[Any], Any]) -> Callable[[Any], Any]:
    """Return a function that checks a definition as it was read from its file, and then calls `prepare`."""

    def check_and_prepare(definition: Any) -> Any:
        refuse(changed_numbers(definition), InvalidTask)
        return prepare(definition)

    return check_and_prepare
