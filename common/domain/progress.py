"""ProgressUpdate: what an agent reports about the file $TASK_PROGRESS, with output and with results."""

from dataclasses import asdict, dataclass
from typing import Any

MAX_SECONDS_LEFT = 10**9
"""The largest estimate of a task's remaining time."""


@dataclass(frozen=True, slots=True)
class ProgressUpdate:
    """All that is known about an attempt's progress, so a newer update replaces those that were lost."""

    number: int
    """It rises within an attempt, so that the store recognizes a late update."""
    text: str = ""
    """The attempt's last valid value; '' if it has written none."""
    seconds_left: int | None = None
    flaw: str = ""
    """Why a value was dropped: a key of dts_client.checkpoints.FLAWS, or ''."""
    has_artifacts: bool | None = None
    """Whether the attempt had written artifacts when it wrote `text`; None if its agent does not report that."""
    started_over: bool = False
    """Whether the attempt got the progress of an earlier one, and has replaced that value without reading it."""


def encode_progress(update: ProgressUpdate | None) -> dict[str, Any]:
    """Return the field `progress` for a message, or an empty dict without an update."""
    if not update:
        return {}
    return {"progress": asdict(update)}


def decode_progress(found: object) -> ProgressUpdate | None:
    """Read the field `progress`. An invalid value is ignored, so that the rest of its message is still stored."""
    match found:
        case {
            "number": int(number),
            "text": str(text),
            "seconds_left": int() | None as left,
            "flaw": str(flaw),
            **rest,
        }:
            has_artifacts = rest.get("has_artifacts")
            known = has_artifacts if isinstance(has_artifacts, bool) else None
            return ProgressUpdate(number, text, left, flaw, known, rest.get("started_over") is True)
    return None
