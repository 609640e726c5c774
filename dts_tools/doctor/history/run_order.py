"""Checks that an older run of a job never silently undoes a newer one: I45 and I46."""

import math
from collections import defaultdict
from collections.abc import Iterator
from functools import lru_cache
from typing import NamedTuple

from common.domain.status import Verb
from common.features.stage5.run_warnings import NEWER_RUN
from common.text.formatting import json_object
from common.text.timestamps import to_seconds_or_zero
from dts_tools.doctor.history.invariants import I45, I46, Violation
from dts_tools.doctor.history.records import TaskRecords
from dts_tools.doctor.history.trust import Lookup


class _Period(NamedTuple):
    """The time from the creation or retry of a task or run to its end. What has not happened is infinite."""

    opened: float
    began: float = math.inf
    ended: float = math.inf


class _Turn(NamedTuple):
    period: _Period
    number: int
    """0 if the order is not checked."""
    run: str
    owner: str
    """Runs with the same owner may share their turn, like those of one step on several machines."""


class _Start(NamedTuple):
    at: float
    number: int
    outermost: str
    task_id: str


class RunOrderCheck:
    """Gets the tasks in Redis. Ignores changes after `now`, and those of releases without these rules."""

    def __init__(self, lookup: Lookup, now: float) -> None:
        self._lookup, self._now = lru_cache(maxsize=1000)(lookup), now
        self._periods = defaultdict[str, list[_Period]](list)
        """By the key of a run, with those of its child runs."""
        self._starts = defaultdict[tuple[str, str, str], list[_Start]](list)
        """By job, the job whose numbers are compared, and machine."""

    def note(self, life: TaskRecords) -> None:
        """Record a task."""
        runs, machines = self._runs_around(life), set()
        starts = [entry for entry in life.entries if entry.verb is Verb.START and entry.at < self._now]
        if life.stored and life.stored.in_line_since:
            self._periods[f"task:{life.task_id}"] += self._periods_of(life)
        for run, step in runs.items():
            fields = ("job", "jobNumber", "each", "inLineSince", "onMachinesSince", "followsFirst")
            job, number, each, in_line, since, first = self._lookup(f"workflow:{run}", *fields)
            if in_line:
                self._periods[f"workflow:{run}"] += self._periods_of(life)
            if since and step.removeprefix(f"{run}.").partition(".")[0] in json_object(each):
                machines.add(self._lookup(f"task:{step}", "title")[0])
            for entry in starts if since and number.isdecimal() else ():
                if entry.boot[0] in machines and entry.at >= to_seconds_or_zero(since):
                    start = _Start(entry.at, int(number), [*runs][-1], life.task_id)
                    self._starts[job, job, entry.boot[0]].append(start)
                    followed, _, its_number = first.partition("#")
                    if its_number.isdecimal():
                        self._starts[job, followed, entry.boot[0]].append(start._replace(number=int(its_number)))

    def _lines(self) -> list[list[_Turn]]:
        """Return the turns of the runs, grouped by the runs that must not overlap."""
        lines = defaultdict[tuple[str, ...], list[_Turn]](list)
        for key, periods in self._periods.items():
            fields = ("job", "jobNumber", "jobParams", "inLine", "inLineSince", "workflow", "machine")
            job, number, params, line, since, is_step, machine = self._lookup(key, *fields)
            owner = self._outermost(key)
            if not (since and owner):
                # It has left Redis during the check, and its stub does not say in which line it was.
                continue
            in_line = (period for period in _merged(periods) if period.opened >= to_seconds_or_zero(since))
            run = key.partition(":")[2]
            if line:
                # The parameters are compared here too, so that a wrong choice of the line is found.
                name = (job, params) if job else (line,)
                lines[name] += [_Turn(period, 0, run, owner) for period in in_line]
            elif machine:
                lines[job,] += [_Turn(period, 0, run, owner) for period in in_line]
            elif job and (is_step or number.isdecimal()):
                # A step joins the line only when it could start, so its number says nothing about its position.
                lines[job,] += [_Turn(period, 0 if is_step else int(number), run, run) for period in in_line]
        return list(lines.values())

    def violations(self) -> Iterator[Violation]:
        """Compare the runs of each job."""
        for turns in self._lines():
            yield from _check_line(sorted(turns))
        for (_, job, machine), starts in self._starts.items():
            newest = min(starts)
            for start in sorted(starts):
                if start.number >= newest.number:
                    newest = start
                elif start.outermost != newest.outermost and not self._is_warned(start.outermost):
                    seen = f"it started on {machine} after {job}#{newest.number}, and its run has no warning"
                    yield Violation(I46, start.task_id, seen)

    def _outermost(self, key: str) -> str:
        """Return the key of the outermost run around a task or workflow, or else its own; '' if one is a stub."""
        workflow, parent, is_stub = self._lookup(key, "workflow", "parent", "stub")
        if is_stub:
            return ""
        if workflow:
            return self._outermost(f"workflow:{workflow}")
        return self._outermost(f"task:{parent}") if parent else key

    def _is_warned(self, run: str) -> bool:
        spec, warnings = self._lookup(f"workflow:{run}", "spec", "warnings")
        records = map(json_object, warnings.splitlines())
        return not spec or any(record.get("kind") == NEWER_RUN and record.get("machines") for record in records)

    def _runs_around(self, life: TaskRecords) -> dict[str, str]:
        """Return each run around a task, from the inside, with its step that leads to the task."""
        runs, step = dict[str, str](), life.task_id
        run = life.stored.workflow if life.stored else ""
        while run and run not in runs:
            runs[run] = step
            (step,) = self._lookup(f"workflow:{run}", "parent")
            run = step and self._lookup(f"task:{step}", "workflow")[0]
            if step and not run:
                # The outermost run has left Redis, with its warnings.
                return {}
        return runs

    def _periods_of(self, life: TaskRecords) -> list[_Period]:
        periods: list[_Period] = []
        for entry in (entry for entry in life.entries if entry.at < self._now):
            if not periods or entry.verb is Verb.RETRY:
                periods.append(_Period(entry.at))
            elif entry.verb is Verb.ASSIGN or entry.opens:
                periods[-1] = periods[-1]._replace(began=min(periods[-1].began, entry.at))
            elif entry.after.final:
                periods[-1] = periods[-1]._replace(ended=min(periods[-1].ended, entry.at))
        return periods


def _merged(periods: list[_Period]) -> list[_Period]:
    merged: list[_Period] = []
    for period in sorted(periods):
        if merged and period.opened < (last := merged[-1]).ended:
            merged[-1] = _Period(last.opened, min(last.began, period.began), max(last.ended, period.ended))
        else:
            merged.append(period)
    return merged


def _check_line(line: list[_Turn]) -> Iterator[Violation]:
    unfinished: list[_Turn] = []
    for turn in line:
        period = turn.period
        unfinished = [earlier for earlier in unfinished if earlier.period.ended > period.opened]
        for other, its_number, other_run, owner in unfinished:
            overlaps = max(period.began, other.began) < min(period.ended, other.ended)
            is_later = 0 < its_number < turn.number and other.opened < period.opened
            if owner != turn.owner and (overlaps or (is_later and period.began < other.ended)):
                yield Violation(I45, turn.run, f"it began before {other_run} had ended")
        unfinished.append(turn)
