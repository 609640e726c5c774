"""Lays out a job's year for its page: a calendar, and the note on a slow run."""

from calendar import monthrange
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass
from datetime import date
from itertools import groupby
from typing import Any

from common.domain.errors import DtsError
from stage5_ops.automation.jobs.console.operations import JobDay, JobYear, StoreJobYear
from stage5_ops.automation.jobs.console.usual import MARGIN, duration_of, times_usual
from stage5_ops.base.runs import Run
from stage5_ops.console.page_request import PageRequest

RARE = 0.01
"""Days with a smaller share of failures are marked lightly. Otherwise each day of a frequent job would look bad."""


@dataclass(frozen=True, slots=True)
class Day:
    """A day of the calendar. `runs` is None if it had none."""

    date: date
    runs: JobDay | None

    @property
    def kind(self) -> str:
        if not self.runs:
            return "idle"
        if 0 < self.runs["failed"] < RARE * (self.runs["failed"] + self.runs["succeeded"]):
            return "few"
        if self.runs["failed"]:
            return "mixed" if self.runs["succeeded"] else "bad"
        return "good" if self.runs["succeeded"] else "cancelled"


@dataclass(frozen=True, slots=True)
class Slowness:
    """A run took `factor` times the `usual` seconds."""

    factor: float
    usual: float


def months_of(year: JobYear) -> list[list[Day]]:
    """Return the days of each month, from the month of the first run until today."""
    runs = {date.fromisoformat(entry["day"]): entry for entry in year["days"] or ()}
    if not runs:
        return []
    first, last = min(runs).replace(day=1), date.fromisoformat(year["lastDay"])
    last = last.replace(day=monthrange(last.year, last.month)[1])
    days = map(date.fromordinal, range(first.toordinal(), last.toordinal() + 1))
    return [[Day(day, runs.get(day)) for day in month] for _, month in groupby(days, lambda day: day.month)]


def slowness(visit: PageRequest, document: Mapping[str, Any]) -> Slowness | None:
    """Return how much longer than usual a job's task or workflow took, or has been running; None if not slow."""
    run = Run.of(document)
    seconds = duration_of(run, visit.context.clock.time())
    # A step of a workflow can't be compared with whole runs.
    if document.get("workflow") or seconds is None or seconds < MARGIN:
        return None
    with suppress(DtsError):
        usual = StoreJobYear.on(visit.context.service).usual_seconds(run.job_id, run.created_at)
        if usual and (factor := times_usual(seconds, usual)):
            return Slowness(factor, usual)
    return None
