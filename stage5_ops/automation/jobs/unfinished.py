"""Warns of the runs that go on when a job is deleted. Internal."""

from collections.abc import Mapping
from typing import Any

from common.features.schedules.unfinished import schedule_stop_warnings, unfinished_warnings
from stage5_ops.base.runs import Run


def job_stop_warnings(job: Mapping[str, Any], schedule: Mapping[str, Any] | None) -> list[str]:
    """Return the warnings about a job's last runs, and about the schedule with the job's id if that is its own."""
    runs = {run.ref.id: run.short_id for run in map(Run.of, job["runs"]) if not run.status.final}
    if not (schedule and schedule.get("ownedByJob")):
        return unfinished_warnings(job["jobId"], list(runs.values()))
    older = [run_id for run_id in schedule["running"] if run_id not in runs]
    return schedule_stop_warnings({**schedule, "running": [*runs.values(), *older]})
