"""The JSON that the operations on followers return."""

from typing import Literal, TypedDict

from stage5_ops.base.runs import BriefRunDocument

State = Literal[
    "started",
    "later",
    "due",
    "stuck",
    "unmatched",
    "paused",
    "skipped",
    "step",
    "left-out",
    "unknown",
    "once",
    "inputs",
]
"""`later`: the first run has not ended. `unmatched`: its end does not match `when`. `step`: it is part of another.

`once`: its work must not run again. The `reason` is the name of the other run, if there is one.
`inputs`: it starts once for each period, when all its inputs are done, and this was not the last of them.
"""


class Follower(TypedDict):
    """A job that starts `after` another one, `when` that ends in this way."""

    jobId: str
    after: str
    when: str


class FollowerList(TypedDict):
    """Each follower of a job comes before its own followers."""

    followers: list[Follower]


class FollowerStart(Follower):
    """What has become of a follower after the run `followed`. `run` is its own run."""

    followed: BriefRunDocument
    state: State
    reason: str
    run: BriefRunDocument | None


class FollowedRun(TypedDict):
    """The run whose end has started another. It may have been deleted."""

    name: str
    page: str


class RunLinks(TypedDict):
    """The runs before and after a run."""

    followed: FollowedRun | None
    followers: list[FollowerStart]
