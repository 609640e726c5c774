"""Refuses mistakes in an application's code, and issues the server's advice as Python warnings."""

import sys
import warnings
from opcode import opmap
from types import FrameType
from typing import Any

from dts_client.errors import InvalidTask, MistakeWarning

_LIBRARIES = ("dts_client.", "common.client.", "common.features.", "common.service.", "django.", "django_tasks.")
_COMMANDS = ("dts_tools.", "stage5_ops.")
"""They print the warnings themselves."""
_warned: set[tuple[str, int, str]] = set()


def refuse(message: str) -> None:
    """Raise InvalidTask for a mistake in the options of a function, unless an agent is only importing its module."""
    frame, _ = _application_frame()
    if not _is_imported_by_agent(frame):
        raise InvalidTask(message)


def warn(*texts: str, prefix: str = "") -> None:
    """Issue warnings for the line that has called dts, but not again about a field. Its name precedes ": "."""
    frame, level = _application_frame()
    if _module_of(frame).startswith(_COMMANDS) or _is_imported_by_agent(frame):
        return
    # Python's own record is by text, which can differ in each call, and is lost whenever a filter changes.
    places = {text: (frame.f_code.co_filename, frame.f_lineno, prefix + text.split(": ")[0]) for text in texts}
    for text, place in places.items():
        if place not in _warned:
            warnings.warn(prefix + text, MistakeWarning, stacklevel=level)
    _warned.update(places.values())


def _application_frame() -> tuple[FrameType, int]:
    """Return the frame that has called dts, and its `stacklevel` for the caller of this function."""
    frame = sys._getframe(1)  # noqa: SLF001
    level = 1
    while _module_of(frame).startswith(_LIBRARIES) and frame.f_back:
        frame = frame.f_back
        level += 1
    return frame, level


def _module_of(frame: FrameType) -> str:
    return str(frame.f_globals.get("__name__", ""))


def _is_imported_by_agent(frame: FrameType) -> bool:
    """An agent imports the module for each call. That call has been accepted, so the import must not fail or warn."""
    return hasattr(sys, "_dts_agent") and frame.f_code.co_name == "<module>"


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
