"""What the store has noted about the end of a run that starts a follower (scripts/ends.lua)."""

import json
from dataclasses import dataclass, field
from typing import Any, Self

from common.text.timestamps import to_seconds
from stage5_ops.automation.open_work.rules.pieces import Moment, Period
from stage5_ops.automation.open_work.starts import WorkStart
from stage5_ops.base.runs import RunRef


@dataclass(frozen=True, slots=True)
class DueStart:
    """A follower, and the run whose end starts it."""

    follower: str
    run: RunRef
    created_at: str

    @classmethod
    def parse(cls, member: str) -> Self:
        """Read a member of after:due. Raises ValueError."""
        follower, run, created_at = member.split()
        return cls(follower, RunRef.parse(run), created_at)


@dataclass(frozen=True, slots=True)
class RunEnd:
    """What the store has noted about that run, which may have left Redis since."""

    job_id: str
    params: dict[str, Any]
    started_by: str
    time: float
    jobs: list[str]
    untrusted: list[str]
    """The parameters whose values come from untrusted tasks."""
    planned_at: str = ""
    schedule_id: str = ""
    """The schedule that has asked for its work, if any."""
    period: Period = field(default_factory=Period)
    made: int = 0
    """The number of its success; see open_work/scripts/inputs.lua."""
    counts_from: float = 0
    """The time from which the follower counts `today`, unless that is the end."""

    @classmethod
    def parse(cls, text: str) -> Self:
        """Read a value of after:ends. Raises ValueError, KeyError and TypeError."""
        note = json.loads(text)
        jobs = json.loads(note["lineage"])["jobs"]
        params = json.loads(note["params"])
        names = note.get("untrusted", "")
        untrusted = list(params) if names == "*" else names.split()
        starter, _, name = note["startedBy"].partition(":")
        return cls(
            note["job"],
            params,
            note["startedBy"],
            to_seconds(note["at"]),
            jobs,
            untrusted,
            planned_at=note.get("planned", ""),
            schedule_id=name if starter == "schedule" else note.get("standsInFor", ""),
            period=Period(note.get("period", ""), note.get("day", ""), note.get("isDueTime", False)),
            made=note.get("made", 0),
        )

    @property
    def work_start(self) -> WorkStart:
        """How the follower of this run starts its work."""
        planned = to_seconds(self.planned_at) if self.planned_at else 0
        moment = Moment(self.counts_from or self.time, "", planned, self.schedule_id, self.period.day)
        return WorkStart("leader", moment, bool(self.schedule_id))
