"""Turns the API's warnings about a task, workflow, schedule or job into Python warnings."""

import inspect
import warnings

from dts_client.errors import MistakeWarning
from dts_client.http import Document

_LIBRARIES = ("dts_client.", "common.service.", "django.", "django_tasks.")
_COMMANDS = ("dts_tools.", "stage5_ops.")
"""They print the warnings themselves."""
_warned: set[tuple[str, int, str]] = set()


def warn_of_mistakes(answer: Document, prefix: str = "") -> Document:
    """Issue the `warnings` of an answer, once for each field and line of the caller's code. Returns it. Internal."""
    if not answer.get("warnings") or not (frame := inspect.currentframe()):
        return answer
    level = 1
    while (module := frame.f_globals.get("__name__", "")).startswith(_LIBRARIES) and frame.f_back:
        frame, level = frame.f_back, level + 1
    # Python's own record is by text, which can differ in each call, and is lost whenever a filter changes.
    places = {
        text: (frame.f_code.co_filename, frame.f_lineno, prefix + text.split(": ")[0]) for text in answer["warnings"]
    }
    for text, place in places.items():
        if place not in _warned and not module.startswith(_COMMANDS):
            warnings.warn(prefix + text, MistakeWarning, stacklevel=level)
    _warned.update(places.values())
    return answer
