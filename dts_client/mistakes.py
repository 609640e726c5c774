"""Warns of likely mistakes, once for each place in the application's code."""

import sys
import warnings
from opcode import opmap
from types import FrameType
from typing import Any

from dts_client.errors import MistakeWarning

_LIBRARIES = ("dts_client.", "common.features.", "common.service.", "django.", "django_tasks.")
_COMMANDS = ("dts_tools.", "stage5_ops.")
"""They print the warnings themselves."""
_warned: set[tuple[str, int, str]] = set()


def warn(*texts: str, prefix: str = "") -> None:
    """Issue warnings for the line that has called dts, but not again about a field. Its name precedes ": "."""
    frame, level = sys._getframe(), 1  # noqa: SLF001
    while (module := frame.f_globals.get("__name__", "")).startswith(_LIBRARIES) and frame.f_back:
        frame, level = frame.f_back, level + 1
    # An agent imports the module for each call. The submitting program has had the warnings of that import.
    if module.startswith(_COMMANDS) or (hasattr(sys, "_dts_agent") and frame.f_code.co_name == "<module>"):
        return
    # Python's own record is by text, which can differ in each call, and is lost whenever a filter changes.
    places = {text: (frame.f_code.co_filename, frame.f_lineno, prefix + text.split(": ")[0]) for text in texts}
    for text, place in places.items():
        if place not in _warned:
            warnings.warn(prefix + text, MistakeWarning, stacklevel=level)
    _warned.update(places.values())


def warn_at(file: str, line: int, module: str, text: str) -> None:
    """Issue a warning for a line that has run earlier, once."""
    if (file, line, text) not in _warned:
        warnings.warn_explicit(text, MistakeWarning, file, line, module)
        _warned.add((file, line, text))


def discards_result(caller: FrameType) -> bool:
    """Return whether the running call is a statement of its own. That is, whether its next instruction is POP_TOP."""
    code = caller.f_code.co_code
    following = (code[at] for at in range(caller.f_lasti + 2, len(code), 2) if code[at] != opmap["CACHE"])
    return next(following, None) == opmap["POP_TOP"]


def warn_of_mistakes(answer: dict[str, Any], prefix: str = "") -> dict[str, Any]:
    """Issue the `warnings` of an answer of the API, and return the answer."""
    if answer.get("warnings"):
        warn(*answer["warnings"], prefix=prefix)
    return answer
