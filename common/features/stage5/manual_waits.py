"""Durations without the times in which a workflow only waited for a person.

automation/jobs/flows/scripts/manual_waits.lua records those times. This module loads neither pydantic nor redis.
"""

import json
from collections.abc import Mapping, Sequence
from typing import Any, TypedDict

from common.text.timestamps import to_seconds_or_none, to_seconds_or_zero


class ManualWait(TypedDict):
    """The timestamps between which a workflow ran nothing, and waited for a retry or an approval."""

    since: str
    until: str


def decode_waits(text: str | None) -> Sequence[ManualWait]:
    """Read the field `manualWaits`. A damaged one counts as empty."""
    try:
        return tuple(ManualWait(since=wait["since"], until=wait["until"]) for wait in json.loads(text or "[]"))
    except ValueError, TypeError, KeyError:
        return ()


def seconds_waited(waits: Sequence[ManualWait], start: float, end: float) -> float:
    """Return how much of the waits is between two times, which are in seconds since 1970."""
    total = 0.0
    for wait in waits:
        since = max(start, to_seconds_or_zero(wait["since"]))
        until = min(end, to_seconds_or_zero(wait["until"]))
        total += max(0.0, until - since)
    return total


def seconds_worked(waits: Sequence[ManualWait], started_at: str | None, ended_at: str | None) -> float | None:
    """Return the seconds between two timestamps without the waits, or None if one is missing or invalid."""
    start = to_seconds_or_none(started_at)
    end = to_seconds_or_none(ended_at)
    if start is None or end is None:
        return None
    return end - start - seconds_waited(waits, start, end)


def duration_in(run: Mapping[str, Any], step: Mapping[str, Any] | None = None) -> float | None:
    """Return the duration in the document of a run, or that of one of its steps; None unless it has run to an end."""
    timed = step or run
    return seconds_worked(run.get("manualWaits", ()), timed["startedAt"], timed["finishedAt"])
