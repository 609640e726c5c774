"""Groups the failures on the start page by their cause."""

import hashlib
import re
from collections.abc import Hashable

from common.domain.result import Reason
from stage5_ops.history.runs.recent import Cause

_VARYING = re.compile(
    r"""
    \d{4}[-/]\d\d[-/]\d\d | \d\d:\d\d:\d\d(?:[.,]\d+)?     # a date or a time
    | \b\d+(?:\.\d+)?\ ?(?:ms|s|(?:milli)?seconds)\b       # a duration
    | \[\d+\] | \b(?:pid|process|thread|line)[\ =:]+\d+    # a process, or a line of its script
    | \b[\da-f]{8}-[\da-f-]{27}\b | \b(?:0x)?[\da-f]{12,}\b  # a generated id, or an address in memory
    """,
    re.VERBOSE | re.IGNORECASE | re.ASCII,
)
"""What differs between the errors of one cause. Other numbers tell causes apart, like 404 and 503, or db1 and db2."""
_OF_THE_MACHINE = (Reason.AGENT_ERROR, Reason.AGENT_STOPPED, Reason.AGENT_LOST, Reason.FENCED)


def cause_key(failure: Cause) -> str:
    """Return the name of a failure's group. By this name, an open group stays open while the page updates itself."""
    return hashlib.sha256(ascii((failure.get("recovered"), _cause(failure))).encode()).hexdigest()[:16]


def _cause(failure: Cause) -> Hashable:
    if failure["reason"] in _OF_THE_MACHINE:
        return failure["reason"], failure["agent"]
    if failure["reason"] == Reason.EXPIRED:
        return Reason.EXPIRED
    if line := failure["result"] or failure.get("error"):
        return failure["reason"], failure["exitCode"], _VARYING.sub("", line)
    # An exit code alone says nothing about the cause.
    return failure["taskId"]
