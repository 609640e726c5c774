"""Schedules as JSON documents, the same from the command line, the REST API and RPC."""

import json
import shlex
from collections.abc import Mapping, Sequence
from datetime import datetime
from itertools import islice
from typing import Any

from common.domain.errors import InvalidSchedule
from common.domain.notify_headers import hide_headers
from common.domain.schedules.schedule import Schedule, Timetable
from common.domain.schedules.timing import format_time
from common.store.results import RunState
from common.store.scheduling import OUTCOMES, StoredSchedule

SHOWN = 5
"""How many next times a document has."""
_TIMES = ("createdAt", "updatedAt", "updatedBy")
_OF_JOBS = {"job", "params"}
"""Fields that a document has only if it names a job, because older versions refuse them."""


def next_times(timetable: Timetable, after: int, count: int = SHOWN) -> list[dict[str, str]]:
    """Return the next times after `after`, in UTC and in the schedule's time zone."""
    zone = timetable.timing.zone.info
    return [
        {"utc": format_time(time), "local": datetime.fromtimestamp(time, zone).isoformat()}
        for time in islice(timetable.timing.times(after), count)
    ]


def schedule_document(kept: StoredSchedule, now: float) -> dict[str, Any]:
    """Convert a schedule to a document. If its definition is invalid, `problem` says why."""
    fields = kept.fields
    schedule, problem = _read(kept)
    definition = dict.fromkeys(_NAMES)
    if schedule:
        # The task as it was written, so that the document can be applied again.
        definition = hide_headers(
            schedule.model_dump(mode="json", by_alias=True, exclude=_OF_JOBS) | _created(schedule)
        )
    following = next_times(schedule, max(int(now), kept.due.state.last)) if schedule and fields.get("next") else []
    waiting = [turn.run_of(fields.get("scheduleId", "")) for turn in kept.due.state.waiting]
    return {
        "scheduleId": fields.get("scheduleId", ""),
        **definition,
        "revision": fields.get("revision", ""),
        # Only if it has one, because older versions read this document back and refuse unknown fields.
        **({"source": fields["source"]} if fields.get("source") else {}),
        **({"ownedByJob": True} if kept.owned_by_job else {}),
        **{name: fields.get(name, "") for name in _TIMES},
        "words": schedule.timing.words if schedule else "",
        "next": following,
        **{name: int(fields.get(name) or 0) for name in OUTCOMES},
        "running": kept.runs,
        "waiting": waiting,
        "trouble": problem or fields.get("trouble") or None,
    }


def run_document(entry: dict[str, Any], state: RunState) -> dict[str, Any]:
    """Return an outcome from a schedule's history with the state of its run."""
    return entry | {
        "status": state.status,
        "finishedAt": state.finished_at,
        "reason": state.reason or entry.get("reason"),
        "exitCode": state.exit_code,
    }


def command_of(schedule: Mapping[str, Any]) -> str:
    """Return what a schedule runs: its command, its job with the parameters, or the names of its workflow's tasks."""
    if workflow := schedule.get("workflow"):
        return ", ".join(workflow.get("tasks") or ())
    task = schedule.get("task") or schedule
    if task.get("job"):
        values = {
            name: one if isinstance(one, str) else json.dumps(one) for name, one in task.get("params", {}).items()
        }
        return " ".join(["job", task["job"], *(f"{name}={shlex.quote(text)}" for name, text in values.items())])
    content = task.get("content") or ""
    return content if isinstance(content, str) else shlex.join(content)


def _created(schedule: Schedule) -> dict[str, Any]:
    definition = schedule.document()
    named = {"job": schedule.job, "params": definition.get("params", {})} if schedule.job else {}
    return {name: definition.get(name) for name in ("task", "workflow")} | named


def preview_document(timetable: Timetable, after: int, count: int = SHOWN) -> dict[str, Any]:
    """Return when such a schedule would run."""
    return {"words": timetable.timing.words, "next": next_times(timetable, after, count)}


def outcomes(history: Sequence[dict[str, Any]], limit: int) -> list[dict[str, Any]]:
    """Return the outcomes of the last times, newest first."""
    return [entry for entry in reversed(history) if "outcome" in entry][:limit]


_NAMES = [info.alias or name for name, info in Schedule.model_fields.items() if name not in _OF_JOBS]


def _read(stored: StoredSchedule) -> tuple[Schedule | None, str]:
    try:
        return stored.schedule, ""
    except InvalidSchedule as error:
        return None, f"it can't be read back: {error}"
