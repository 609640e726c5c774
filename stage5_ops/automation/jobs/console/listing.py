"""The operation behind the list of jobs, which also has the schedules that are not part of a job. Internal."""

import json
from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Literal, TypedDict

from common.features.operations.declarations import Document, From, Operations, reads
from common.features.schedules.answers import ScheduleDocument
from common.features.schedules.documents import command_of, run_document
from common.features.schedules.operations import listed_schedules, matching_schedules, visible_schedules
from common.features.schedules.results import last_known_state, run_id_of
from common.features.schedules.store import StoredSchedule
from common.features.stage5.teams.names import Names
from common.features.stage5.teams.projects import InProject
from common.features.stage5.teams.scope import scope
from common.process.tokens import Role
from common.text.name_patterns import matches
from stage5_ops.automation.jobs.documents import BriefJobDocument
from stage5_ops.automation.jobs.operations import StoreJobs
from stage5_ops.automation.jobs.store import JobStore, StoredJob
from stage5_ops.base.machines import Placement, machines_of, placements_of
from stage5_ops.base.runs import BriefRunDocument, Kind, Run
from stage5_ops.history.runs.reader import RUNS_SHOWN, RunReader
from stage5_ops.history.runs.store import read_json

WORKFLOWS_SHOWN = 3
"""How many workflows of a schedule are listed. Each takes a read of all its tasks."""
_AFTER_JOB = "!"
"""A job and a schedule can have the same id. This sorts before all characters of ids."""


class TimingFields(TypedDict):
    """The fields of a schedule that say when it runs. Those that it does not use are null."""

    cron: str | list[str] | None
    every: float | str | None
    timezone: str | None
    calendar: str | None
    workday: int | None


class MissedRun(TypedDict):
    """A time at which a job's schedule has started no run."""

    outcome: Literal["missed"]
    time: str


class Plan(TypedDict, total=False):
    """When and where a job runs, unless it is damaged. It has a `lastResult` only if its last time was missed."""

    schedule: TimingFields | None
    after: Mapping[str, object] | None
    machines: list[str]
    placements: list[Placement]
    lastResult: MissedRun


class JobRow(BriefJobDocument, Plan):
    """A job in the list."""


class ScheduleRow(InProject, TypedDict):
    """A schedule that is not part of a job."""

    scheduleId: str
    source: str | None
    paused: bool | str | None
    trouble: str | None
    lastResult: Mapping[str, object] | None
    command: str
    kind: Kind
    schedule: TimingFields
    machines: list[str]
    placements: list[Placement]
    next: dict[str, str] | None
    runs: list[BriefRunDocument]


class Listing(TypedDict):
    """Like JobList, with schedules between the jobs. Runners get only the rows of a JobList."""

    jobs: Sequence[JobRow | ScheduleRow | BriefJobDocument]
    cursor: str
    total: int
    failing: int


class StoreJobListing(Operations):
    """Jobs and schedules in one list."""

    @reads(Role.VIEWER, project=From.SCOPE, fresh=0.5)
    def jobs_and_schedules(self, limit: int, cursor: str, search: str, failing: bool) -> Listing:
        """Like `jobs`, with the schedules that are not part of a job between them, for the console."""
        jobs = StoreJobs(self._store).jobs(limit + 1, cursor, search, failing)
        among = [] if scope() is None else [json.dumps(visible_schedules(self._store))]
        found, bad = matching_schedules(self._store, list(read_json(self._store, "separate_schedules", *among)), search)
        briefs = {job["jobId"]: job for job in jobs["jobs"]}
        records = {record.schedule_id + _AFTER_JOB: record for record in (bad if failing else found)}
        rest = sorted(place for place in (*briefs, *records) if place > cursor)
        page = rest[:limit]
        stored = JobStore(self._store).read([place for place in page if place in briefs])
        job_rows: dict[str, JobRow] = {job.job_id: {**briefs[job.job_id], **_plan_of(job)} for job in stored if job}
        for job_id, time in RunReader(self._store, scope()).missed(list(job_rows)).items():
            job_rows[job_id]["lastResult"] = {"outcome": "missed", "time": time}
        rows: dict[str, JobRow | ScheduleRow] = dict(job_rows)
        for row in self._schedule_rows([records[place] for place in page if place in records]):
            rows[row["scheduleId"] + _AFTER_JOB] = row
        return {
            "jobs": [rows[place] for place in page if place in rows],
            "cursor": page[-1] if len(rest) > limit else "",
            "total": jobs["total"] + len(found),
            "failing": jobs["failing"] + len(bad),
        }

    @reads(Role.VIEWER, project=From.SCOPE, fresh=5.0)
    def job_titles(self, patterns: Sequence[str] | None = None) -> dict[str, str]:
        """Return the titles of the jobs that have one, by their ids. With `patterns`, only those of matching jobs."""
        jobs = JobStore(self._store)
        ids = [job_id for job_id in jobs.ids(scope()) if patterns is None or matches(patterns, job_id)]
        return {job.job_id: title for job in jobs.summaries(ids) if (title := job.title)}

    def _schedule_rows(self, records: Sequence[StoredSchedule]) -> list[ScheduleRow]:
        schedules, names = listed_schedules(self._store, records), Names(self._store, scope())
        return [
            {**_schedule_row(schedule, runs), **names.field(schedule["scheduleId"])}
            for schedule, runs in zip(schedules, self._runs(records, names), strict=True)
        ]

    def _runs(self, records: Sequence[StoredSchedule], names: Names) -> list[list[BriefRunDocument]]:
        """Return the newest runs of each schedule."""
        fired = [self._fired(record.schedule_id, names) for record in records]
        states = self._store.run_states(run_id_of(entry) for entries in fired for entry in entries)

        def run_of(entry: Document, record: StoredSchedule) -> Run | None:
            state = states[run_id_of(entry)]
            known = run_document(entry, last_known_state(state, entry, record.fields))
            known |= {"createdAt": entry.get("time"), "deleted": state.status is None}
            return Run.of(known) if known["status"] else None

        return [
            [run.brief() for entry in entries if (run := run_of(entry, record))]
            for record, entries in zip(records, fired, strict=True)
        ]

    def _fired(self, schedule_id: str, names: Names) -> list[Document]:
        history = self._store.schedule_history(schedule_id, 3 * RUNS_SHOWN)
        history = [entry for entry in history if names.saw(schedule_id, entry.get("at", ""))]
        fired = [entry for entry in reversed(history) if entry.get("outcome") == "fired"]
        return fired[: WORKFLOWS_SHOWN if any("workflowId" in entry for entry in fired) else RUNS_SHOWN]


def _schedule_row(schedule: ScheduleDocument, runs: list[BriefRunDocument]) -> ScheduleRow:
    return {
        "scheduleId": schedule["scheduleId"],
        "source": schedule.get("source"),
        "paused": schedule.get("paused"),
        "trouble": schedule["trouble"],
        "lastResult": schedule["lastResult"],
        "command": command_of(schedule)[:600],
        "kind": "workflow" if schedule.get("workflow") else "task",
        "schedule": _timing_of(schedule),
        "machines": machines_of(schedule),
        "placements": placements_of(schedule),
        "next": next(iter(schedule["next"]), None),
        "runs": runs,
    }


def _timing_of(schedule: ScheduleDocument) -> TimingFields:
    return {
        "cron": schedule.get("cron"),
        "every": schedule.get("every"),
        "timezone": schedule.get("timezone"),
        "calendar": schedule.get("calendar"),
        "workday": schedule.get("workday"),
    }


def _plan_of(job: StoredJob) -> Plan:
    """Return when and where a job runs; nothing if it is damaged. Validating its definition would take too long."""
    with suppress(ValueError, AttributeError):
        spec = json.loads(job.spec_json)
        own = spec.get("schedule")
        timing = own and _timing_of(own) | {"timezone": job.timezone}
        return {
            "schedule": timing,
            "after": spec.get("after"),
            "machines": machines_of(spec),
            "placements": placements_of(spec),
        }
    return {}
