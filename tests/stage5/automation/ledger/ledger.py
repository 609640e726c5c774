"""The judge. It knows what the commands have really done, what the calendar asks for, and what people have chosen.

It imports nothing of dts.
"""

from collections import defaultdict
from dataclasses import dataclass
from itertools import count
from typing import Literal

from tests.stage5.automation.ledger.setups import Work

Outcome = Literal["running", "done", "failed", "cancelled", "lost", "refunded"]


class Fault(AssertionError):
    """dts has repeated, lost or hidden some work."""


@dataclass
class Line:
    """A run, or one retry of it."""

    work: Work
    run_id: str
    is_meant: bool = False
    """Whether somebody has insisted on it, or it is a repeat that the job is made for."""
    may_be_trial: bool = False
    """Whether its day may not have been over, so that dts may do it again."""
    is_trial: bool = False
    """Whether its schedule must do it again."""
    started: int = 0
    ended: int = 0
    has_begun: bool = False
    """Whether a machine has begun one of its commands."""
    outcome: Outcome = "running"
    is_forgotten: bool = False
    """Whether a restore has removed it from dts."""


class Ledger:
    """Its methods raise Fault, unless it is switched off."""

    def __init__(self) -> None:
        self.is_on = True
        self.lines: dict[Work, list[Line]] = defaultdict(list)
        self.owed: set[Work] = set()
        self.due: set[Work] = set()
        """The owed work that a schedule has asked for."""
        self.unjudged: set[Work] = set()
        """The work about which the old release was wrong."""
        self.closed: dict[Work, int] = {}
        self.payers: dict[Work, str] = {}
        """The run that has paid some work, or may have. With `once`, no other may pay it."""
        self._newest_due: dict[tuple[str, str], Work] = {}
        self._order = count(1)

    def require(self, condition: object, fault: str) -> None:
        if self.is_on and not condition:
            raise Fault(fault)

    # What is true.

    def last(self, work: Work) -> Line | None:
        """Return the newest run that has ended, and had begun."""
        ended = (line for line in reversed(self.lines[work]) if line.outcome != "running")
        return next((line for line in ended if line.has_begun), None)

    def running(self, work: Work) -> list[Line]:
        return [line for line in self.lines[work] if line.outcome == "running"]

    def is_closed(self, work: Work) -> bool:
        last = self.last(work)
        return self.closed.get(work, 0) > (last.started if last else 0)

    def is_done(self, work: Work) -> bool:
        last = self.last(work)
        return last is not None and last.outcome == "done" and not (last.is_trial and work in self.owed)

    def is_settled(self, work: Work) -> bool:
        return self.is_done(work) or self.is_closed(work)

    def must_refuse(self, work: Work) -> bool:
        last = self.last(work)
        return self.is_closed(work) or (last is not None and last.outcome == "done" and not last.may_be_trial)

    def missing(self) -> set[Work]:
        """Return the work that is owed, and neither done, closed nor running."""
        return {work for work in self.owed - self.unjudged if not (self.is_settled(work) or self.running(work))}

    def has_newer_input(self, work: Work) -> bool:
        """Return whether the leader of a follower has a success for which the follower has not started."""
        starts = sorted((line.started for line in self.lines[work]), reverse=True)
        inputs = self.lines[work._replace(job="pay")] if work.job == "mail" else []
        successes = [line.ended for line in inputs if line.outcome in ("done", "refunded")]
        return any(sum(ended > since for ended in successes) > later for later, since in enumerate([*starts, 0]))

    # What happens.

    def pass_last_time(self, work: Work) -> None:
        """A schedule owes this work, and all since the newest that it has owed."""
        series = (work.job, work.region)
        due = self._newest_due.get(series, work)
        self.due.add(work)
        while due < work:
            due = due.following()
            self.due.add(due)
        self.owed |= self.due
        self._newest_due[series] = due

    def ask_for(self, work: Work) -> None:
        """A backfill owes this work. A trial is enough for it."""
        if work not in self.owed:
            for line in self.lines[work]:
                line.is_trial = False
        self.due.add(work)
        self.owed.add(work)

    def start(self, line: Line) -> None:
        work = line.work
        if not line.is_meant:
            others = [other for other in self.running(work) if not other.may_be_trial]
            self.require(not others, f"twice at once: {line.run_id} starts {work} beside another run")
            self.require(not self.must_refuse(work), f"twice: {line.run_id} starts {work}, which is done or closed")
        line.started = next(self._order)
        self.lines[work].append(line)

    def begin_payment(self, line: Line, *, once: bool) -> None:
        if line.is_meant and line.work.job == "night" and any(other.is_forgotten for other in self.lines[line.work]):
            # After a restore, a person has decided that its step has not paid.
            self.payers.pop(line.work, None)
        payer = self.payers.get(line.work)
        self.require(line.is_meant or not (once and payer), f"twice: {line.run_id} pays {line.work} after {payer}")

    def end_payment(self, line: Line, outcome: Outcome, *, once: bool) -> None:
        is_newest = all(other.started <= line.started for other in self.lines[line.work])
        if (outcome == "done" and (once or is_newest)) or (outcome in ("lost", "cancelled") and once):
            self.payers[line.work] = line.run_id
        elif not once:
            self.payers.pop(line.work, None)

    def end(self, line: Line, outcome: Outcome) -> None:
        was_final = self.must_refuse(line.work)
        line.outcome = outcome
        line.ended = next(self._order)
        if was_final and not self.is_settled(line.work):
            # A failed repeat may have destroyed the first result.
            self.owed.add(line.work)

    def refund(self, run_id: str) -> None:
        """Take back what this workflow has paid."""
        own = (run_id, f"{run_id}.pay")
        self.payers = {work: payer for work, payer in self.payers.items() if payer not in own}
        for work, lines in self.lines.items():
            for line in lines:
                if line.run_id in own and line.outcome == "done":
                    line.outcome = "refunded"
                    self.owed.add(work)

    def close(self, work: Work) -> None:
        self.require(not self.running(work), f"closed, but a run goes on: {work}")
        self.closed[work] = next(self._order)

    def forget(self, work: Work) -> None:
        """Expect nothing more about work that the old release has lost."""
        self.lines[work] = self.running(work)
        self.unjudged.add(work)
        self.owed.discard(work)
        self.due.discard(work)
        self.closed.pop(work, None)
        self.payers.pop(work, None)

    def forget_calendar(self) -> None:
        self._newest_due.clear()
