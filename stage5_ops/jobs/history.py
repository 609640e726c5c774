"""Reads the runs of jobs, and when their own schedules start the next. Internal."""

import json
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any, Literal

from common.domain.errors import InvalidTask
from common.domain.phrases import decode_phrases, phrase, with_phrases
from common.domain.schedules.schedule import load_zone
from common.domain.schedules.timing import format_time, parse_time
from common.domain.status import Status
from common.domain.workflows.dependencies import WorkflowTaskState, workflow_status
from common.service.operations import Document
from common.store.scripts import source
from common.store.tasks import TaskStore
from common.transports.redis.client import redis_errors
from stage5_ops.jobs.store import StoredJob

RUNS_SHOWN = 10
BATCH = 200
"""How many jobs one script reads, because Redis serves no other client meanwhile."""
Detail = Literal["ended", "brief", "whole"]
_UNSCHEDULED = {"next": None, "paused": False, "trouble": None}


@dataclass(frozen=True, slots=True)
class RunPage:
    """Runs of a job, newest first, and the next cursor ('' after the last one)."""

    runs: list[Document]
    cursor: str


class JobHistory:
    """Thread-safe; raises Unavailable. Writes nothing, so it works when the disk is full or replicas are away."""

    def __init__(self, store: TaskStore) -> None:
        self._store = store
        self._script = store.redis.register_script(source("read_runs", f"{__package__}.scripts"))

    def page(self, job_id: str, limit: int, cursor: str = "") -> RunPage:
        """Return up to `limit` runs after `cursor`. Raises InvalidTask if the cursor is invalid."""
        time, _, name = cursor.partition(":")
        if cursor and not (time.isascii() and time.isdecimal() and name):
            raise InvalidTask(phrase("filter.cursor", "not a cursor: {}", repr(cursor[:100])))
        found = self._page(job_id, limit, (time, name))
        return RunPage([_run(run) for run in found["runs"]], found["more"])

    def newest(self, job_id: str) -> list[Document]:
        """Return the newest runs of a job."""
        return [_run(run) for run in self._read([job_id], "whole", RUNS_SHOWN)[0]["runs"]]

    def last_runs(self, job_ids: Sequence[str]) -> list[list[Document]]:
        """Return the newest runs of each job, without their parameters."""
        return [[_brief(run) for run in found["runs"]] for found in self._read(job_ids, "brief", RUNS_SHOWN)]

    def failing(self, jobs: Sequence[str]) -> list[str]:
        """Return those jobs whose newest ended run failed, or whose own schedule can't start one."""
        return [
            job_id
            for job_id, found in zip(jobs, self._read(jobs, "ended", RUNS_SHOWN), strict=True)
            if found["trouble"] or any(_status(run) is Status.FAILED for run in found["runs"])
        ]

    def timetables(self, jobs: Sequence[StoredJob]) -> list[Document]:
        """Return `next`, `paused` and `trouble` of each job's own schedule."""
        zones = {job.job_id: zone for job in jobs if (zone := job.summary.get("timezone"))}
        with redis_errors(), self._store.redis.pipeline(transaction=False) as pipe:
            for job_id in zones:
                pipe.hmget(self._store.keys.schedule(job_id), "next", "paused", "trouble", "troubleId")
            rows = dict(zip(zones, pipe.execute(), strict=True))
        found = {job_id: _timetable(zones[job_id], *row) for job_id, row in rows.items()}
        return [found.get(job.job_id, _UNSCHEDULED) for job in jobs]

    def _page(self, job_id: str, limit: int, after: Sequence[str]) -> Document:
        found: Document = self._read([job_id], "whole", limit, after)[0]
        return found

    def _read(self, job_ids: Sequence[str], detail: Detail, count: int, after: Sequence[str] = ("", "")) -> list[Any]:
        final = ",".join(status for status in Status if status.final)
        found: list[Any] = []
        with redis_errors():
            for first in range(0, len(job_ids), BATCH):
                args: list[str | int] = [final, "", count, *after, detail, *job_ids[first : first + BATCH]]
                found += json.loads(self._script(keys=self._store.keys.indexes, args=args))
        return found


def _status(run: Document) -> Status:
    if run["run"].startswith("task:"):
        return Status(run["tasks"][0][0])
    return workflow_status([WorkflowTaskState("", Status(status), begun, how) for status, how, begun in run["tasks"]])


def _brief(run: Document) -> Document:
    kind, _, run_id = run["run"].partition(":")
    return {
        f"{kind}Id": run_id,
        "status": _status(run),
        "createdAt": run.get("createdAt"),
        "startedAt": run.get("startedAt"),
        "finishedAt": None if run.get("open") else run.get("finishedAt"),
        "deleted": "deleted" in run,
        "late": bool(run.get("late")),
    }


def _run(run: Document) -> Document:
    revision, params, started_by = run.get("job") or (None, None, None)
    return _brief(run) | {
        "reason": run.get("reason") or None,
        "exitCode": int(run["exitCode"]) if run.get("exitCode") else None,
        "revision": int(revision) if revision else None,
        "params": json.loads(params) if params else {},
        "startedBy": started_by or None,
    }


def _timetable(zone: str, following: str | None, paused: str | None, trouble: str | None, ids: str | None) -> Document:
    trouble = with_phrases(trouble, decode_phrases(ids))
    found = {"next": None, "paused": json.loads(paused or "false"), "trouble": trouble or None}
    if following:
        time = parse_time(following)
        local = datetime.fromtimestamp(time, load_zone(zone).info).isoformat()
        found["next"] = {"utc": format_time(time), "local": local}
    return found
