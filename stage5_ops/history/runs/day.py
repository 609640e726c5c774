"""Reads what is running, what failed in the last 24 hours, and a timeline of them and the next 24."""

import json
from collections.abc import Iterator, Sequence
from contextlib import suppress
from itertools import islice
from typing import TypedDict

from common.domain.errors import InvalidSchedule
from common.domain.status import Status
from common.features.schedules import stage5
from common.features.schedules.store import StoredSchedule
from common.features.schedules.timing import parse_time
from common.features.stage5.teams.names import Names
from common.store.tasks import TaskStore
from common.text.name_patterns import matches
from common.text.timestamps import to_ms_or_zero
from stage5_ops.base.job_keys import JobKeys
from stage5_ops.base.machines import machines_of
from stage5_ops.base.runs import shown_state
from stage5_ops.base.store.jobs import JobHash, read_jobs
from stage5_ops.base.store.pauses import PausedTimes, read_paused_times
from stage5_ops.base.store.schedules import read_schedules
from stage5_ops.history.archive.handle import source_of
from stage5_ops.history.archive.reading.source import ArchiveUnavailable
from stage5_ops.history.runs.planned import DAY, Planned, read_planned
from stage5_ops.history.runs.reader import decode_found
from stage5_ops.history.runs.recent import (
    Failure,
    Owner,
    RecentTask,
    by_owner,
    failures,
    recent_tasks,
    recovered_owners,
)
from stage5_ops.history.runs.running import Running, read_running
from stage5_ops.history.runs.store import dated_ids, projects_argument, read_json

PERIOD = 1800
"""In seconds. A row shows the newest run of each period, and one that has failed and one that runs."""
ROWS = 20
SCHEDULES_OF_A_JOB = 10
FAILURES_READ = 250
"""Of so many jobs, the newest failure is read. The page groups them by their causes."""


class Bar(TypedDict):
    """A run on the timeline. Times are seconds since 1970; `end` is 0 until it has ended."""

    page: str
    title: str
    state: str
    start: int
    end: int
    agents: list[str]
    """For a failed run, only those on which it failed."""


class Row(TypedDict):
    """A job or a schedule on the timeline. `agents` are those of its runs, or else those that it asks for."""

    kind: str
    id: str
    bars: list[Bar]
    next: list[int]
    agents: list[str]
    failedOn: list[str]
    """The agents on which a run failed, newest failure first. `agents` begins with them."""


class Day(TypedDict):
    """A page of the timeline, the newest failures, and what is running."""

    running: Running
    failures: list[Failure]
    failedRuns: int | None
    """None if some are in the archive, and it is unavailable."""
    rows: list[Row]
    totalRows: int
    archived: bool
    """Whether runs of the last 24 hours have left Redis. The timeline lacks those."""


class DayReader:
    """Reads for one request; raises Unavailable. With `patterns` it returns only what their runner may see."""

    def __init__(
        self, store: TaskStore, patterns: Sequence[str] | None, projects: frozenset[str] | None = None
    ) -> None:
        self._store, self._patterns, self._now = store, patterns, int(store.now())
        self._projects, self._scope = projects, store.run_scope(projects)
        self._since = self._now - DAY
        self._calendars = stage5.stored_calendars(store.redis, store.keys)

    def read(self, page: int) -> Day:
        """Rows with failures come first, then those that run, then the others; each group is sorted by id."""
        store, patterns, projects = self._store, self._patterns, self._projects
        source = source_of(store)
        archived = source is not None and source.border() > self._since * 1000
        try:
            tasks, complete = (
                recent_tasks(store, Status.FAILED, self._since, patterns, projects, archived=archived),
                True,
            )
        except ArchiveUnavailable:
            tasks, complete = recent_tasks(store, Status.FAILED, self._since, patterns, projects), False
        running_tasks = recent_tasks(store, Status.RUNNING, 0, patterns, projects)
        failed = by_owner(tasks)
        running = by_owner(running_tasks)
        # The table of days shows these instead.
        dated = dated_ids(store)
        schedules = self._schedules(left_out=list(dated))
        owners = {owner for owner in (*schedules, *failed, *running) if owner.kind != "name" and owner.id not in dated}
        ordered = sorted(owners, key=lambda owner: (owner not in failed, owner not in running, owner))
        # A failed step represents the failures of its child run.
        task_ids = {task.task_id for task in tasks}
        outermost = [task for task in tasks if task.parent not in task_ids]
        listed = by_owner(outermost)
        recovered = recovered_owners(store, listed)
        groups = sorted(listed.values(), key=lambda group: group[0].owner in recovered)
        return Day(
            running=read_running(store, running_tasks),
            failures=list(failures(store, groups[:FAILURES_READ], recovered, with_errors=patterns is None)),
            failedRuns=len({task.run for task in outermost}) if complete else None,
            rows=[
                self._row(owner, schedules.get(owner, ()), failed.get(owner, ()), running.get(owner, ()))
                for owner in ordered[(page - 1) * ROWS : page * ROWS]
            ],
            totalRows=len(ordered),
            archived=archived,
        )

    def planned(self) -> Planned:
        """Return the runs of the next 24 hours."""
        return read_planned(self._store, self._schedules(), self._now, only_next=self._patterns is not None)

    def _schedules(self, left_out: Sequence[str] = ()) -> dict[Owner, list[str]]:
        """Return all that has run or will run, with the ids of its schedules."""
        found: dict[Owner, list[str]] = {}
        names, keys, own = Names(self._store, self._projects), self._store.keys, []
        if self._scope:
            own = [names.listed(keys.schedules, "zset"), names.listed(JobKeys(keys).all, "set")]
        times = self._since * 1000, (self._now + DAY) * 1000
        for job, schedule in read_json(self._store, "timeline_rows", *times, *map(json.dumps, [left_out, *own])):
            if self._patterns is None or (job and schedule in ("", job) and matches(self._patterns, job)):
                ids = found.setdefault(Owner(job, "job") if job else Owner(schedule, "schedule"), [])
                ids += [schedule] if schedule else []
        return found

    def _row(
        self, owner: Owner, schedule_ids: Sequence[str], failed: Sequence[RecentTask], running: Sequence[RecentTask]
    ) -> Row:
        notable = failed, running
        runs = [run for tasks in notable for run in {t.at_ms // 1000 // PERIOD: t.run for t in tasks[::-1]}.values()]
        bars = sorted(self._bars(owner, [run.member for run in runs]), key=lambda bar: (bar["start"], bar["page"]))
        agents, times = {agent for bar in bars for agent in bar["agents"]}, set[int]()
        for bar in bars:
            if bar["state"] == Status.FAILED:
                bar["agents"] = sorted({task.agent for task in failed if task.agent and task.run.page == bar["page"]})
        failed_on = list(dict.fromkeys(task.agent for task in failed if task.agent))
        named = [*failed_on, *sorted(agents.difference(failed_on))] or self._places(owner)
        (paused,) = read_paused_times(self._store, [owner.id])
        for stored in filter(None, self._store.schedules(schedule_ids[:SCHEDULES_OF_A_JOB])):
            # A schedule that can't be read is listed as failing.
            with suppress(InvalidSchedule):
                # A runner may see the next time of its job, but not its schedule.
                times.update(
                    islice(self._times(stored, paused.with_own_pause(stored)), None if self._patterns is None else 1)
                )
        return Row(kind=owner.kind, id=owner.id, bars=bars, next=sorted(times), agents=named, failedOn=failed_on)

    def _places(self, owner: Owner) -> list[str]:
        if self._patterns is not None:
            return []
        if owner.kind == "job":
            spec = read_jobs(self._store, [owner.id], JobHash.spec_json, strict=False)[0].spec_json
        else:
            spec = read_schedules(self._store, [owner.id], StoredSchedule.spec_json, strict=False)[0].spec_json
        # A deleted or damaged one names none.
        with suppress(ValueError, TypeError, AttributeError):
            return [place for place in machines_of(json.loads(spec)) if place not in ("", "*")]
        return []

    def _bars(self, owner: Owner, members: Sequence[str]) -> Iterator[Bar]:
        first, projects = self._since - self._since % PERIOD, projects_argument(self._scope)
        for found in read_json(
            self._store, "timeline_runs", owner.kind, owner.id, first * 1000, PERIOD * 1000, projects, *members
        ):
            run = decode_found({**found, "job": owner.id, "name": owner.id})
            yield Bar(
                page=run.ref.page,
                title=run.title,
                state=shown_state(run),
                start=to_ms_or_zero(run.started_at or run.created_at) // 1000,
                end=to_ms_or_zero(run.finished_at) // 1000,
                agents=sorted(filter(None, found["agents"])),
            )

    def _times(self, stored: StoredSchedule, paused: PausedTimes) -> Iterator[int]:
        """Yield the first time in each period."""
        timing = stored.schedule.loaded(self._calendars).timing
        time = parse_time(stored.next) if stored.next else None
        while (time := paused.first_free(timing, time)) is not None and time < self._now + DAY:
            yield time
            time = timing.next(max(self._now, time - time % PERIOD + PERIOD - 1))
