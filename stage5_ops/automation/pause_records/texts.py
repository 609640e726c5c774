"""Describes pauses in messages."""

import math
from collections.abc import Sequence

from common.features.schedules.timing import parse_time
from common.text.phrases import phrase
from common.text.timestamps import to_seconds
from stage5_ops.automation.pause_records.documents import Pause

MOST_NAMED = 5


def describe(pause: Pause) -> str:
    """Return a text like `paused by ops until 2027-01-07T06:00:00Z: database upgrade`."""
    who = author_of(pause)
    reason = pause["reason"] or phrase("pauses.no-reason", "no reason given")
    if pause["endsAt"]:
        return phrase("pauses.by-until", "paused by {} until {}: {}", who, short_time(pause["endsAt"]), reason)
    return phrase("pauses.by", "paused by {}: {}", who, reason)


def pause_covers(pause: Pause, time: str) -> bool:
    """Return whether a scheduled time is in the period of a pause."""
    end = to_seconds(pause["endsAt"]) if pause["endsAt"] else math.inf
    return to_seconds(pause["startsAt"]) <= parse_time(time) < end


def hides_time(pauses: Sequence[Pause], time: str) -> bool:
    """Return whether a job with these pauses shows "paused" in place of this next time. An active one hides all."""
    return any(pause["state"] == "active" or pause_covers(pause, time) for pause in pauses)


def author_of(pause: Pause) -> str:
    """Return the token or person who made a pause, without the process that took the request."""
    return pause["createdBy"].partition("/")[2] or pause["createdBy"]


def short_time(stamp: str) -> str:
    """Return a timestamp without its milliseconds."""
    return f"{stamp[:19]}Z"


def some_names(names: Sequence[str]) -> str:
    """Name the first few, and count the others."""
    named = ", ".join(names[:MOST_NAMED])
    more = len(names[MOST_NAMED:])
    return phrase("pauses.and-more", "{} and {} more", named, more) if more else named


def no_such_job(name: str) -> str:
    """Return the refusal for a missing or foreign job."""
    return phrase("pauses.no-job", "there is no job or schedule {}; nothing was changed", repr(name[:200]))


def runs_anyway(pause: Pause) -> str:
    """Return the warning for a run that somebody starts during a pause. It follows the run's name."""
    return phrase("pauses.by-hand", "starts although the job is {}", describe(pause))


def lost_pause_warnings(names: Sequence[str], before: Sequence[Pause], after: Sequence[Pause] = ()) -> list[str]:
    """Return a warning for each pause that these jobs or schedules lose, given all pauses around their removal."""
    english = (
        "{}: no longer {}. Its left-out runs are not caught up. "
        "To pause a job that replaces it: `dts job pause JOB --reason TEXT`"
    )
    lost = set(names).difference(job_id for pause in after for job_id in pause["jobs"])
    return [
        phrase("pauses.lost", english, some_names(jobs), describe(pause))
        for pause in before
        if (jobs := sorted(lost.intersection(pause["jobs"])))
    ]
