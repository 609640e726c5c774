"""The JSON that the operations on pauses return.

A "job" here can also be a schedule without a job, as in open work. Times are ISO 8601 text in UTC.
"""

from typing import Literal, NotRequired, TypedDict

PATH = "/api/v1/pauses"
LONGEST_REASON = 200
MOST_JOBS = 10_000


class Pause(TypedDict):
    """A pause that has not ended. `jobs` has those that the caller may see and nobody has resumed, sorted."""

    pauseId: str
    state: Literal["active", "planned"]
    jobs: list[str]
    schedules: list[str]
    """The schedule that it pauses alone, if any. Then `jobs` is empty, and `reason` may be."""
    reason: str
    createdBy: str
    createdAt: str
    startsAt: str
    endsAt: str | None


class PauseList(TypedDict):
    """The answer of `StorePauses.pauses(job="")`, sorted by start."""

    pauses: list[Pause]
    pausedSchedules: list[str]
    """The schedules that are paused alone or by their definition, sorted. With `job`, only the one with that id."""


class NewPause(Pause):
    """The answer of `StorePauses.pause_jobs(jobs, reason, by, starts_at=None, ends_at=None)`."""

    warnings: list[str]


class Resumed(TypedDict):
    """The answer of `StorePauses.resume_jobs(jobs, pause_id, by)`. One of the first two may be empty."""

    pause: Pause | None
    """The pause as it was, with only the jobs that have left it. None if the jobs had no pause."""
    resumed: list[str]
    """Those jobs that no pause covers any more. Empty if the pause had not begun."""
    leftOut: list[str]
    """Those of `resumed` that now have open work which a pause has left out."""
    openWork: NotRequired[list[str]]
    """Those of `resumed` that have any work that is not done, also from before the pause."""
    leftOutWork: NotRequired[list[str]]
    """For the pause of a schedule: the work that it has left out, which a repair takes only as its `choose`."""
    warnings: list[str]
    """What stays paused, and why."""
