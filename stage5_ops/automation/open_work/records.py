"""Record: what is stored about one piece of work. scripts/records.lua writes it."""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import Any, Literal, Self

from stage5_ops.automation.open_work.model import Closing, Reason, WaitsFor, WorkRun
from stage5_ops.automation.open_work.rules.pieces import Piece
from stage5_ops.base.runs import RunRef

Status = Reason | Literal["running", "done", "closed", "waiting", "blocked", ""]
"""`waiting`: its time has passed, and its schedule has yet to start it. `blocked`: a follower waits for its inputs, or
is about to start. '': it is neither done nor owed.
"""
SETTLED = ("done", "closed")


@dataclass(frozen=True)
class Record:
    """Its `fields` are those of `Piece.document`, and the following.

    state        done, closed, waiting, or the reason why it is not done
    owed         whether a schedule has asked for it, or it was done and has been taken back
    provisional  it is done, but a schedule will ask for it again
    isOver       its last time has passed
    tick         when the state was decided. A run that began earlier can't change it
    run          the run that has decided the state, with its `number` and `createdAt`
    canRetry     whether a retry of that run would do the work
    cause        the task of that run that failed first
    success      the newest run that has succeeded, with its `number`; `times` counts them
    repeats      the earlier success, if somebody has done the work a second time
    partlyDoneBy a workflow that has done some steps, with its `number`
    supersededBy a newer success that may have been other work, with its `number`
    closed       by whom, when, and the note
    pause        the author and the reason of the pause that has left it out
    within       the outermost workflow around its last run, if that is a step
    inputDay     for a follower: the newest day of its leader that has started it
    isStep       a job that starts by itself has had it as a step
    doubtedAt    the restore that has made it unknown
    follower     how to start it as the follower of a run
    openSince, decidedAt, failures

    scripts/inputs.lua describes the further fields of leaders and followers.
    """

    fields: Mapping[str, Any]
    running: Mapping[str, Any] = field(default_factory=dict)
    """The `run` and `number` of an unfinished run of this work, if any."""
    other_success: Record | None = None
    """A record of the same period that is done with values which no schedule has."""
    is_planned: bool = False
    """Whether a repair or a backfill has yet to start it."""

    @cached_property
    def piece(self) -> Piece:
        return Piece.parse(self.fields)

    @property
    def status(self) -> Status:
        """What every list, cell and plan shows."""
        return "running" if self.running else self.settled_or_reason

    @property
    def settled_or_reason(self) -> Status:
        """Its status without the runs that are in progress."""
        state: Status = self.fields["state"]
        if state in SETTLED:
            return state
        if self.fields.get("isBlocked"):
            return "blocked"
        if not self.fields.get("owed"):
            return ""
        return "unknown" if self.other_success and state != "waiting" else state

    @property
    def reason(self) -> Reason | None:
        """Why it is open, or None. It stays open while a run is in progress."""
        status = self.settled_or_reason
        return None if status in ("done", "closed", "waiting", "blocked", "running", "") else status

    @property
    def waits_in_repair(self) -> bool:
        """Whether a repair or a backfill will start it, so that nobody has to act."""
        return self.is_planned and self.status not in ("running", "closed")

    @property
    def waits_for(self) -> WaitsFor | None:
        """The input that a follower lacks."""
        found: WaitsFor | None = self.fields.get("waitsFor")
        return found

    @property
    def open_since(self) -> str:
        """When it became open; if it never was, when its state was decided."""
        return str(self.fields.get("openSince") or self.fields["decidedAt"])

    @property
    def closing(self) -> Closing | None:
        closed = self.fields.get("closed")
        return Closing(by=closed["by"], at=closed["at"], note=closed["note"]) if closed else None

    def seen_from(self, created_at: str) -> Self:
        """Return it for a run of a job without a date. An older success or note has not done the work of that run."""
        if self.fields["state"] not in SETTLED or self.fields["decidedAt"] >= created_at:
            return self
        return replace(self, fields={**self.fields, "state": "missed", "owed": False})

    def run(self, name: str = "run") -> WorkRun | None:
        """Return the run in one of its fields, like `run` or `success`."""
        return decode_run(self.fields["job"], self.fields.get(name) or {})

    @property
    def running_run(self) -> WorkRun | None:
        return decode_run(self.fields["job"], self.running)


def decode_run(job_id: str, stored: Mapping[str, Any]) -> WorkRun | None:
    """Return the run with this `run` and `number`, if there is one."""
    if "run" not in stored:
        return None
    ref = RunRef.parse(stored["run"])
    number = int(stored["number"])
    name = f"{stored.get('job', job_id)}#{number}" if number else ref.id
    return {**ref.document(), "number": number or None, "name": name}
