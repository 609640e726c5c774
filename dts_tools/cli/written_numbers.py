"""Warns of numbers that a call would not send as they are written. Only the file has their text."""

from collections.abc import Callable
from typing import Any

from common.features.admission.checks import as_warnings
from common.features.admission.http_numbers import changed_numbers
from dts_tools.output.console import print_note


def with_number_warnings(prepare: Callable[[Any], Any], file_name: str) -> Callable[[Any], Any]:
    """Return a function that prints the warnings about a definition of this file, and then calls `prepare`."""

    def warn_and_prepare(definition: Any) -> Any:
        for warning in as_warnings(changed_numbers(definition)):
            print_note(f"warning: {file_name}: {warning}")
        return prepare(definition)

    return warn_and_prepare
